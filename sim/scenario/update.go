package scenario

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Update returns a scenario file with new expected output for some steps. outputs has the new output
// by [Directive.Line]. Steps, comments, line ends and the encoding are kept.
//
// Update refuses output that reports more violations of an invariant than the file records, because
// the updated file would then expect them.
func Update(name, file string, outputs map[int]string) (string, error) {
	f, err := Parse(name, file)
	if err != nil {
		return "", err
	}
	if err := f.checkViolations(outputs); err != nil {
		return "", err
	}
	text, encode := decode(file)
	eol := "\n"
	if strings.Contains(text, "\r\n") {
		eol = "\r\n"
	}
	if !strings.HasSuffix(text, "\n") {
		text += eol
	}
	lines := strings.SplitAfter(text, "\n")
	var b strings.Builder
	var lang Language
	copied := 0
	for _, d := range f.Directives {
		out, ok := outputs[d.Line]
		if !ok {
			continue
		}
		b.WriteString(strings.Join(lines[copied:d.outputFrom], ""))
		b.WriteString(strings.ReplaceAll(delimit(out), "\n", eol))
		for n := d.outputFrom; n < d.outputTo; n++ {
			switch line := clean(lines[n]); {
			case isComment(line):
				b.WriteString(lines[n])
			case lang.isStep(line) && !strings.Contains("\n"+out, "\n"+line+"\n"):
				return "", fmt.Errorf("%s:%d: %q may be a step: add a blank line before it, or delete it if it "+
					"is old output", name, n+1, line)
			case strings.Contains(line, " #") && !strings.Contains("\n"+out, "\n"+line+"\n"):
				return "", fmt.Errorf("%s:%d: %q may end in a comment, which the new output would replace: move "+
					"the comment to a line of its own", name, n+1, line)
			}
		}
		copied = d.outputTo
		if clean(lines[copied]) != "" { // the old output ended with two rules
			b.WriteString(eol)
		}
	}
	b.WriteString(strings.Join(lines[copied:], ""))
	updated := encode(b.String())
	if after, err := Parse(name, updated); err != nil || render(after.Directives) != render(f.Directives) {
		return "", fmt.Errorf("%s: the new output would be read as steps: delete the expected output that "+
			"differs, so that it is not compared", name)
	}
	return updated, nil
}

// delimit puts rules around output that contains a blank line.
func delimit(output string) string {
	for line := range strings.Lines(output) {
		if strings.TrimSpace(line) == "" {
			return Rule + "\n" + output + Rule + "\n" + Rule + "\n"
		}
	}
	return output
}

// violation matches a timeline entry or a verdict that reports a violation. Its groups are the
// invariant and, in a verdict, the number of violations.
var violation = regexp.MustCompile(`(?m)^.*?\b([SL][0-9]) .*?VIOLATED(?: ([0-9]+) times)?.*$`)

// checkViolations returns an error for the first violation in outputs that exceeds those which the
// replaced output has of the same invariant. A violation may move to another step as timing changes.
func (f *File) checkViolations(outputs map[int]string) error {
	weight := func(match []string) int {
		if n, err := strconv.Atoi(match[2]); err == nil {
			return n
		}
		return 1
	}
	recorded := map[string]int{}
	for _, d := range f.Directives {
		if _, replaced := outputs[d.Line]; replaced {
			for _, m := range violation.FindAllStringSubmatch(d.Expected, -1) {
				recorded[m[1]] += weight(m)
			}
		}
	}
	for _, d := range f.Directives {
		for _, m := range violation.FindAllStringSubmatch(outputs[d.Line], -1) {
			if recorded[m[1]] -= weight(m); recorded[m[1]] < 0 {
				return fmt.Errorf("%s:%d: the step %q reports a new violation of %s. If that is intended, "+
					"add the following line to the step's expected output:\n%s",
					f.Name, d.Line, d.Text, m[1], m[0])
			}
		}
	}
	return nil
}
