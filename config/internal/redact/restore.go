package redact

import (
	"fmt"
	"hash"
	"hash/fnv"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// Mask is an occurrence of Stars in a file.
type Mask struct {
	File         string
	Line, Offset int    // both from 0
	Statement    string // its text, with the mask

	// Secret is the text that the mask stands for, or "" if that is unknown.
	Secret string

	comment bool
	keys    [stages]string
	block   *block
}

// The stages of Match. In each, masks that have no secret yet are grouped by what the name says, besides their statement
// and the blocks around it.
const (
	byBody        = iota // the text of the innermost block
	byBodyAndKind        // also whether the statement is in a comment
	byKind
	byCommentedPlace // the blocks include those that are commented out
	stages
)

// Masks returns the offsets of the masks in text. A longer row of asterisks is no mask.
func Masks(text string) (offsets []int) {
	for at := 0; ; {
		n := strings.Index(text[at:], Stars)
		if n < 0 {
			return offsets
		}
		from := at + n
		at = len(text) - len(strings.TrimLeft(text[from:], "*"))
		if at-from == len(Stars) {
			offsets = append(offsets, from)
		}
	}
}

// Match returns the masks of pushed, each with the secret that stored has in the same statement of the same block.
// join makes one file of several, or returns them as they are.
//
// Of several such statements, those in unchanged blocks match first. The others match in order, but only if no mask was
// added or removed and no two blocks can have changed places. A statement that was commented out still matches.
func Match(pushed, stored source.Files, join func(source.Files) source.Files) []*Mask {
	masked := Files(stored)
	if len(pushed) == 1 {
		stored, masked = join(stored), join(masked)
	}
	byFile := len(pushed) > 1 && len(stored) > 1
	want, have := findMasks(pushed, byFile), findMasks(masked, byFile)
	readSecrets(have, stored)
	used := map[*Mask]bool{}
	for stage := range stages {
		group := func(list []*Mask) map[string][]*Mask {
			groups := map[string][]*Mask{}
			for _, m := range list {
				if !used[m] {
					groups[m.keys[stage]] = append(groups[m.keys[stage]], m)
				}
			}
			return groups
		}
		candidates := group(have)
		for key, masks := range group(want) {
			from := candidates[key]
			alike := !slices.ContainsFunc(from, func(m *Mask) bool { return m.Secret != from[0].Secret })
			oneBlock := !slices.ContainsFunc(from, func(m *Mask) bool { return m.block != from[0].block })
			inOrder := len(from) == len(masks) && (stage <= byBodyAndKind || oneBlock)
			if !inOrder && (!alike || len(masks) > len(from)) {
				continue
			}
			for i, m := range masks {
				m.Secret, used[m], used[from[i]] = from[i].Secret, true, true
			}
		}
	}
	lines := splitLines(pushed)
	return slices.DeleteFunc(want, func(m *Mask) bool { // asterisks that decorate a comment
		return m.comment && (m.Secret == "" || m.Secret == Stars) && !m.isIn(new(Masker).Line(lines[m.File][m.Line]), Stars)
	})
}

// isIn reports whether text, in the place of the mask, lies within one of the spans.
func (m *Mask) isIn(spans []Span, text string) bool {
	return slices.ContainsFunc(spans, func(s Span) bool { return s.From <= m.Offset && m.Offset+len(text) <= s.To })
}

// readSecrets gives the masks of a masked copy of files their secrets.
func readSecrets(masks []*Mask, files source.Files) {
	lines, spans := splitLines(files), spansOf(files)
	for _, m := range masks {
		m.Secret = Stars // unless a span matches, the file itself has the asterisks
		for _, s := range spans[m.File][m.Line] {
			if ShiftColumn(s.From+1, spans[m.File][m.Line]) == m.Offset+1 {
				m.Secret = lines[m.File][m.Line][s.From:s.To]
			}
		}
	}
}

// Restore returns files with the known secrets in place of their masks, each of their words preceded by mark. exposed
// are the masks whose secret Files would no longer hide.
func Restore(files source.Files, masks []*Mask, mark string) (out source.Files, exposed []*Mask) {
	lines := splitLines(files)
	var placed []Mask
	shift := 0
	for i, m := range masks {
		if i > 0 && (masks[i-1].File != m.File || masks[i-1].Line != m.Line) {
			shift = 0
		}
		now := *m
		now.Offset += shift
		if m.Secret != "" {
			now.Secret = markWords(m.Secret, mark)
			line := &lines[m.File][m.Line]
			*line = (*line)[:now.Offset] + now.Secret + (*line)[now.Offset+len(Stars):]
			shift += len(now.Secret) - len(Stars)
		}
		placed = append(placed, now)
	}
	out = joinLines(lines)
	spans := spansOf(out)
	for i, m := range placed {
		if m.Secret != "" && !m.isIn(spans[m.File][m.Line], m.Secret) {
			exposed = append(exposed, masks[i])
		}
	}
	return out, exposed
}

// Mark returns files with mark before each word of each secret, so that a parse shows where the secrets end up.
func Mark(files source.Files, mark string) source.Files {
	lines := splitLines(files)
	for name, byLine := range spansOf(files) {
		for n, spans := range byLine {
			for _, s := range slices.Backward(spans) {
				line := lines[name][n]
				lines[name][n] = line[:s.From] + markWords(line[s.From:s.To], mark) + line[s.To:]
			}
		}
	}
	return joinLines(lines)
}

func markWords(secret, mark string) string {
	if mark == "" {
		return secret
	}
	return secretWord().ReplaceAllString(secret, mark+"$0")
}

var secretWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(\$\{\w+\}|[^\s,{}"#!])+`) })

// spansOf returns the secrets of files, by file and line.
func spansOf(files source.Files) map[string]map[int][]Span {
	out, vars := map[string]map[int][]Span{}, variablesOf(files)
	for name, lines := range splitLines(files) {
		out[name] = map[int][]Span{}
		s := NewScanner(Masker{vars: vars})
		for n, line := range lines {
			if spans := s.Line(line); len(spans) > 0 {
				out[name][n] = spans
			}
		}
	}
	return out
}

func splitLines(files source.Files) map[string][]string {
	out := make(map[string][]string, len(files))
	for name, text := range files {
		out[name] = slices.Collect(strings.Lines(text))
	}
	return out
}

func joinLines(lines map[string][]string) source.Files {
	out := make(source.Files, len(lines))
	for name, list := range lines {
		out[name] = strings.Join(list, "")
	}
	return out
}

// block is a block of a file, as its braces show it.
type block struct {
	parent *block
	path   string // the first statements of the block and of those around it
	body   hash.Hash64
}

// nesting follows the blocks of a file.
type nesting struct {
	top, in  *block
	previous string // the statement before a brace that has a line of its own
}

func newNesting(name string) *nesting {
	top := &block{path: name, body: fnv.New64a()}
	return &nesting{top: top, in: top}
}

// read takes the next piece of lex.SplitBraces.
func (n *nesting) read(piece string) {
	header, opens := strings.CutSuffix(piece, "{")
	if header = strings.TrimSpace(header); header == "" {
		header = n.previous
	}
	if lex.HasField("vrrp_instance vrrp_script virtual_server", lex.FirstWord(lex.SkipConditions(header))) {
		n.in = n.top // lines with conditions may have opened more blocks than they closed
	}
	for b := n.in; b != n.top; b = b.parent {
		_, _ = b.body.Write([]byte(piece + "\n"))
	}
	switch {
	case opens:
		n.in = &block{parent: n.in, path: n.in.path + "\n" + header, body: fnv.New64a()}
	case piece == "}" && n.in != n.top:
		n.in = n.in.parent
	}
	n.previous = header
}

// findMasks returns the masks of files, in order. byFile tells the blocks of different files apart.
func findMasks(files source.Files, byFile bool) (masks []*Mask) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		top := ""
		if byFile {
			top = path.Base(name)
		}
		code, all := newNesting(top), newNesting(top) // all also reads the lines that are commented out
		n := -1
		for line := range strings.Lines(files[name]) {
			n++
			offsets, cut := Masks(line), lex.CommentStart(line)
			read := func(text string, comment bool) {
				for _, piece := range lex.SplitBraces(strings.Join(strings.Fields(text), " ")) {
					for k := range Masks(piece) {
						id := fmt.Sprintf("\n%s\n%d", piece, k)
						masks = append(masks, &Mask{File: name, Line: n, Offset: offsets[0], Statement: piece,
							comment: comment, block: code.in,
							keys: [stages]string{byBody: code.in.path + id, byCommentedPlace: all.in.path + id}})
						offsets = offsets[1:]
					}
					if !comment {
						code.read(piece)
					}
					if !comment || strings.TrimSpace(line[:cut]) == "" {
						all.read(piece)
					}
				}
			}
			read(line[:cut], false)
			comment := strings.TrimLeft(line[cut:], "#!")
			inner := lex.CommentStart(comment)
			read(comment[:inner], true)
			read(comment[inner:], true)
		}
	}
	for _, m := range masks {
		place, body := m.keys[byBody], m.block.body.Sum64()
		m.keys[byBody], m.keys[byKind] = fmt.Sprintln(place, body), fmt.Sprintln(place, m.comment)
		m.keys[byBodyAndKind] = fmt.Sprintln(place, body, m.comment)
	}
	return masks
}
