package diag

import "fmt"

// Reaction is what keepalived 2.2.7 does with the line of a diagnostic. Only the code that finds a fault
// knows whether keepalived shares the rule, so it records the reaction.
type Reaction uint8

// Reactions. Skips and Exits need a test against keepalived; see TestReactionsAreTested in package importer.
const (
	// Untested means that keepalived may obey the line. It is the default.
	Untested Reaction = iota
	// Skips means that keepalived runs without the line, or with a part of it.
	Skips
	// Exits means that keepalived does not start.
	Exits
	// Obeys means that keepalived uses a line that quorate ignores with a warning.
	Obeys
)

// Skipf is Errorf for a line that keepalived skips.
func (s *Sink) Skipf(p Pos, code, keyword, hint, format string, args ...any) {
	s.Reactf(Skips, p, code, keyword, hint, format, args...)
}

// Exitf is Errorf for a line with which keepalived does not start.
func (s *Sink) Exitf(p Pos, code, keyword, hint, format string, args ...any) {
	s.Reactf(Exits, p, code, keyword, hint, format, args...)
}

// Reactf is Errorf with keepalived's reaction.
func (s *Sink) Reactf(r Reaction, p Pos, code, keyword, hint, format string, args ...any) {
	if s.Full() {
		return
	}
	s.Add(Diagnostic{Severity: Error, Code: code, Pos: p, Keyword: keyword, Hint: hint, Keepalived: r,
		Message: fmt.Sprintf(format, args...)})
}

// WarnSkipf is Warnf for a line that keepalived skips. quorate may skip it too, or support it.
func (s *Sink) WarnSkipf(p Pos, code, keyword, hint, format string, args ...any) {
	s.Add(Diagnostic{Severity: Warning, Code: code, Pos: p, Keyword: keyword, Hint: hint, Keepalived: Skips,
		Message: fmt.Sprintf(format, args...)})
}
