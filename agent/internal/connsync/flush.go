package connsync

import (
	"context"
	"net/http"
	"slices"

	"quorate/agent/fleet"
	"quorate/api"
	"quorate/internal/pulse"
)

// HandleFlush implements api.Client.Flush.
func (s *Service) HandleFlush(r *http.Request) (any, error) { return s.flushLocal(r.Context()) }

func (s *Service) flushLocal(ctx context.Context) (api.Flows, error) {
	ctx, cancel := context.WithTimeout(ctx, api.FlushWait)
	defer cancel()
	flushed := s.Sharing.Flush(ctx)
	f := s.Sharing.Status()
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
