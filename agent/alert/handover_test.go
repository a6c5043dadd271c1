package alert

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

// releasedRecord has open alerts as release 25d85773 stores them.
const releasedRecord = `[
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"key":"problem VI_1: d2 cannot become owner",
 "kind":"problem","subject":"VI_1","severity":"warning","what":"VI_1: d2 cannot become owner: chk: exit 1"}},
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"key":"problem VI_1: d3 cannot become owner",
 "kind":"problem","subject":"VI_1","severity":"warning","what":"VI_1: d3 cannot become owner: chk: exit 1"}},
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"key":"problem d2: its clock is ahead",
 "kind":"problem","subject":"d2","severity":"warning","what":"d2: its clock is 9s ahead of the other members"}},
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"key":"problem d4: d4 does not answer",
 "kind":"problem","subject":"d4","severity":"warning","code":"member.unreachable","what":"d4 does not answer: gone"}},
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"key":"problem 10.0.0.254: BFD is down between",
 "kind":"problem","subject":"10.0.0.254","severity":"warning","code":"bgp.down",
 "what":"BFD is down between router 10.0.0.254 and d3: without BFD, the router notices a failed director late"}},
{"state":"warning","at":"2026-12-24T11:00:00Z","count":1,"alert":{"kind":"problem","subject":"VI_1","on":"d3",
 "key":"problem VI_1 on d3: d3 receives no adverts (vrrp.deaf)","severity":"warning","code":"vrrp.deaf",
 "name":"VI_1 on d3","what":"d3 receives no adverts from the owner"}}]`

// Such alerts are resolved under their own keys. A problem that lasts is opened again under its present key.
func TestAlertsOpenAcrossTheUpgrade(t *testing.T) {
	var told []Told
	if err := json.Unmarshal([]byte(releasedRecord), &told); err != nil {
		t.Fatal(err)
	}
	s := &sender{m: New(0, told)}
	s.m.Step(0, Role{Sends: true})
	s.sees(t, "node d1\ninst d1 VI_1 MASTER reason=added\nnode d2 ahead=9s\nnode d3\nnode d4\nsession d3 10.0.0.254 up")
	var opened []string
	var resolved []int // in told
	for _, a := range s.alerts(time.Minute) {
		if !a.Over {
			opened = append(opened, a.Key)
			continue
		}
		a.Over, a.Since = false, time.Time{}
		resolved = append(resolved, slices.IndexFunc(told, func(o Told) bool { return o.Alert == a }))
	}
	slices.Sort(resolved)
	if !slices.Equal(opened, []string{"problem d2: clock.skewed"}) || !slices.Equal(resolved, []int{0, 1, 2, 3, 4, 5}) {
		t.Errorf("opened %q and resolved %v", opened, resolved)
	}
}

// Whenever the leader fails, its successor reports what has happened.
func TestLeaderFailsBeforeDelivery(t *testing.T) {
	for after := time.Duration(0); after <= 20*time.Second; after += time.Second {
		got := map[string]bool{}
		w := newWorld(func(_ string, s Send) {
			for _, a := range s.Alerts {
				got[a.title()] = true
			}
		}, "d1", "d2", "d3")
		w.lead("d1")
		w.owner("VI_1", "d3", "")
		w.pass(time.Minute)
		w.broken = true
		w.owner("VI_1", "d2", "")
		w.servers["web > rs1"], w.servers["web > rs2"] = "refused", ""
		w.toggle("d3", "store.disk")
		w.pass(after)
		w.kill("d1")
		w.broken = false
		w.lead("d2")
		w.pass(time.Minute)
		for _, want := range []string{"VI_1 moved from d3 to d2", "rs1 of web failed: refused", "d3: store.disk"} {
			if !got[want] {
				t.Errorf("the leader failed after %v: %q is missing from %v", after, want, got)
			}
		}
	}
}

// The survivor of a pair sends from 5 s after the loss at the latest, and a status then takes up to 3 s.
func TestPairAlertsWithinTenSeconds(t *testing.T) {
	s := &sender{m: New(0, nil), now: 5 * time.Second}
	s.m.Step(s.now, Role{Sends: true, Silent: 3 * time.Second})
	s.m.Ready()
	s.sees(t, "node d1\ninst d1 VI_1 MASTER\naway d2 err=gone\nquorum no")
	s.now += 3 * time.Second
	s.status.Time = epoch.Add(s.now)
	s.m.Step(s.now, Looked{&s.status})
	got := s.alerts(10*time.Second - s.now)
	if !slices.ContainsFunc(got, func(a Alert) bool { return a.Code == "member.unreachable" }) {
		t.Errorf("got %+v", got)
	}
}
