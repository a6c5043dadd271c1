package redact

import (
	"slices"
	"strings"

	"quorate/config/internal/source"
)

// Match returns the masks of pushed, each with the secret that stored has in the same statement of the same block, under
// the same tag. A statement that was commented out still matches. join makes one file of several, or returns them as
// they are.
func Match(pushed, stored source.Files, join func(source.Files) source.Files) []*Mask {
	masked := Files(stored)
	if len(pushed) == 1 {
		stored, masked = join(stored), join(masked)
	}
	byFile := len(pushed) > 1 && len(stored) > 1
	secrets := map[string]string{}
	lines, spans := splitLines(stored), spansOf(stored)
	for _, m := range findMasks(masked, byFile) {
		for _, s := range spans[m.File][m.Line] {
			if ShiftColumn(s.From+1, spans[m.File][m.Line]) == m.Offset+1 {
				secrets[m.place+m.tag] = lines[m.File][m.Line][s.From:s.To]
			}
		}
	}
	masks := findMasks(pushed, byFile)
	for _, m := range masks {
		m.Secret = secrets[m.place+m.tag]
	}
	return slices.DeleteFunc(masks, func(m *Mask) bool { return m.decorates && m.Secret == "" })
}

// isHidden reports whether one of the spans covers length bytes at offset.
func isHidden(spans []Span, offset, length int) bool {
	return slices.ContainsFunc(spans, func(s Span) bool { return s.From <= offset && offset+length <= s.To })
}

// Restore returns files with the known secrets in place of their masks. exposed are the masks whose secret Files would
// no longer hide.
func Restore(files source.Files, masks []*Mask) (out source.Files, exposed []*Mask) {
	out = Replace(files, masks, func(m *Mask) string { return m.Secret })
	spans, shift := spansOf(out), 0
	for i, m := range masks {
		if i > 0 && (masks[i-1].File != m.File || masks[i-1].Line != m.Line) {
			shift = 0
		}
		if m.Secret == "" {
			continue
		}
		if !isHidden(spans[m.File][m.Line], m.Offset+shift, len(m.Secret)) {
			exposed = append(exposed, m)
		}
		shift += len(m.Secret) - m.length
	}
	return out, exposed
}

// Replace returns files with the text that with returns in place of each mask. The text "" keeps the mask.
func Replace(files source.Files, masks []*Mask, with func(*Mask) string) source.Files {
	lines := splitLines(files)
	for _, m := range slices.Backward(masks) {
		if line, text := &lines[m.File][m.Line], with(m); text != "" {
			*line = (*line)[:m.Offset] + text + (*line)[m.Offset+m.length:]
		}
	}
	return joinLines(lines)
}

// Mark returns files with each secret passed through mark, so that a parse shows where the secrets end up.
func Mark(files source.Files, mark func(secret string) string) source.Files {
	lines := splitLines(files)
	for name, byLine := range spansOf(files) {
		for n, spans := range byLine {
			for _, s := range slices.Backward(spans) {
				line := lines[name][n]
				lines[name][n] = line[:s.From] + mark(line[s.From:s.To]) + line[s.To:]
			}
		}
	}
	return joinLines(lines)
}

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
