package scenario

import "regexp"

// explained matches a line of output that may end in an explanation. Its groups are the part that
// counts: a timeline entry up to its first colon or "ok", and the verdict on an invariant.
var explained = regexp.MustCompile(`(?m)^(?:(\+[0-9.]+ .*?|ok):|([SL][0-9] .*?: (?:ok|VIOLATED))[:,]) .*$`)

// Accepts reports whether a step's output is the one that the file expects. Explanations are not
// compared, because their wording may change between releases. Empty expected output accepts anything.
func (d Directive) Accepts(output string) bool {
	return d.Expected == "" || withoutExplanations(output) == withoutExplanations(d.Expected)
}

func withoutExplanations(output string) string { return explained.ReplaceAllString(output, "$1$2") }
