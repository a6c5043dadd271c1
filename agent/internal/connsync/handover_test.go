package connsync

import (
	"errors"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster/flows"
	"quorate/node/directors"
)

// A move waits until the new owner's kernel has the connections that the old owner knew when the move
// was requested. It does not wait for a director without connection sync.
func TestHandover(t *testing.T) {
	moves := []directors.Move{{Instance: "VI_1", From: "d1", To: "d2"}, {Instance: "VI_2", From: "d1", To: "d2"}}
	owner := func(rev int64, waiting int) api.Flows {
		return api.Flows{Joined: true, Caught: true, Rev: rev, Injected: rev, Waiting: waiting}
	}
	next := func(injected int64) api.Flows {
		return api.Flows{Joined: true, Caught: true, Rev: 100, Injected: injected}
	}
	type look struct {
		d1, d2 api.Flows
		want   string // empty: the addresses can move
	}
	const (
		lacks  = "d2 did not receive the latest connections in time"
		queued = "d2 did not receive 5 connections that d1 has yet to send"
	)
	for name, looks := range map[string][]look{
		"it has all": {{owner(100, 0), next(100), ""}},
		"it gets them, while new ones come": {{owner(100, 0), next(90), lacks},
			{owner(130, 7), next(99), lacks},
			{owner(150, 7), next(101), ""}},
		"the owner has something to tell first": {{owner(100, 5), next(100), queued},
			{owner(101, 0), next(100), lacks},
			{owner(101, 0), next(101), ""}},
		"the owner always has": {{owner(100, 5), next(100), queued}, {owner(101, 5), next(101), queued},
			{owner(102, 5), next(102), queued}, {owner(103, 5), next(103), queued}, {owner(104, 5), next(104), ""}},
		"it has just started": {{owner(100, 0), api.Flows{Joined: true, Rev: 100, Injected: 100},
			"d2 has just started and has not finished its initial connection sync"}},
		"the owner is alone": {{api.Flows{Caught: true}, next(100),
			"d2 did not receive the open connections, because connection sync is not working on the old owner d1"}},
		"it shares none":        {{owner(100, 0), api.Flows{Off: "no IPVS"}, ""}},
		"the owner shares none": {{api.Flows{Off: "no IPVS"}, next(0), ""}},
	} {
		h := handover{moves: moves, goals: map[string]int64{}}
		for k, l := range looks {
			late, _ := h.poll([]api.Answer[api.Flows]{{Node: "d1", Got: l.d1}, {Node: "d2", Got: l.d2}})
			if got := strings.Join(late, "; "); got != l.want {
				t.Errorf("%s: look %d says %q, want %q", name, k+1, got, l.want)
			}
		}
	}
	h := handover{moves: []directors.Move{{From: "10.0.0.7", To: "d2"}, {From: "d1"}}, goals: map[string]int64{}}
	if late, _ := h.poll([]api.Answer[api.Flows]{{Node: "d1", Got: owner(1, 0)},
		{Node: "d2", Got: next(0)}}); late != nil {
		t.Errorf("a keepalived, or nobody in particular, is waited for: %v", late)
	}
}

// An owner that can flush is trusted only after it has: its empty queue may mean a stalled checker worker.
func TestHandoverNeedsTheMarker(t *testing.T) {
	h := handover{moves: []directors.Move{{From: "d1", To: "d2"}}, goals: map[string]int64{}}
	owner := api.Answer[api.Flows]{Node: "d1", Got: api.Flows{Joined: true, Caught: true, Serves: true, Rev: 100}}
	expect := func(injected int64, want string, wantHopeless int) {
		t.Helper()
		late, hopeless := h.poll([]api.Answer[api.Flows]{owner,
			{Node: "d2", Got: api.Flows{Joined: true, Caught: true, Injected: injected}}})
		if got := strings.Join(late, "; "); !strings.Contains(got, want) || (got == "") != (want == "") ||
			hopeless != wantHopeless {
			t.Errorf("got %q, %d hopeless; want %q, %d", got, hopeless, want, wantHopeless)
		}
	}
	for range 2 * busyPolls {
		h.flushed([]api.Answer[api.Flows]{owner})
		expect(100, "stopped reporting them", 0)
	}
	owner.Got.AtRisk = 49
	expect(100, "d2 lacks at least 49 connections", 0)
	owner.Got.Scan = &flows.ScanState{Read: 900, Missing: 800}
	expect(100, "900 entries read, 800 were not synced", 0)
	owner.Got.Scan, owner.Got.Flushed, owner.Got.Rev = nil, true, 120
	h.flushed([]api.Answer[api.Flows]{owner})
	expect(119, "in time", 0)
	expect(120, "", 0)
	owner.Err = errors.New("timeout")
	expect(120, "d1 does not answer", 1)
}

// The preview of a move warns of a new owner that is not in sync, even before it has a count.
func TestRisks(t *testing.T) {
	well := api.Flows{Joined: true, Caught: true, Conns: 9, Rev: 5, Injected: 4}
	with := func(change func(*api.Flows)) api.Flows { f := well; change(&f); return f }
	for _, c := range []struct {
		from, to api.Flows
		want     string
	}{
		{well, well, ""},
		{well, api.Flows{Off: "no IPVS"}, ""},
		{with(func(f *api.Flows) { f.Stalled, f.AtRisk = true, 3 }), well, "d1 has not synced at least 3 connections"},
		{well, with(func(f *api.Flows) { f.Audit = &flows.AuditState{Missing: 2} }), "d2 lacks 2 connections"},
		{well, with(func(f *api.Flows) { f.Stalled = true }), "d2 is not in sync"},
		{well, with(func(f *api.Flows) { f.Injected = 0 }), "d2 is not in sync"},
	} {
		got := strings.Join(risksOf([]directors.Move{{From: "d1", To: "d2"}},
			[]api.Answer[api.Flows]{{Node: "d1", Got: c.from}, {Node: "d2", Got: c.to}, {Node: "d3"}}), "; ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
