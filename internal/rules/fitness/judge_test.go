package fitness

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func names(list ...string) (n Names) {
	n.Add(list...)
	return n
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name             string
		candidate, owner *Facts
		want             Answer
		refused, exposed bool
	}{
		{"no faults", &Facts{Sync: Confirmed}, &Facts{}, Answer{Verdict: Fit}, false, false},
		{"no faults, owner unknown", &Facts{}, nil, Answer{Verdict: Fit}, false, false},
		{"older release", nil, &Facts{}, Answer{Unknown, Unreported, ""}, false, false},
		{"a server that is dead for both", &Facts{Servers: names("a")}, &Facts{Servers: names("a")},
			Answer{Verdict: Fit}, false, false},
		{"a server that the owner reaches", &Facts{Servers: names("a", "b")}, &Facts{Servers: names("a")},
			Answer{Unfit, LacksServer, "b"}, false, false},
		{"each lacks another server", &Facts{Servers: names("b")}, &Facts{Servers: names("a")},
			Answer{Unfit, LacksServer, "b"}, false, false},
		{"the owner lacks more servers", &Facts{Servers: names("c")}, &Facts{Servers: names("a", "b")},
			Answer{Verdict: Fit}, false, false},
		{"no contrast", &Facts{Services: names("s")}, nil, Answer{Unknown, NoService, "s"}, false, false},
		{"a dead service", &Facts{Services: names("s"), Sync: Unconfirmed}, &Facts{},
			Answer{Unfit, NoService, "s"}, true, false},
		{"a firewall", &Facts{Host: names("service-filter")}, &Facts{},
			Answer{Unfit, HostFault, "service-filter"}, true, false},
		{"no IPVS anywhere", &Facts{Host: names(NoIPVS)}, &Facts{Host: names(NoIPVS)}, Answer{Verdict: Fit}, false, false},
		{"missing connections", &Facts{Sync: Missing}, &Facts{}, Answer{Unfit, LacksConnections, ""}, true, false},
		{"unconfirmed connections", &Facts{Sync: Unconfirmed}, &Facts{}, Answer{Unknown, SyncUnconfirmed, ""}, false, false},
		{"a check", &Facts{Check: "a", Trackers: names("a")}, &Facts{}, Answer{Unfit, CheckFails, "a"}, false, false},
		{"a missing script", &Facts{Scripts: names("a")}, &Facts{}, Answer{Unfit, NoScript, "a"}, false, false},
		{"a script that both lack", &Facts{Scripts: names("a")}, &Facts{Scripts: names("a")},
			Answer{Verdict: Fit}, false, false},
		{"each lacks another script", &Facts{Scripts: names("a")}, &Facts{Scripts: names("b")},
			Answer{Unfit, NoScript, "a"}, false, true},
		{"the owner's link", &Facts{Sync: Unconfirmed}, &Facts{Trackers: names("eth1")},
			Answer{Unknown, SyncUnconfirmed, ""}, false, true},
		{"the owner's servers", &Facts{Sync: Unconfirmed}, &Facts{Services: names("s")},
			Answer{Unknown, SyncUnconfirmed, ""}, false, true},
	} {
		got := Judge(c.candidate, c.owner)
		exposed := c.candidate != nil && c.owner != nil && OwnerFails(c.owner, c.candidate)
		if got != c.want || got.FailsClients() != c.refused || exposed != c.exposed {
			t.Errorf("%s: got %+v, fails clients %v, owner fails %v", c.name, got, got.FailsClients(), exposed)
		}
	}
}

// Although long sets are cut, a difference is never invented, and a larger set is always found.
func TestNamesBeyond(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sets := rapid.SliceOfDistinct(rapid.StringMatching(`[a-p]`), rapid.ID)
		a, b := sets.Draw(t, "a"), sets.Draw(t, "b")
		name, found := names(a...).beyond(names(b...))
		differs := slices.ContainsFunc(a, func(s string) bool { return !slices.Contains(b, s) })
		if found && !differs || len(a) > len(b) && !found || slices.Contains(b, name) || names(a...).Len() != len(a) {
			t.Fatalf("got %q, %v", name, found)
		}
	})
}

func TestReportFitsIntoAMessage(t *testing.T) {
	var r Report
	for k := range 1000 {
		r.Update(fmt.Sprint(strings.Repeat("i", 100), k), func(f *Facts) {
			for n := range 100 {
				name := fmt.Sprintf("sctp [2001:db8:ffff:ffff:ffff:ffff:%x:%x]:65535", k, n)
				f.Services.Add(name)
				f.Servers.Add(name)
			}
		})
	}
	if text, err := json.Marshal(r); err != nil || len(text) > 48<<10 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}
