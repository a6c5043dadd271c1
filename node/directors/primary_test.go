package directors

import (
	"fmt"
	"strings"
	"testing"

	"quorate/node"
)

// roles makes one director of each letter. P passes, r fails, n has failed since generation 2, and - lacks the script.
func roles(letters string) (all []Health) {
	for k, c := range letters {
		h := Health{Director: fmt.Sprint("d", k+1), Instances: []node.InstanceStatus{{Name: "DB", State: "BACKUP"}}}
		t := node.TrackerStatus{Kind: "script", Name: "leader", Primary: true, Health: "good"}
		if c == 'r' || c == 'n' {
			t.Health, h.Instances[0].State, h.Instances[0].Standby = "bad", "FAULT", "leader"
		}
		if c == 'n' {
			t.FailsSince = 2
		}
		if c != '-' {
			h.Trackers = append(h.Trackers, t)
		}
		all = append(all, h)
	}
	return all
}

func TestPrimaryRegressions(t *testing.T) {
	for _, c := range []struct{ name, was, is, want string }{
		{"the check is introduced", "--", "Pn", ""},
		{"it passes nowhere", "--", "nn", "primary.none"},
		{"it passes everywhere", "--", "PP", "primary.several"},
		{"a changed check passes nowhere", "Pr", "nn", "primary.none"},
		{"a replica is the canary", "--", "-n", ""},
		{"the primary has gone silent", "rP", "n", ""},
		{"a switchover has begun", "Pr", "rr", ""},
		{"a switchover has ended", "Pr", "rP", ""},
		{"there was none before", "rr", "nn", ""},
		{"there were two before", "PP", "PP", ""},
	} {
		list, _ := Regressions(roles(c.was), roles(c.is), 2)
		var got []string
		for _, r := range list {
			got = append(got, string(r.Key.Code))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %v, want %q", c.name, list, c.want)
		}
	}
}

func TestTriedPrimary(t *testing.T) {
	for _, c := range []struct{ name, now, tried, wrong, doubt string }{
		{"the changed check agrees", "Pr", "Pr", "", ""},
		{"a new check passes on one", "--", "rP", "", ""},
		{"it passes nowhere", "rP", "rr", "marks no primary: it fails on every director (d2:", ""},
		{"a new check passes nowhere", "--", "rr", "marks no primary", ""},
		{"it passes everywhere", "Pr", "PP", "more than one primary: d1 and d2", ""},
		{"it passes on a replica", "Pr", "rP", "marks d2 as the primary, but the running check marks d1", ""},
		{"the primary gave no result", "Pr", "-r", "", "no result in time on d1"},
		{"a replica gave no result", "Pr", "P-", "", "no result in time on d2"},
		{"it fails on the primary, and a replica is down", "Pr", "rr-", "fails on the primary, d1", ""},
		{"the director that is down may be the primary", "--", "rr-", "", "no result in time on d3"},
		{"that director was the primary", "rr", "rr-", "", "no result in time on d3"},
		{"the database is down", "rr", "rr", "", "no primary to test it on"},
		{"it replaces a wrong check", "rr", "Pr", "", ""},
		{"there are two already", "PP", "PP", "", "several too"},
	} {
		tried := map[string][]node.TrackerStatus{}
		for _, h := range roles(c.tried) {
			tried[h.Director] = h.Trackers
		}
		has := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		wrong, doubt := TriedPrimary("leader", roles(c.now), tried)
		if !has(wrong, c.wrong) || !has(doubt, c.doubt) {
			t.Errorf("%s: %q and %q, want %q and %q", c.name, wrong, doubt, c.wrong, c.doubt)
		}
	}
}

func TestMovesOfPrimary(t *testing.T) {
	d := All{List: []One{
		{Name: "d1", Instances: []node.InstanceStatus{{Name: "DB", State: "MASTER", Follows: "leader", Priority: 100},
			{Name: "WEB", State: "MASTER"}}},
		{Name: "d2", Instances: []node.InstanceStatus{{Name: "DB", State: "FAULT", Follows: "leader", Standby: "leader",
			Preempt: true, Base: 150}, {Name: "WEB", State: "BACKUP"}}},
	}, Orders: []node.VIPOrder{{Node: "d2"}}}
	if _, moves, err := d.Undrain("d2"); err != nil || len(moves) > 0 {
		t.Errorf("undrain of a replica: %v, %v", moves, err)
	}
	d.Orders = nil
	if _, moves, err := d.Drain(node.VIPOrder{Node: "d1"}, false); err != nil || len(moves) != 1 ||
		moves[0].Instance != "WEB" || len(d.Stays("d1")) != 1 {
		t.Errorf("drain of the primary: %v, %v; %v stay", moves, err, d.Stays("d1"))
	}
	if _, _, err := d.Failover("DB", node.VIPOrder{Node: "d2"}); err == nil || !strings.Contains(err.Error(), "decides") {
		t.Errorf("failover: %v", err)
	}
	d.List[1].Instances[0].State, d.List[1].Instances[0].Standby = "BACKUP", ""
	if _, _, err := d.Failover("DB", node.VIPOrder{Node: "d2"}); err != nil {
		t.Errorf("failover between two primaries: %v", err)
	}
}
