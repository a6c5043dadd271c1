package agent

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/fleet"
	"quorate/api"
	"quorate/node/directors"
)

// handleOwnFlows answers what this director knows of the connections that are shared.
func (s *Server) handleOwnFlows(*http.Request) (any, error) { return s.flowStatus(), nil }

// handleFlows asks all directors.
func (s *Server) handleFlows(r *http.Request) (any, error) {
	states := s.flowsOfAll(r.Context())
	merged := api.MergeFlows(states)
	merged.SourceNAT = s.sourceNATOf(r.Context(), states, func(string) bool { return true })
	return merged, nil
}

func (s *Server) flowsOfAll(ctx context.Context) []api.Answer[api.Flows] {
	return s.flowsOf(ctx, func(string) bool { return true })
}

func (s *Server) flowsOf(ctx context.Context, wanted func(name string) bool) []api.Answer[api.Flows] {
	ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget)
	defer cancel()
	witness := map[string]bool{}
	for _, m := range s.self.Members() {
		witness[m.Name] = m.Witness
	}
	return fleet.Ask(ctx, s.fleet, func(name string) bool { return !witness[name] && wanted(name) },
		func(context.Context) (api.Flows, error) { return s.flowStatus(), nil },
		func(ctx context.Context, c *api.Client) (api.Flows, error) { return c.OwnFlows(ctx) })
}

const (
	// handoverWait is how long an order to move addresses waits for connections at most.
	handoverWait  = 10 * time.Second
	handoverEvery = 100 * time.Millisecond
	// busyLooks is after how many looks what had waited to be told has been told, on a director
	// where there is always something new.
	busyLooks = 5
)

// awaitConns waits until the directors that take addresses have the connections through them in
// their kernels. late says which of them do not have all after a while.
func (s *Server) awaitConns(ctx context.Context, moves []directors.Move) (late []string) {
	if len(moves) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handoverWait)
	defer cancel()
	h := handover{moves: moves, goals: map[string]int64{}}
	for {
		if late = h.look(s.flowsOfAll(ctx)); len(late) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return late
		case <-time.After(handoverEvery):
		}
	}
}

// handover knows which changes of the table the new owners need.
type handover struct {
	moves []directors.Move
	looks int
	goals map[string]int64 // by the owner before; what it had to tell is in the table as of then
}

// look says which new owners lack connections. Who shares none is not waited for.
func (h *handover) look(answers []api.Answer[api.Flows]) (late []string) {
	h.looks++
	of := map[string]api.Flows{}
	for _, a := range answers {
		if a.Err == nil && a.Got.Off == "" {
			of[a.Node] = a.Got
		}
	}
	for _, m := range h.moves {
		from, shares := of[m.From]
		to, takes := of[m.To]
		if !shares || !takes ||
			slices.ContainsFunc(late, func(l string) bool { return strings.HasPrefix(l, m.To+" ") }) {
			continue
		}
		if _, known := h.goals[m.From]; !known && from.Joined && (from.Waiting == 0 || h.looks >= busyLooks) {
			h.goals[m.From] = from.Rev
		}
		switch goal, known := h.goals[m.From]; {
		case !from.Joined:
			late = append(late,
				fmt.Sprintf("%s receives no synced connections: %s is not in the connection sync group",
					m.To, m.From))
		case !to.Joined || !to.Caught:
			late = append(late, m.To+" has just started and has not finished its initial connection sync")
		case !known || to.Injected < goal:
			late = append(late, m.To+" lacks the latest connections")
		}
	}
	return late
}
