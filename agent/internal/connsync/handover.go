package connsync

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/pulse"
	"quorate/node/directors"
)

const (
	// handoverWait is the longest that a planned move waits for connection sync.
	handoverWait = 10 * time.Second
	handoverPoll = 100 * time.Millisecond
	// busyPolls is the number of polls after which a director whose queue is never empty has sent
	// what was queued at the start.
	busyPolls = 5
)

// AwaitHandover waits until the new owners have the connections of the moving VIPs in their
// kernels. After handoverWait it returns a message for each one that does not.
func (s *Service) AwaitHandover(ctx context.Context, moves []directors.Move) (late []string) {
	if len(moves) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handoverWait)
	defer cancel()
	h := handover{moves: moves, goals: map[string]int64{}}
	for {
		if late = h.poll(s.states(ctx, everyone)); len(late) == 0 {
			return nil
		}
		if !pulse.Sleep(ctx, handoverPoll) {
			return late
		}
	}
}

// handover tracks which revisions of the table the new owners need.
type handover struct {
	moves []directors.Move
	polls int
	goals map[string]int64 // by old owner: the revision that includes all its connections
}

// poll returns a message for each new owner that lacks connections. Directors without connection
// sync are not waited for.
func (h *handover) poll(answers []api.Answer[api.Flows]) (late []string) {
	h.polls++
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
		if _, known := h.goals[m.From]; !known && from.Joined && (from.Waiting == 0 || h.polls >= busyPolls) {
			h.goals[m.From] = from.Rev
		}
		switch goal, known := h.goals[m.From]; {
		case !from.Joined:
			late = append(late, fmt.Sprintf("%s did not receive the open connections, because connection "+
				"sync is not working on the old owner %s", m.To, m.From))
		case !to.Joined || !to.Caught:
			late = append(late, m.To+" has just started and has not finished its initial connection sync")
		case !known || to.Injected < goal:
			late = append(late, m.To+" did not receive the latest connections in time")
		}
	}
	return late
}
