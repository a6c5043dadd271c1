package scenario

import (
	"regexp"
	"strings"
)

// explained matches a line of output that may end in an explanation. Its groups are the part that
// counts: a timeline entry up to its first colon or "ok", and the verdict on an invariant.
var explained = regexp.MustCompile(`(?m)^(?:(\+[0-9.]+ .*?|ok):|([SL][0-9] (?:.*?: )??(?:ok|VIOLATED))[:,]) .*$`)

// reworded maps phrases that earlier releases printed to the current ones. These phrases are in the
// part of a line that is compared, and users' scenario files contain them.
var reworded = []struct {
	old     *regexp.Regexp
	current string
}{
	{regexp.MustCompile(`; it was for `), "; the split brain lasted "},
	{regexp.MustCompile(`which do not hear each other both ways`), "which have no two-way VRRP connectivity"},
	{regexp.MustCompile(` goes with the lease of `), " expires with the lease of "},
	{regexp.MustCompile(`(\d+ of \d+) are no majority`), "not checked, only $1 members are available"},
	{regexp.MustCompile(`no majority in which all reach each other`), "not checked, no majority is fully connected"},
	{regexp.MustCompile(`no director that could own it is within reach`), "not checked, no eligible director is reachable"},
	{regexp.MustCompile(`nobody answers ARP`), "no reply to ARP requests"},
	{regexp.MustCompile(`nobody answers neighbour`), "no reply to neighbour"},
	{regexp.MustCompile(`leads the store in term`), "is the raft leader in term"},
	{regexp.MustCompile(`keeps (\S+) by a lease`), "holds $1 with a lease"},
	{regexp.MustCompile(`keys for adverts, step`), "advert keys, rotation step"},
	{regexp.MustCompile(`(sent \d+) (answered \d+) without answer for (\S+) in all`), "$1, $2, total outage $3"},
	{regexp.MustCompile(`has all connections`), "initial connection sync complete"},
	{regexp.MustCompile(`(?m)^(\+\S+ +\S+ +)back to generation`), "${1}rolled back to generation"},
}

// Accepts reports whether a step's output is the one that the file expects. Explanations are not
// compared, because their wording may change between releases. Empty expected output accepts anything.
func (d Directive) Accepts(output string) bool {
	return d.Expected == "" || d.Expected == output || canonical(output) == canonical(d.Expected)
}

// canonical returns output in the current wording, without explanations and without alignment.
func canonical(output string) string {
	var b strings.Builder
	for line := range strings.Lines(output) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	output = b.String()
	for _, r := range reworded {
		output = r.old.ReplaceAllString(output, r.current)
	}
	return explained.ReplaceAllString(output, "$1$2")
}
