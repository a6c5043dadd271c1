package connsync

import (
	"strings"
	"testing"

	"quorate/api"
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
	const lacks = "d2 did not receive the latest connections in time"
	for name, looks := range map[string][]look{
		"it has all": {{owner(100, 0), next(100), ""}},
		"it gets them, while new ones come": {{owner(100, 0), next(90), lacks},
			{owner(130, 7), next(99), lacks},
			{owner(150, 7), next(101), ""}},
		"the owner has something to tell first": {{owner(100, 5), next(100), lacks},
			{owner(101, 0), next(100), lacks},
			{owner(101, 0), next(101), ""}},
		"the owner always has": {{owner(100, 5), next(100), lacks}, {owner(101, 5), next(101), lacks},
			{owner(102, 5), next(102), lacks}, {owner(103, 5), next(103), lacks}, {owner(104, 5), next(104), ""}},
		"it has just started": {{owner(100, 0), api.Flows{Joined: true, Rev: 100, Injected: 100},
			"d2 has just started and has not finished its initial connection sync"}},
		"the owner is alone": {{api.Flows{Caught: true}, next(100),
			"d2 did not receive the open connections, because connection sync is not working on the old owner d1"}},
		"it shares none":        {{owner(100, 0), api.Flows{Off: "no IPVS"}, ""}},
		"the owner shares none": {{api.Flows{Off: "no IPVS"}, next(0), ""}},
	} {
		h := handover{moves: moves, goals: map[string]int64{}}
		for k, l := range looks {
			late := h.poll([]api.Answer[api.Flows]{{Node: "d1", Got: l.d1}, {Node: "d2", Got: l.d2}})
			if got := strings.Join(late, "; "); got != l.want {
				t.Errorf("%s: look %d says %q, want %q", name, k+1, got, l.want)
			}
		}
	}
	h := handover{moves: []directors.Move{{From: "10.0.0.7", To: "d2"}, {From: "d1"}}, goals: map[string]int64{}}
	if late := h.poll([]api.Answer[api.Flows]{{Node: "d1", Got: owner(1, 0)},
		{Node: "d2", Got: next(0)}}); late != nil {
		t.Errorf("a keepalived, or nobody in particular, is waited for: %v", late)
	}
}
