package connsync

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorate/api"
	"quorate/internal/base/pulse"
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
	limit := time.Now().Add(handoverWait)
	h := handover{moves: moves, goals: map[string]int64{}}
	for {
		states := s.states(ctx, everyone)
		late, hopeless := h.poll(states)
		if len(late) == hopeless || time.Now().After(limit) {
			return append(late, excluded(moves, states)...)
		}
		flushing, cancel := context.WithDeadline(ctx, limit)
		h.flushed(s.flush(flushing, states, h.awaits))
		cancel()
		if !pulse.Sleep(ctx, handoverPoll) {
			return late
		}
	}
}

// Risks says which connections the moves would break, as far as that is known without a marker.
func (s *Service) Risks(ctx context.Context, moves []directors.Move) []string {
	if len(moves) == 0 {
		return nil
	}
	return risksOf(moves, s.states(ctx, everyone))
}

func risksOf(moves []directors.Move, states []api.Answer[api.Flows]) (risks []string) {
	for _, a := range states {
		arrives := slices.ContainsFunc(moves, func(m directors.Move) bool { return m.To == a.Node })
		switch f := a.Got; {
		case a.Err != nil || f.Off != "":
		case f.Stalled && leaves(moves, a.Node):
			risks = append(risks, fmt.Sprintf("%s has not synced %s, because its kernel has stopped reporting",
				a.Node, atRisk(f)))
		case f.Paused != "" && leaves(moves, a.Node):
			risks = append(risks, paused(a.Node, f))
		case !arrives:
		case f.Audit != nil && f.Audit.Missing > 0:
			risks = append(risks, fmt.Sprintf("the kernel of %s lacks %s", a.Node, api.Plural(f.Audit.Missing, "connection")))
		case f.Stalled || !f.Joined || !f.Caught || f.Conns > 0 && f.Injected == 0:
			risks = append(risks, a.Node+" is not in sync at present; see clusterctl sync status")
		}
	}
	return slices.Concat(risks, unreachable(moves, states), excluded(moves, states))
}

// unreachable describes the connections that a new owner cannot hold, because it lacks their real server.
func unreachable(moves []directors.Move, states []api.Answer[api.Flows]) (risks []string) {
	for _, n := range api.MergeFlows(states).Nodes {
		if n.Absent.IsValid() && slices.ContainsFunc(moves, func(m directors.Move) bool { return m.To == n.Node }) {
			risks = append(risks, fmt.Sprintf("the kernel of %s lacks all connections to %v, whose check fails there",
				n.Node, n.Absent))
		}
	}
	return risks
}

func paused(director string, f api.Flows) string {
	return fmt.Sprintf("%s has not synced %s: %s", director, atRisk(f), f.Paused)
}

func leaves(moves []directors.Move, director string) bool {
	return slices.ContainsFunc(moves, func(m directors.Move) bool { return m.From == director })
}

// excluded names the old owners that have connections of services with "flows off".
func excluded(moves []directors.Move, states []api.Answer[api.Flows]) (list []string) {
	for _, a := range states {
		if x := a.Got.Audit; x != nil && x.Excluded.Conns > 0 && leaves(moves, a.Node) {
			list = append(list, fmt.Sprintf(`%s has %s of services with "flows off"`, a.Node,
				api.Plural(x.Excluded.Conns, "connection")))
		}
	}
	return list
}

// handover tracks which revisions of the table the new owners need.
type handover struct {
	moves []directors.Move
	polls int
	goals map[string]int64 // by old owner: the revision that includes all its connections
}

// awaits reports whether a director is an old owner that has not flushed yet.
func (h *handover) awaits(name string) bool {
	_, known := h.goals[name]
	return !known && leaves(h.moves, name)
}

func (h *handover) flushed(answers []api.Answer[api.Flows]) {
	for _, a := range answers {
		if a.Err == nil && a.Got.Flushed {
			h.goals[a.Node] = a.Got.Rev
		}
	}
}

// poll returns a message for each new owner that lacks connections, and how many of those are not worth
// waiting for. Directors without connection sync are not waited for.
func (h *handover) poll(answers []api.Answer[api.Flows]) (late []string, hopeless int) {
	h.polls++
	of, silent := map[string]api.Flows{}, map[string]bool{}
	for _, a := range answers {
		if silent[a.Node] = a.Err != nil; a.Err == nil && a.Got.Off == "" {
			of[a.Node] = a.Got
		}
	}
	judged := map[[2]string]bool{}
	for _, m := range h.moves {
		from, shares := of[m.From]
		to, takes := of[m.To]
		if !takes || judged[[2]string{m.From, m.To}] {
			continue
		}
		judged[[2]string{m.From, m.To}] = true
		if silent[m.From] {
			hopeless++
			late = append(late, fmt.Sprintf("%s may lack the latest connections, because the old owner %s "+
				"does not answer", m.To, m.From))
		} else if shares {
			if why := h.lacks(m, from, to); why != "" {
				late = append(late, why)
			}
		}
	}
	return late, hopeless
}

// lacks says which connections the new owner of a move lacks, or returns "".
func (h *handover) lacks(m directors.Move, from, to api.Flows) string {
	// An older release cannot flush. Its queue is the best evidence.
	if h.awaits(m.From) && !from.Serves && from.Joined && (from.Waiting == 0 || h.polls >= busyPolls) {
		h.goals[m.From] = from.Rev
	}
	switch goal, known := h.goals[m.From]; {
	case !from.Joined:
		return fmt.Sprintf("%s did not receive the open connections, because connection sync is not working "+
			"on the old owner %s", m.To, m.From)
	case !to.Joined || !to.Caught:
		return m.To + " has just started and has not finished its initial connection sync"
	case !known && from.Paused != "":
		return paused(m.From, from)
	case !known && from.Scan != nil:
		return fmt.Sprintf("%s may lack any idle connection, because %s is still reading its IPVS table "+
			"(%d entries read, %d were not synced)", m.To, m.From, from.Scan.Read, from.Scan.Missing)
	case !known && from.Waiting > 0:
		return fmt.Sprintf("%s did not receive %s that %s has yet to send", m.To,
			api.Plural(from.Waiting, "connection"), m.From)
	case !known && from.AtRisk > 0:
		return fmt.Sprintf("%s lacks %s, because the kernel or the checker worker of %s has stopped reporting them",
			m.To, atRisk(from), m.From)
	case !known:
		return fmt.Sprintf("%s may lack the latest connections, because the kernel or the checker worker of %s "+
			"has stopped reporting them", m.To, m.From)
	case to.Audit != nil && to.Audit.Missing > 0:
		return fmt.Sprintf("the kernel of %s lacks %s", m.To, api.Plural(to.Audit.Missing, "connection"))
	case to.Injected < goal:
		return m.To + " did not receive the latest connections in time"
	}
	return ""
}
