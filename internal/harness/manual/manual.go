package manual

import (
	"regexp"
	"slices"
	"strings"
)

// Step is a command of a page with what it prints.
type Step struct {
	Line    int    // of the page, from 1
	Host    string // d1; empty for "$"
	Command string
	Output  []string // nil: not shown
	Hidden  bool     // in a comment of the page
}

const indent = "    "

var (
	prompt = regexp.MustCompile(`^(?:([a-z][a-z0-9]*)# |\$ )(.+)$`)
	hidden = regexp.MustCompile(`^<!-- (([a-z][a-z0-9]*)# .+) -->$`)
)

// Steps returns the commands of a page in its order.
func Steps(page string) []Step {
	var out []Step
	last := -1 // the command whose output may follow
	blank := 0
	for n, line := range strings.Split(page, "\n") {
		if m := hidden.FindStringSubmatch(line); m != nil {
			c := prompt.FindStringSubmatch(m[1])
			out, last = append(out, Step{Line: n + 1, Host: c[1], Command: c[2], Hidden: true}), -1
			continue
		}
		text, in := strings.CutPrefix(line, indent)
		if line == "" {
			blank++
			continue
		}
		if !in {
			last = -1
			continue
		}
		if m := prompt.FindStringSubmatch(text); m != nil {
			out = append(out, Step{Line: n + 1, Host: m[1], Command: m[2]})
			last, blank = len(out)-1, 0
			continue
		}
		if last < 0 {
			continue
		}
		s := &out[last]
		if s.Output == nil && strings.HasSuffix(s.Command, `\`) {
			s.Command = strings.TrimSuffix(s.Command, `\`) + strings.TrimLeft(text, " ")
			continue
		}
		s.Output = append(s.Output, slices.Repeat([]string{""}, blank)...)
		s.Output, blank = append(s.Output, text), 0
	}
	return out
}

// Replace returns the page with another output of a step.
func Replace(page string, s Step, output []string) string {
	lines := strings.Split(page, "\n")
	from := s.Line + strings.Count(s.Command, "\n") // the line after the command
	var text []string
	for _, l := range output {
		text = append(text, strings.TrimRight(indent+l, " "))
	}
	return strings.Join(slices.Replace(lines, from, from+len(s.Output), text...), "\n")
}

// variable is what differs from run to run, and what stands for it when outputs are compared. Words
// become the same, and so do the gaps of tables, which are as wide as those.
var variable = []struct {
	what *regexp.Regexp
	word string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d)?(\.\d+)?( ?UTC|Z)?)?`), "TIME"},
	{regexp.MustCompile(`\b\d\d:\d\d:\d\d(\.\d+)?( UTC)?`), "TIME"},
	{regexp.MustCompile(`\bjust now\b|\b(\d+(\.\d+)?(ms|µs|s|m|h|d))+\b`), "DURATION"},
	{regexp.MustCompile(`\b\d+(\.\d+)? (s|seconds?|minutes?|ms)\b`), "DURATION"},
	{regexp.MustCompile(`quorate1\.\S+`), "TOKEN"},
	{regexp.MustCompile(`leader d\d`), "leader dN"}, // whoever was first
	{regexp.MustCompile(`\b(leader|follower) `), "ROLE "},
	{regexp.MustCompile(`\b\d{5,}\b|\b[0-9a-f]{10,}\b`), "N"}, // numbers of events, hashes
	{regexp.MustCompile(`\bterm \d+`), "term N"},
	{regexp.MustCompile(`\bpid \d+`), "pid N"},
	{regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+):[3-6]\d{4}\b`), "$1:PORT"},
	{regexp.MustCompile(`\b(master-down|preempt|priority-zero|order): .*`), "REASON"}, // of an election
	// Directors apply the first generation in any order. If the best one is late by more than VRRP's skew time,
	// it gets the VIP by preemption.
	{regexp.MustCompile(`(?m)(  d\d): (generation 1 was applied, and the VIP had no owner|it preempted the owner: .*)$`),
		"$1: FIRST ELECTION"},
	{regexp.MustCompile(` {2,}`), "  "},
	{regexp.MustCompile(`(?m)^(\S+  d\d)  \d+(  \d+  \d+  d\d)`), "$1  EPOCH$2"},   // of sync status: an owner may have been late
	{regexp.MustCompile(`((?:Route|Masq|Tunnel)  \d+  \d+)  \d+`), "$1  INACTIVE"}, // the backups' probes come and go
	{regexp.MustCompile(`-{3,}|─{3,}`), "---"},
}

// anyOrder begins lines that come as directors answer.
const anyOrder = "apply "

// ofTheHost are lines about the machine on which the commands were run: it is busy, or its kernel
// lacks nftables.
var ofTheHost = regexp.MustCompile(`^apply .* does not answer|^- .*(nftables|kernel lacks connections)|^d\d has discarded`)

// Normal is an output without what differs from run to run.
func Normal(output []string) string {
	text := strings.Join(output, "\n")
	for _, v := range variable {
		text = v.what.ReplaceAllString(text, v.word)
	}
	remark := false // a remark about the host, which may be wrapped onto indented lines
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		matches := ofTheHost.MatchString(line)
		remark = matches && strings.HasPrefix(line, "- ") || remark && strings.HasPrefix(line, "  ")
		return matches || remark
	})
	for i := 0; i < len(lines); i++ {
		j := i
		for j < len(lines) && strings.HasPrefix(lines[j], anyOrder) {
			j++
		}
		slices.Sort(lines[i:j])
		i = max(i, j-1)
	}
	// Blank lines only stand between others, and a director may answer twice.
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.TrimRight(strings.Join(slices.Compact(lines), "\n"), "\n")
}

// Wanted is an output that nobody has seen yet: it is to be written.
const Wanted = "?"

// Elision stands for any lines of an output.
const Elision = "..."

// Same says whether a page shows what a command has printed.
func Same(shown, printed []string) bool {
	return same(strings.Split(Normal(shown), "\n"), strings.Split(Normal(printed), "\n"))
}

func same(shown, printed []string) bool {
	for i, l := range shown {
		if strings.TrimSpace(l) == Elision {
			for k := range len(printed) - i + 1 {
				if same(shown[i+1:], printed[i+k:]) {
					return true
				}
			}
			return false
		}
		if i >= len(printed) || l != printed[i] {
			return false
		}
	}
	return len(shown) == len(printed)
}
