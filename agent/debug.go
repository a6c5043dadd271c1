package agent

import (
	"context"
	"net/http"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/node/host/evidence"
	"quorate/node/host/supervisor"
)

const (
	debugBudget  = evidence.Limit + 3*time.Second
	stacksBudget = 2 * time.Second
	maxSince     = 7 * 24 * time.Hour
)

func sinceOf(r *http.Request) (time.Duration, error) {
	text := r.URL.Query().Get("since")
	if text == "" {
		return time.Hour, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 || d > maxSince {
		return 0, api.Errorf(api.CodeUsage, "invalid \"since\" parameter %q: expected a positive duration "+
			"of at most %v", text, maxSince)
	}
	return d, nil
}

// handleOwnDebug answers what this host says of itself. The checker worker looks, which is root;
// what it cannot answer any more this process sees as well as it may.
func (s *Server) handleOwnDebug(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	return s.evidence(r.Context(), since)
}

func (s *Server) evidence(ctx context.Context, since time.Duration) (all []evidence.Piece, err error) {
	ctx, cancel := context.WithTimeout(ctx, debugBudget)
	defer cancel()
	stacks := []evidence.Piece{{Name: "stacks/cluster.txt", About: "goroutine dump",
		Lines: evidence.Stacks()}}
	for _, name := range []string{"vrrp", "checker"} {
		p := evidence.Piece{Name: "stacks/" + name + ".txt", About: "goroutine dump"}
		brief, cancel := context.WithTimeout(ctx, stacksBudget)
		if err := s.workers.Ask(brief, name, supervisor.Question{Stacks: true}, &p.Lines); err != nil {
			p.Missing = err.Error()
		}
		cancel()
		stacks = append(stacks, p)
	}
	if err := s.workers.Ask(ctx, workers.Checker, supervisor.Question{Evidence: since}, &all); err != nil {
		all = evidence.Host(context.WithoutCancel(ctx), evidence.ScrubberOf(s.self.Gens), since)
	}
	return append(all, stacks...), nil
}

// handleDebug passes the question on to one director.
func (s *Server) handleDebug(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	wanted := r.URL.Query().Get("node")
	if wanted == "" {
		return nil, api.Errorf(api.CodeUsage, "no node was specified")
	}
	ctx, cancel := context.WithTimeout(r.Context(), debugBudget+time.Second)
	defer cancel()
	answers := fleet.Ask(ctx, s.fleet, func(name string) bool { return wanted == name },
		func(ctx context.Context) ([]evidence.Piece, error) { return s.evidence(ctx, since) },
		func(ctx context.Context, c *api.Client) ([]evidence.Piece, error) {
			return c.OwnEvidence(ctx, since)
		})
	if err := fleet.Asked(wanted, answers); err != nil {
		return nil, err
	}
	return answers[0].Got, nil
}
