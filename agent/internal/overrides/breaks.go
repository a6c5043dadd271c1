package overrides

import (
	"context"
	"net/http"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/internal/rules/finishing"
	"quorate/node/directors"
	"quorate/node/host/supervisor"
)

// countTimeout is how long an owner may take to count its connections. The plan of a move waits for it.
const countTimeout = 2 * time.Second

// HandleProgramConns counts the TCP connections that programs on this director have on the VIPs.
func (s *Service) HandleProgramConns(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), countTimeout)
	defer cancel()
	return s.programConns(ctx)
}

func (s *Service) programConns(ctx context.Context) (counts []finishing.Count, err error) {
	err = s.Workers.Ask(ctx, workers.Checker, supervisor.Question{LocalConns: true}, &counts)
	var st api.NodeStatus
	s.Workers.Describe(&st)
	for _, d := range st.Drains {
		at := slices.IndexFunc(counts, func(c finishing.Count) bool { return c.Instance == d.Instance })
		if at >= 0 {
			counts[at].Paths = d.Paths
		}
	}
	return counts, err
}

// breaks lists the moves that end connections to programs on the former owner. An owner that does not answer,
// or runs an older release, contributes nothing.
func (s *Service) breaks(ctx context.Context, moves []directors.Move) (list []finishing.Break) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	isOwner := func(name string) bool {
		return slices.ContainsFunc(moves, func(m directors.Move) bool { return m.From == name })
	}
	ask := func(ctx context.Context, c *api.Client) ([]finishing.Count, error) { return c.ProgramConns(ctx) }
	for _, a := range fleet.Ask(ctx, s.Fleet, isOwner, s.programConns, ask) {
		for _, m := range moves {
			at := slices.IndexFunc(a.Got, func(c finishing.Count) bool { return c.Instance == m.Instance })
			if a.Err != nil || m.From != a.Node || at < 0 {
				continue
			}
			if b, breaks := a.Got[at].Break(m.From, m.To); breaks {
				list = append(list, b)
			}
		}
	}
	return list
}
