package redact

import "strings"

// Scanner is a Masker for a whole file. Most lines of a large file occur many times, so it remembers those
// that have no secret and no effect on the next line. The zero value starts at the top level.
type Scanner struct {
	masker   Masker
	harmless map[string]struct{}
}

// maxHarmless keeps the map small enough for the CPU's cache.
const maxHarmless = 1024

// NewScanner returns a Scanner that continues from m.
func NewScanner(m Masker) Scanner { return Scanner{masker: m} }

// Line returns the secrets in the next line.
func (s *Scanner) Line(text string) []Span {
	idle := s.masker.idle()
	if _, known := s.harmless[text]; known && idle {
		return nil
	}
	secrets := s.masker.Line(text)
	if idle && len(secrets) == 0 && s.masker.idle() {
		if s.harmless == nil {
			s.harmless = map[string]struct{}{}
		} else if len(s.harmless) == maxHarmless {
			clear(s.harmless)
		}
		s.harmless[text] = struct{}{}
	}
	return secrets
}

// Write writes the next line to out, with Stars in place of its secrets.
func (s *Scanner) Write(out *strings.Builder, line []byte) {
	if _, known := s.harmless[string(line)]; known && s.masker.idle() { // without a copy of the line
		out.Write(line)
		return
	}
	text := string(line)
	out.WriteString(Hide(text, s.Line(text)))
}

// idle reports whether the previous lines have no effect on the next one.
func (m *Masker) idle() bool { return m.depth == 0 && !m.continued }
