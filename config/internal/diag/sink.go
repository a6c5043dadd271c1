package diag

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"quorate/config/internal/redact"
)

// MaxErrors is the number of errors after which parsing stops.
const MaxErrors = 1000

// MaxPerCode is the number of warnings or notes that are listed for one code.
const MaxPerCode = 100

// Sink collects the diagnostics of one parse, within limits, so that a hostile file costs little
// memory. It is full after MaxErrors errors, which ends the parse. A warning or note that repeats on
// several lines is listed once, at the first line. Beyond MaxPerCode, those with the same code are
// only counted, so that a large file is still parsed to its end. The zero value is ready to use.
type Sink struct {
	List Diagnostics // unsorted until Close

	// The input that is being processed. Its secrets are removed from new diagnostics.
	Line      string
	Statement Statement
	// NewerKeyword is set within a statement or block that keepalived 2.2.7 lacks. No Reaction is known there.
	NewerKeyword bool

	errors    int
	byCode    map[string]*codeCount
	comment   foreignComment
	marks     int
	recording bool
	recorded  Diagnostics
}

// Statement is a parsed statement that may contain secrets.
type Statement interface {
	Text() string
	Masker() redact.Masker
}

type foreignComment struct {
	at         Pos
	mark, hint string
}

// Full reports whether the sink accepts no more diagnostics.
func (s *Sink) Full() bool { return s.errors > MaxErrors }

// Stopf reports that the input exceeds a limit, and makes the sink full, which ends the parse.
func (s *Sink) Stopf(p Pos, hint, format string, args ...any) {
	s.Errorf(p, CodeTooLarge, "", hint, format, args...)
	s.errors = MaxErrors + 1
}

// ExplainComment rewords later errors at a position: mark, such as //, does not start a comment.
func (s *Sink) ExplainComment(at Pos, mark, hint string) { s.comment = foreignComment{at, mark, hint} }

// Mark counts a side effect: the current statement affects, or depends on, another part of the file.
func (s *Sink) Mark() { s.marks++ }

// Marks returns the number of side effects and of diagnostics that were not recorded. The result of
// a block can be cached only if this number did not change during the block.
func (s *Sink) Marks() int { return s.marks }

// Record starts to keep a copy of each new diagnostic, so that the caller can replay them.
func (s *Sink) Record() { s.recording, s.recorded = true, nil }

// StopRecording returns the diagnostics since Record, not yet redacted. ok is false if the sink was
// not recording.
func (s *Sink) StopRecording() (recorded Diagnostics, ok bool) {
	ok, s.recording = s.recording, false
	return s.recorded, ok
}

type codeCount struct {
	n    int
	last Diagnostic // by position; the summary of unlisted findings goes there
	seen map[wording]*repeated
}

// wording is what the repetitions of a diagnostic have in common.
type wording struct {
	file                   FileName
	keyword, message, hint string
}

// repeated is a diagnostic that occurs on several lines.
type repeated struct {
	at   int // index in List
	last Pos
}

func (s *Sink) Add(d Diagnostic) {
	if s.Full() {
		return
	}
	if c := s.comment; c.mark != "" && d.Severity == Error && d.Pos == c.at {
		d.Message, d.Hint = c.mark+" does not start a comment: it is read as a value", c.hint
	}
	if s.NewerKeyword {
		d.Keepalived = Untested
	}
	d.Message, d.Hint = printable(d.Message), printable(d.Hint)
	if s.recording {
		s.recorded = append(s.recorded, d)
	} else {
		s.Mark()
	}
	if d.Severity < Error {
		k := s.byCode[d.Code]
		if k == nil {
			if s.byCode == nil {
				s.byCode = map[string]*codeCount{}
			}
			k = &codeCount{last: d, seen: map[wording]*repeated{}}
			s.byCode[d.Code] = k
		}
		key := wording{d.File, d.Keyword, d.Message, d.Hint}
		if r := k.seen[key]; r != nil && len(d.Nodes) == 0 {
			if r.last.Line != d.Line { // a repetition of one line counts once
				s.List[r.at].More++
				r.last = d.Pos
				if ComparePos(d.Pos, s.List[r.at].Pos) < 0 {
					s.List[r.at].Pos = d.Pos
				}
			}
			return
		}
		if ComparePos(d.Pos, k.last.Pos) > 0 {
			k.last = d
		}
		if k.n++; k.n > MaxPerCode {
			return
		}
		k.seen[key] = &repeated{at: len(s.List), last: d.Pos}
		s.List = append(s.List, s.Redact(d))
		return
	}
	if s.errors++; s.Full() {
		s.List = append(s.List, Diagnostic{Severity: Error, Code: CodeTooManyErrors, Pos: d.Pos,
			Message: fmt.Sprintf("more than %d errors; the rest of the file is not checked", MaxErrors),
			Hint:    "is this a keepalived.conf? fix the first errors and check it again"})
		return
	}
	s.List = append(s.List, s.Redact(d))
}

// Redact removes the secrets of the current line and statement from d.
func (s *Sink) Redact(d Diagnostic) Diagnostic {
	about := func(text string, m redact.Masker) {
		if secrets := m.Line(text); len(secrets) > 0 {
			d.Message, d.Hint, d.Keyword = redact.Message(d.Message, text, secrets),
				redact.Message(d.Hint, text, secrets), redact.Message(d.Keyword, text, secrets)
		}
	}
	about(s.Line, redact.Masker{})
	if s.Statement != nil {
		about(s.Statement.Text(), s.Statement.Masker())
	}
	return d
}

// Close adds summaries of the unlisted diagnostics, removes redundant ones, and returns the sorted
// list.
func (s *Sink) Close() Diagnostics {
	for _, code := range slices.Sorted(maps.Keys(s.byCode)) {
		if k := s.byCode[code]; k.n > MaxPerCode {
			s.List = append(s.List, Diagnostic{Severity: k.last.Severity, Code: code, Pos: k.last.Pos,
				Keyword: k.last.Keyword, Unlisted: k.n - MaxPerCode,
				Message: strconv.Itoa(k.n-MaxPerCode) + " more findings of this kind are not listed"})
		}
	}
	idle := map[Pos]bool{} // lines that are ignored need no deprecation warning
	for _, d := range s.List {
		if d.Code == "ignored" {
			idle[Pos{File: d.File, Line: d.Line}] = true
		}
	}
	s.List = slices.DeleteFunc(s.List, func(d Diagnostic) bool {
		return d.Code == "deprecated" && idle[Pos{File: d.File, Line: d.Line}]
	})
	s.List = mergeCauses(s.List)
	s.List.Sort()
	// Repetitions and reused variables produce duplicates.
	s.List = slices.CompactFunc(s.List, func(a, b Diagnostic) bool {
		return a.Pos == b.Pos && a.Code == b.Code && a.Message == b.Message && slices.Equal(a.Nodes, b.Nodes)
	})
	return s.List
}

func (s *Sink) Errorf(p Pos, code, keyword, hint, format string, args ...any) {
	s.Reactf(Untested, p, code, keyword, hint, format, args...)
}

func (s *Sink) Warnf(p Pos, code, keyword, hint, format string, args ...any) {
	s.Add(Diagnostic{Severity: Warning, Code: code, Pos: p, Keyword: keyword, Hint: hint,
		Message: fmt.Sprintf(format, args...)})
}

func (s *Sink) Infof(p Pos, code, keyword, hint, format string, args ...any) {
	s.Add(Diagnostic{Severity: Info, Code: code, Pos: p, Keyword: keyword, Hint: hint,
		Message: fmt.Sprintf(format, args...)})
}

// mergeCauses keeps one diagnostic where two have the same cause. Sharing a line is not enough for that.
func mergeCauses(ds Diagnostics) Diagnostics {
	punctuation := func(d Diagnostic) bool { return d.Code == CodeComment || d.Code == CodeSemicolon }
	var errors, causes Diagnostics
	reported := map[Pos]bool{}
	for _, d := range ds {
		if d.Severity == Error {
			errors = append(errors, d)
		}
		reported[d.Pos] = reported[d.Pos] || d.Severity >= Warning && !punctuation(d)
	}
	for i, d := range ds {
		if d.Resembles != 0 && slices.ContainsFunc(errors, d.explains) {
			ds[i].Severity = Error
			causes = append(causes, d)
		}
	}
	return slices.DeleteFunc(ds, func(d Diagnostic) bool {
		switch {
		case d.More > 0: // it stands for other lines too
			return false
		case d.Code == CodeInvisible: // the error about an unknown keyword names the character
			return slices.ContainsFunc(errors, d.inUnknownKeyword)
		case d.Code == "surplus-words":
			return slices.ContainsFunc(causes, func(c Diagnostic) bool { return c.Pos == d.Pos })
		case punctuation(d):
			return reported[d.Pos]
		}
		return slices.ContainsFunc(causes, func(c Diagnostic) bool { return c.explains(d) })
	})
}

// explains reports whether the error e comes from d, a lookalike of a brace or a comment character.
func (d Diagnostic) explains(e Diagnostic) bool {
	return d.inUnknownKeyword(e) || d.IsWideBrace() && e.Code == "missing-brace" && d.onLineOf(e)
}

// inUnknownKeyword reports whether e is about an unknown keyword, and d about a character of that word.
func (d Diagnostic) inUnknownKeyword(e Diagnostic) bool {
	offset := int(d.Column - e.Column)
	return e.Code == "unknown-keyword" && d.onLineOf(e) && 0 <= offset && offset < len(e.Keyword)
}

func (d Diagnostic) onLineOf(e Diagnostic) bool { return d.File == e.File && d.Line == e.Line }
