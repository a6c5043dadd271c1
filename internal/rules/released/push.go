package released

import (
	"regexp"
	"slices"
	"strings"

	"quorate/internal/rules/problem"
	"quorate/node"
)

// uncoded are the problems whose alerts had no code. The groups "on" and "case" capture those parts of the key.
var uncoded = []struct {
	text  *regexp.Regexp
	codes []problem.Code
}{
	{regexp.MustCompile(`^\S+: (?P<on>\S+) cannot become owner`), []problem.Code{problem.Fault}},
	{regexp.MustCompile(`^\S+: (?P<on>\S+) has priority \d`), []problem.Code{problem.Lowered, problem.OwnerCheck}},
	{regexp.MustCompile(`^\S+: its clock is`), []problem.Code{problem.Skew}},
	{regexp.MustCompile(`^\S+: the store is not open`), []problem.Code{problem.StoreClosed}},
	{regexp.MustCompile(`^\S+: the (?P<case>\w+) worker cannot run`), []problem.Code{problem.NotApplied}},
	{regexp.MustCompile(`^\S+: (cannot apply the active|the last reload failed)`), []problem.Code{problem.NotApplied}},
	{regexp.MustCompile(`^\S+: the (?P<case>\w+) worker`),
		[]problem.Code{problem.CrashLoop, problem.WorkerHung, problem.WorkerStalled}},
	{regexp.MustCompile(`^\S+: clusterd still runs generation`), []problem.Code{problem.Behind}},
	{regexp.MustCompile(`^\S+: rejecting messages from (?P<case>\S+):`), []problem.Code{problem.Refused}},
	{regexp.MustCompile(`cannot reach this member at`), []problem.Code{problem.Unreached}},
	{regexp.MustCompile(`no other member answers|probably has a network or firewall fault`), []problem.Code{problem.Isolated}},
	{regexp.MustCompile(`^\S+ must rejoin`), []problem.Code{problem.Dropped}},
	{regexp.MustCompile(`^\S+ (was|may have been) removed from the cluster`), []problem.Code{problem.RemovedMember}},
	{regexp.MustCompile(`^no director holds the address`), []problem.Code{problem.Homeless}},
	{regexp.MustCompile(`^\S+: no director holds the VIP (?P<case>.+?)\. The`), []problem.Code{problem.VIPMissing}},
	{regexp.MustCompile(`^\S+: owned by |pings to the VIP get no reply`), []problem.Code{problem.ForeignOwner}},
	{regexp.MustCompile(`^\S+: \S+ (appears to be the owner|sent adverts, but|cannot determine the owner)`),
		[]problem.Code{problem.Unconfirmed}},
	{regexp.MustCompile(`^\S+: \S+ released the VIP`), []problem.Code{problem.Moving}},
	{regexp.MustCompile(`^\d+ of \d+ services have all`), []problem.Code{problem.NoServers}},
	{regexp.MustCompile(`^\d+ of \d+ services have some`), []problem.Code{problem.ServersDown}},
}

// AlertIsAbout reports whether an alert with this code and text is about the problem k of the same subject.
// known is false if neither the code nor the text identifies any problem.
func AlertIsAbout(code problem.Code, text string, k problem.Key) (same, known bool) {
	if code != "" {
		bfd := strings.HasPrefix(text, "BFD is down")
		return code == k.Code && (code != problem.SessionDown || bfd == (k.Case == "bfd")), true
	}
	for _, u := range uncoded {
		if m := u.text.FindStringSubmatch(text); m != nil {
			fits := func(group, want string) bool {
				at := u.text.SubexpIndex(group)
				return at < 0 || m[at] == want
			}
			return slices.Contains(u.codes, k.Code) && fits("on", k.Director) && fits("case", k.Case), true
		}
	}
	return false, false
}

// IsForeignRouter reports whether a condition is about a VRRP router that is not a member.
func IsForeignRouter(c node.Condition) bool {
	return c.Case == node.CaseForeign ||
		c.Case == "" && strings.HasPrefix(c.Todo, "if the router is a removed director, ")
}
