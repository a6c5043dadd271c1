package connsync

import (
	"context"
	"net/http"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/api"
	"quorate/internal/base/pulse"
)

// HandleFlush implements api.Client.Flush.
func (s *Service) HandleFlush(r *http.Request) (any, error) { return s.flushLocal(r.Context()) }

func (s *Service) flushLocal(ctx context.Context) (api.Flows, error) {
	ctx, cancel := context.WithTimeout(ctx, api.FlushWait)
	defer cancel()
	flushed := s.Sharing.Flush(ctx)
	f := s.Status()
	f.Flushed = flushed
	return f, nil
}

// flush flushes the wanted directors that own a VIP and can do so. states are their last answers.
func (s *Service) flush(ctx context.Context, states []api.Answer[api.Flows],
	wanted func(name string) bool) []api.Answer[api.Flows] {
	ctx, cancel := context.WithTimeout(ctx, api.FlushWait+fleet.StatusBudget)
	defer cancel()
	return fleet.Ask(ctx, s.fleet, func(name string) bool {
		return wanted(name) && slices.ContainsFunc(states, func(a api.Answer[api.Flows]) bool {
			return a.Node == name && a.Err == nil && a.Got.Serves
		})
	}, s.flushLocal, func(ctx context.Context, c *api.Client) (api.Flows, error) { return c.Flush(ctx) })
}

// flushOwners returns when the table has the connections of the other directors' VIPs. It does not wait for
// a director that does not answer, and the caller limits the wait for one that does (flows_wait).
func (s *Service) flushOwners(ctx context.Context) {
	done := map[string]bool{s.self.Name(): true}
	if st := s.store.Current(); st != nil {
		unreached := st.Status().Unreached
		for _, m := range s.self.Members() {
			done[m.Name] = done[m.Name] || slices.Contains(unreached, m.ID)
		}
	}
	pending := func(name string) bool { return !done[name] }
	for {
		again := false
		for _, a := range s.flush(ctx, s.states(ctx, pending), pending) {
			done[a.Node] = a.Err == nil && a.Got.Flushed
			again = again || !done[a.Node]
		}
		if !again || !pulse.Sleep(ctx, handoverPoll) {
			return
		}
	}
}

// measureWait limits each half of a marker's way: into the table, and from there into the backups' kernels.
const measureWait = 1500 * time.Millisecond

// measure sends a marker from the kernel of every director in states to those of the others. It returns
// their later states, and the directors that a marker did not pass. A flush also starts an audit.
func (s *Service) measure(ctx context.Context,
	states []api.Answer[api.Flows]) (later []api.Answer[api.Flows], unconfirmed []string) {
	answers, able := map[string]bool{}, map[string]bool{}
	for _, a := range states {
		answers[a.Node] = a.Err == nil
		able[a.Node] = a.Err == nil && a.Got.Joined && a.Got.Audit != nil
	}
	flushing, cancel := context.WithTimeout(ctx, measureWait)
	defer cancel()
	goal, flushed := int64(0), map[string]bool{}
	for _, a := range fleet.Ask(flushing, s.fleet, func(name string) bool { return able[name] }, s.flushLocal,
		func(ctx context.Context, c *api.Client) (api.Flows, error) { return c.Flush(ctx) }) {
		if flushed[a.Node] = a.Err == nil && a.Got.Flushed; flushed[a.Node] {
			goal = max(goal, a.Got.Rev)
		}
	}
	silent := slices.DeleteFunc(states, func(a api.Answer[api.Flows]) bool { return a.Err == nil })
	for limit := time.Now().Add(measureWait); ; {
		later, unconfirmed = s.states(ctx, func(name string) bool { return answers[name] }), nil
		behind := false
		for _, a := range later {
			if able[a.Node] && a.Err == nil && (a.Got.Injected < goal || a.Got.Serves && !flushed[a.Node]) {
				unconfirmed, behind = append(unconfirmed, a.Node), behind || a.Got.Injected < goal
			}
		}
		if !behind || time.Now().After(limit) || !pulse.Sleep(ctx, handoverPoll) {
			return append(later, silent...), unconfirmed
		}
	}
}
