package importer

import (
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Nodes, lines and tokens take about thirty times the memory of their text, and a large file consists
// almost entirely of services. A service that keepalived reads as it is written is therefore folded: one
// node holds its text. It is unfolded again only while it is merged with a version that differs.

// folding decides which services of one director are folded.
type folding struct {
	faulty  []diag.Pos // sorted; the services that contain these stay unfolded
	scratch *scanner
}

// newFolding returns the folding for a configuration with the given diagnostics.
func (im Importer) newFolding(found diag.Diagnostics) *folding {
	if im.NoFolding {
		return nil
	}
	f := &folding{scratch: newScanner(im.Schema)}
	for _, d := range found {
		if isFault(d) {
			f.faulty = append(f.faulty, d.Pos)
		}
	}
	slices.SortFunc(f.faulty, diag.ComparePos)
	return f
}

// fold is the syntax.Offer of a scanner.
func (s *scanner) fold(block string, at diag.Pos) bool {
	inBlock := func(p *process) bool { return len(p.stack) > 1 || p.skip > 0 }
	if slices.ContainsFunc(s.processes, inBlock) || s.folding.hasFault(block, at) {
		return false
	}
	service := s.folding.scratch.service(block)
	if service == nil {
		return false
	}
	at.Column = service.pos.Column
	s.original.addLine(syntax.Line{Pos: at})
	s.advance(at)
	for _, p := range s.processes {
		p.passOver(service.kw)
		if p.skip = 0; p.reads(service.kw) {
			t := s.nodes.next()
			*t = node{folded: block, key: strings.Clone(service.key), kw: service.kw, block: true, pos: at,
				open: s.seq, end: s.seq}
			p.add(t)
		}
	}
	return true
}

func (f *folding) hasFault(block string, at diag.Pos) bool {
	i, _ := slices.BinarySearchFunc(f.faulty, at, diag.ComparePos)
	return i < len(f.faulty) && f.faulty[i].File == at.File &&
		int(f.faulty[i].Line-at.Line) <= strings.Count(strings.TrimSuffix(block, "\n"), "\n")
}

// service scans the text of a service, in place of what s has scanned before. It returns nil unless the
// text is one block of which keepalived knows every keyword.
func (s *scanner) service(block string) *node {
	s.reset()
	in := s.read("", source.Files{"": block}, "")
	if !in.plain || len(in.errors) > 0 || len(in.trees) != 1 {
		return nil
	}
	return in.trees[0]
}

func isFolded(v version) bool { return v.folded != "" }

// foldedService merges the versions of a service, some of which are folded.
func (m *merger) foldedService(have []version) {
	whole := token{whole: true, text: have[0].folded, from: m.origins(have, ofStatement)}
	differs := func(v version) bool { return v.folded != whole.text }
	if len(have) == len(m.nodes) && !slices.ContainsFunc(have, differs) {
		m.add(whole)
		return
	}
	if m.inner == nil {
		m.inner = &merger{nodes: m.nodes, schema: m.schema, scanners: make([]*scanner, len(m.nodes))}
	}
	inner := m.inner
	unfolded := inner.unfold(have, m.originals)
	if len(unfolded) == len(have) {
		whole.text, whole.findings = writeTokens("", inner.tokens, unfolded)
		m.add(whole)
		return
	}
	// The other versions have their lines in the directors' files, which are written last.
	for _, v := range have {
		if isFolded(v) {
			o := inner.originals[v.director]
			o.inPlaceOf = m.originals[v.director].bySeq[v.seq]
			o.inPlaceOf.lastUsed = v.seq
			m.unfolded = append(m.unfolded, o)
		}
	}
	m.tokens, m.inner = append(m.tokens, inner.tokens...), nil
}

// unfold merges the versions of one service, in place of what m has merged before. It returns the lines of
// those that were folded.
func (m *merger) unfold(have []version, originals []*original) (unfolded []*original) {
	m.tokens, m.originals = m.tokens[:0], append(m.originals[:0], originals...)
	m.tokenSlab.rewind()
	m.originSlab.rewind()
	have = slices.Clone(have)
	for i, v := range have {
		if !isFolded(v) {
			continue
		}
		if m.scanners[v.director] == nil {
			m.scanners[v.director] = newScanner(m.schema)
		}
		s := m.scanners[v.director]
		have[i].node, m.originals[v.director] = s.service(v.folded), &s.original
		unfolded = append(unfolded, &s.original)
	}
	m.slot(have, len(m.nodes), 0)
	return unfolded
}
