package scenario

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Parse reads a file. name appears in errors. The text is UTF-8 or UTF-16, with any kind of line end.
// White space around a line does not count, except in a step's input.
//
// Parse refuses a file in which a step stands in the input or expected output of another one, where
// it would never run.
func Parse(name, text string) (*File, error) {
	text, _ = decode(text)
	p := parser{file: &File{Name: name}}
	for line := range strings.Lines(text) {
		p.lines = append(p.lines, strings.TrimRight(line, "\r\n"))
	}
	var comment strings.Builder
	for p.n < len(p.lines) {
		switch line := p.line(p.n); {
		case line == "":
			p.n++
		case isComment(line):
			if len(p.file.Directives) == 0 {
				comment.WriteString(strings.TrimPrefix(line[1:], " ") + "\n")
			}
			p.n++
		case line == Rule:
			return nil, p.errorf(p.n, `%q has no verb before it: expected a verb such as "run"`, Rule)
		default:
			if err := p.directive(); err != nil {
				return nil, err
			}
		}
	}
	if len(p.file.Directives) == 0 {
		return nil, fmt.Errorf(`%s: no verbs found: a scenario needs lines that start with a verb, such `+
			`as "world", "conf" or "run"`, name)
	}
	p.file.Comment = comment.String()
	return p.file, nil
}

type parser struct {
	file  *File
	lines []string
	n     int // index of the next line to read
	lang  Language
}

// line returns the cleaned line with index n, or "" past the end of the file.
func (p *parser) line(n int) string {
	if n >= len(p.lines) {
		return ""
	}
	return clean(p.lines[n])
}

// clean trims a line and turns all white space into spaces. It drops the invisible characters that
// come from joining files or copying from a web page.
func clean(line string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\ufeff' || r == '\u200b':
			return -1
		case unicode.IsSpace(r):
			return ' '
		}
		return r
	}, line))
}

func isComment(line string) bool { return strings.HasPrefix(line, "#") }

// isDashes reports whether a line is a [Rule] or a mistyped one.
func isDashes(line string) bool { return line != "" && strings.Trim(line, "-–— ") == "" }

func (p *parser) errorf(n int, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", p.file.Name, n+1, fmt.Sprintf(format, args...))
}

// directive reads one step.
func (p *parser) directive() error {
	first := p.n
	var text strings.Builder
	for ; strings.HasSuffix(p.line(p.n), `\`) && p.n+1 < len(p.lines); p.n++ {
		text.WriteString(strings.TrimSuffix(p.line(p.n), `\`) + " ")
	}
	text.WriteString(p.line(p.n))
	p.n++
	d := Directive{Line: first + 1, Text: text.String(), raw: strings.Join(p.lines[first:p.n], "\n")}
	if err := p.input(&d); err != nil {
		return err
	}
	if err := p.output(&d); err != nil {
		return err
	}
	p.file.Directives = append(p.file.Directives, d)
	return nil
}

// input reads a step's input and the rule that ends it.
func (p *parser) input(d *Directive) error {
	for p.n < len(p.lines) && p.line(p.n) == "" {
		p.n++
	}
	start := p.n
	for ; p.n < len(p.lines) && p.line(p.n) != Rule; p.n++ {
		if line := p.line(p.n); isDashes(line) {
			return p.errorf(p.n, "%q is not a separator: write %q, exactly four hyphens", line, Rule)
		}
	}
	// A step directly above the rule is the one that the rule belongs to.
	if p.n == len(p.lines) || p.n > start && p.lang.isStep(p.line(p.n-1)) {
		return p.errorf(d.Line-1, "%q is not followed by a %q line: add that line after every verb, "+
			"even if no output is expected", d.Text, Rule)
	}
	d.inputAt, d.Input = start+1, strings.TrimSpace(strings.Join(p.lines[start:p.n], "\n"))
	p.n++
	return nil
}

// output reads a step's expected output.
func (p *parser) output(d *Directive) error {
	d.outputFrom = p.n
	from, to := p.n, p.n
	remedy := "add a blank line before it"
	if p.line(p.n) == Rule {
		from++
		for to = from; p.line(to) != Rule || p.line(to+1) != Rule; to++ {
			if to >= len(p.lines) {
				return p.errorf(p.n, "this block of expected output is not closed: end it with two %q lines", Rule)
			}
		}
		remedy = fmt.Sprintf("delete line %d, or end the block that it opens with two %q lines", p.n+1, Rule)
		p.n = to + 2
	} else {
		for p.line(to) != "" {
			to++
		}
		p.n = to
	}
	d.outputTo = p.n
	var b strings.Builder
	for n := from; n < to; n++ {
		switch line := p.line(n); {
		case strings.Contains(strings.TrimSpace(p.lines[n]), "\r"):
			return p.errorf(n, "this line contains a carriage return: save the file with one kind of line end")
		case isComment(line):
		case isDashes(line):
			return p.errorf(n, "%q is inside the expected output of %q (line %d): delete it, or separate the "+
				"step above it with a blank line", line, d.Text, d.Line)
		case p.startsWithVerb(d, line):
			return p.errorf(n, "the step %q would never run, because it is inside the expected output of %q "+
				"(line %d): %s", line, d.Text, d.Line, remedy)
		default:
			b.WriteString(line + "\n")
		}
	}
	d.Expected = b.String()
	return nil
}

// startsWithVerb reports whether a line of d's expected output starts as a step does. The lines that
// show prints start with a host's name, which may be "router" or "server".
func (p *parser) startsWithVerb(d *Directive, line string) bool {
	first, _, _ := strings.Cut(line, " ")
	if !p.lang.isVerb(strings.ToLower(first)) {
		return false
	}
	if d.verb() != "show" || len(p.file.Directives) == 0 {
		return true
	}
	_, world, _ := words(p.file.Directives[0].Text)
	return !slices.ContainsFunc(world, func(w word) bool { return indexWord(w.value, first) >= 0 })
}
