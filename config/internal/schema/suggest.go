package schema

import (
	"math/bits"
	"slices"
	"strings"
)

// maxCandidates limits the names that a misspelled one is compared with.
const maxCandidates = 1000

// Nearest returns the keyword of block that kw was probably meant to be.
func (s *Schema) Nearest(block, kw string) (string, bool) {
	if p := s.ByPath[block]; p != nil {
		return Nearest(kw, p.Order)
	}
	return "", false
}

// Paths of the bgp block and its neighbors.
const (
	BGPBlock         = "cluster.bgp"
	BGPNeighborBlock = BGPBlock + ".neighbor"
)

// InBGP reports whether a block is the bgp block or inside it. BlockOf and NearestAnywhere omit these
// blocks: a stray "port" in a health check has nothing to do with BGP.
func InBGP(block string) bool { return strings.HasPrefix(block, BGPBlock) }

// BGPBlockOf is BlockOf for a BGP keyword at the wrong depth of the cluster block.
func (s *Schema) BGPBlockOf(foundIn, kw string) (block string, ok bool) {
	for _, path := range []string{BGPBlock, BGPNeighborBlock} {
		if (foundIn == "cluster" || InBGP(foundIn)) && s.Lookup(path, kw) != nil {
			return path, true
		}
	}
	return "", false
}

// BlockOf returns the most common block in which kw is a keyword.
func (s *Schema) BlockOf(kw string) (block string, ok bool) {
	tier := 9
	for _, p := range s.Blocks {
		if k := p.Lookup(kw); k != nil && k.Tier < tier && !InBGP(p.Path) {
			block, ok, tier = p.Path, true, k.Tier
		}
	}
	return block, ok
}

// NearestAnywhere is Nearest across all blocks.
func (s *Schema) NearestAnywhere(kw string) (name, block string, ok bool) {
	for _, p := range s.Blocks {
		if strings.HasPrefix(p.Path, "(") || InBGP(p.Path) {
			continue
		}
		if n, found := Nearest(kw, p.Order); found && p.Lookup(n) != nil {
			if !ok || Distance(kw, n) < Distance(kw, name) {
				name, block, ok = n, p.Path, true
			}
		}
	}
	return name, block, ok
}

// Nearest returns the first name with the smallest edit distance to word, if it is close enough for a
// typo.
func Nearest(word string, names []string) (string, bool) {
	best, dist := "", 1+max(1, len(word)/3)
	lower := strings.ToLower(word)
	truncated, letters := lower+"_", lettersOf(lower)
	for _, n := range names[:min(len(names), maxCandidates)] {
		if strings.HasPrefix(n, "(") || len(n) > 64 {
			continue
		}
		if strings.HasPrefix(n, truncated) && len(n) <= len(word)+4 && dist > 0 {
			best, dist = n, 0 // virtual_router is a truncated virtual_router_id, not a typo of virtual_routes
			continue
		}
		if max(len(n)-len(word), len(word)-len(n)) >= dist {
			continue
		}
		// Each letter that only one of the two has takes an edit. This spares most calls of Distance.
		name := strings.ToLower(n)
		if has := lettersOf(name); max(bits.OnesCount64(letters&^has), bits.OnesCount64(has&^letters)) >= dist {
			continue
		}
		if d := Distance(lower, name); d < dist {
			best, dist = n, d
		}
	}
	return best, best != ""
}

// lettersOf returns the set of the bytes in s. Bytes that are equal modulo 64 share a bit.
func lettersOf(s string) (set uint64) {
	for i := range len(s) {
		set |= 1 << (s[i] % 64)
	}
	return set
}

// Distance returns the number of insertions, deletions, substitutions and swaps of adjacent letters
// that turn a into b (optimal string alignment).
func Distance(a, b string) int {
	n := len(b) + 1
	rows := slices.Grow(make([]int, 0, 128), 3*n)[:3*n] // on the stack, unless b is longer than any keyword
	prev2, prev, cur := rows[:n], rows[n:2*n], rows[2*n:]
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
		prev2, prev, cur = prev, cur, prev2
	}
	return prev[len(b)]
}
