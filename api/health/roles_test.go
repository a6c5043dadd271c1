package health_test

import (
	"slices"
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/node"
)

func TestAdviceForRoleChecks(t *testing.T) {
	const repair = "fix the cause on d2"
	roles := map[string]string{"lead": "primary", "follow": "replica"}
	for name, c := range map[string]struct {
		scripts, tracked string // of the file, and of the instance
		passes           [3]string
		weighted         bool
		want             string // begins the advice for d2
	}{
		"a replica fails the primary's check": {scripts: "lead", tracked: "lead", passes: [3]string{"lead"},
			want: `lead passes only on the database's primary, so a healthy replica fails it too. Add ` +
				`the line "primary" to vrrp_script lead.`},
		"the same with a weight": {scripts: "lead", tracked: "lead", passes: [3]string{"lead"},
			weighted: true,
			want: `lead passes only on the database's primary, so a healthy replica fails it too. Add ` +
				`the line "primary" to vrrp_script lead, and delete each of its weights`},
		"the primary fails the replica's check": {scripts: "lead follow", tracked: "follow",
			passes: [3]string{"follow", "lead", "follow"},
			want: `follow fails because d2 is the database's primary. Change /replica to /read-only in ` +
				`follow, and let DB also track lead with "weight 0 reverse"`},
		"no check finds the primary": {scripts: "follow", tracked: "follow", passes: [3]string{"follow"},
			want: "follow also fails on a healthy primary. If d2 is the primary, "},

		"a broken replica": {scripts: "lead follow", tracked: "follow",
			passes: [3]string{"follow", "", "lead"}, want: repair},
		"a second check fails too": {scripts: "lead disk", tracked: "lead disk",
			passes: [3]string{"lead disk"}, want: repair},
		"two directors pass": {scripts: "lead", tracked: "lead", passes: [3]string{"lead", "", "lead"},
			want: repair},
		"an ordinary check": {scripts: "web", tracked: "web", passes: [3]string{"web"}, want: repair},
	} {
		list := reports(t, "node d1\nnode d2\nnode d3")
		for n, r := range list {
			in := node.InstanceStatus{Name: "DB", State: "BACKUP", VIPs: []string{"10.0.0.100"}}
			for script := range strings.FieldsSeq(c.scripts) {
				result := node.TrackerStatus{Kind: "script", Name: script, Role: roles[script],
					Health: "good"}
				if !strings.Contains(c.passes[n], script) {
					result.Health = "bad"
				}
				if result.Health == "bad" && strings.Contains(c.tracked, script) {
					in.Failing = append(in.Failing, script)
				}
				r.Status.Trackers = append(r.Status.Trackers, result)
			}
			switch {
			case n == 0:
				in.State = "MASTER"
			case in.Failing != nil && c.weighted:
				in.Lowered = "lead failed (-20)"
			case in.Failing != nil:
				in.State, in.Reason = "FAULT", "track-failed"
			}
			r.Status.Instances = []node.InstanceStatus{in}
		}
		problems := health.Merge("d1", list, apitest.Now).Problems
		at := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Director == "d2" })
		if at < 0 || !strings.HasPrefix(problems[at].Todo, c.want) {
			t.Errorf("%s: want the advice %q in %+v", name, c.want, problems)
		}
	}
}
