package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// File is a scenario, directives in datadriven form:
//
//	# comment
//	verb args
//	input lines
//	----
//	expected output, up to a blank line
//
// Expected output that contains blank lines stands between two lines "----" each.
type File struct {
	Name       string
	Comment    string // the lines before the first directive, without "#": what the file proves
	Directives []Directive
}

// Directive is one step.
type Directive struct {
	Line     int    // of the verb
	Text     string // verb and arguments
	Input    string
	Expected string
	raw      string // the lines of Text as they stand in the file
	inputAt  int    // line of the first line of Input
	// Expected, with any rules around it, is lines[outputFrom:outputTo] of the file.
	outputFrom, outputTo int
}

// Rule is the line between a directive and the output that is expected of it.
const Rule = "----"

// verb is the directive's first word.
func (d Directive) verb() string {
	verb, _, _ := strings.Cut(d.Text, " ")
	return verb
}

// HasClaims reports whether the file has an expect or check step.
func (f *File) HasClaims() bool {
	return slices.ContainsFunc(f.Directives, func(d Directive) bool { return Step{Verb: d.verb()}.Claim() })
}

// Steps understands all directives, without a world to carry them out in.
func (f *File) Steps() ([]Step, error) {
	var lang Language
	steps := make([]Step, len(f.Directives))
	for i, d := range f.Directives {
		var err error
		if steps[i], err = lang.Read(d.Text, d.Input); err != nil {
			return nil, f.mistake(d, err)
		}
	}
	return steps, nil
}

// FailedError is an expectation that did not hold.
type FailedError struct {
	File      string
	Directive Directive
	Err       error // wraps ErrExpect
}

// Mistake is a directive that cannot be carried out, with the place in the file that is wrong.
type Mistake struct {
	File         string
	Line, Column int
	Source       string // the line
	Err          error
}

// Error has the line and a caret below the place, as compilers do.
func (e *Mistake) Error() string {
	text := fmt.Sprintf("%s:%d:%d: %v", e.File, e.Line, e.Column, e.Err)
	message, usage, _ := strings.Cut(text, "\n")
	caret := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, e.Source[:min(e.Column-1, len(e.Source))])
	text = fmt.Sprintf("%s\n    %s\n    %s^", message, e.Source, caret)
	if usage != "" {
		text += "\n" + usage
	}
	return text
}

func (e *Mistake) Unwrap() error { return e.Err }

// Wrong puts a place in the file to what went wrong with a directive: a [FailedError] for a claim,
// a [Mistake] for what cannot be carried out. What a backend cannot do stays as it is.
func (f *File) Wrong(d Directive, err error) error {
	var cannot *CannotError
	switch {
	case err == nil, errors.As(err, &cannot):
		return err
	case errors.Is(err, ErrExpect):
		return &FailedError{File: f.Name, Directive: d, Err: err}
	}
	return f.mistake(d, err)
}

// mistake finds the place an error is about: in the input if the error knows it, else the word of
// the directive that the message names, else its first argument.
func (f *File) mistake(d Directive, err error) *Mistake {
	var input interface {
		error
		InputAt() (line, column int)
	}
	if errors.As(err, &input) {
		n, column := input.InputAt()
		lines := strings.Split(d.Input, "\n")
		return &Mistake{
			File: f.Name, Line: d.inputAt + n - 1, Column: max(column, 1),
			Source: lines[min(max(n, 1), len(lines))-1], Err: err,
		}
	}
	verb, rest, _ := strings.Cut(strings.TrimSpace(d.raw), " ")
	indent := strings.Index(d.raw, verb)
	at := indent
	message, _, _ := strings.Cut(err.Error(), "\n")
	message = strings.TrimPrefix(message, verb+": ")
	if rest = strings.TrimLeft(rest, " \t"); rest != "" {
		at = len(d.raw) - len(rest)
	}
	for _, word := range named(message) {
		if i := indexWord(d.raw, word); i >= 0 {
			at = i
			break
		}
	}
	line := strings.Count(d.raw[:at], "\n")
	return &Mistake{
		File: f.Name, Line: d.Line + line, Column: at - strings.LastIndex(d.raw[:at], "\n"),
		Source: strings.Split(d.raw, "\n")[line], Err: err,
	}
}

// named are the words a message may be about: what it quotes, then each of its words.
func named(message string) (words []string) {
	for i, part := range strings.Split(message, `"`) {
		if i%2 == 1 && part != "" {
			words = append(words, part)
		}
	}
	message, _, _ = strings.Cut(message, ": expected")
	for _, w := range strings.Fields(message) {
		words = append(words, strings.Trim(w, ":,;"))
	}
	return words
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("%s:%d: %s: %v", e.File, e.Directive.Line, e.Directive.Text, e.Err)
}

func (e *FailedError) Unwrap() error { return e.Err }
