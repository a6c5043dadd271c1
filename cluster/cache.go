package cluster

import "strings"

// Cache holds recently used generations by hash, so that large files are not decompressed and hashed
// again at each step of a push. A cached generation is used only after a comparison with the value that
// is being read, so a Cache never changes a result. Callers must not modify the files that they get.
type Cache interface {
	Get(hash string) (Generation, bool)
	Put(Generation)
}

// CachedGenerations reads Generations through a Cache.
type CachedGenerations struct {
	Generations
	cache Cache
}

// With returns a reader that uses c, which may be nil.
func (all Generations) With(c Cache) CachedGenerations { return CachedGenerations{all, c} }

// cached returns the verified files that have the hash, names and sizes of p, or nil.
func (p *packed) cached(c Cache) *Generation {
	if c == nil {
		return nil
	}
	g, ok := c.Get(p.Hash)
	if !ok || !g.sealed.fits(&g) || g.sealed.hash != p.Hash || g.Main != p.Main || len(g.Files) != len(p.Sizes) {
		return nil
	}
	for name, text := range g.Files {
		if size, ok := p.Sizes[name]; !ok || size != len(text) {
			return nil
		}
	}
	return &g
}

// withFiles completes p with the files of a cached generation.
func (p *packed) withFiles(of *Generation) (Generation, error) {
	g := p.Generation
	g.Files, g.sealed = of.Files, of.sealed
	if err := g.Check(); err != nil {
		return Generation{}, err
	}
	return g, nil
}

// consistsOf reports whether the text of g is the concatenation of parts.
func (g *Generation) consistsOf(parts []string) bool {
	rest := g.text()
	var ok bool
	for _, part := range parts {
		if rest, ok = strings.CutPrefix(rest, part); !ok {
			return false
		}
	}
	return rest == ""
}

// Compress seals g and keeps its compressed files, for Pack to reuse in g and its later copies.
func (g *Generation) Compress() error {
	if err := g.Seal(); err != nil || g.sealed.frame != nil {
		return err
	}
	frame, err := compress(nil, g.text())
	s := *g.sealed // earlier copies of g share the original
	s.frame, g.sealed = frame, &s
	return err
}
