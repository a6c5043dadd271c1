package inspect

import (
	"context"
	"net/http"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/node/host/evidence"
	"quorate/node/host/supervisor"
)

const (
	debugTimeout  = evidence.Limit + 3*time.Second
	stacksTimeout = 2 * time.Second
	maxSince      = 7 * 24 * time.Hour
)

func sinceOf(r *http.Request) (time.Duration, error) {
	text := r.URL.Query().Get("since")
	if text == "" {
		return time.Hour, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 || d > maxSince {
		return 0, api.Errorf(api.CodeUsage, "invalid \"since\" parameter %q: expected a positive duration "+
			"of at most %d days", text, maxSince/(24*time.Hour))
	}
	return d, nil
}

// HandleLocalDebug returns the debug data of this host.
func (s *Service) HandleLocalDebug(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	return s.debugData(r.Context(), since)
}

// debugData asks the checker worker, which runs as root. If it does not answer, this process
// collects what its own privileges allow. Both fit into debugTimeout, after which a caller gives up.
func (s *Service) debugData(ctx context.Context, since time.Duration) (all []evidence.Piece, err error) {
	ctx, cancel := context.WithTimeout(ctx, debugTimeout)
	defer cancel()
	stacks := []evidence.Piece{{Name: "stacks/cluster.txt", About: "goroutine dump",
		Lines: evidence.Stacks()}}
	own := sync.OnceValue(func() []evidence.Piece { return evidence.Host(ctx, evidence.ScrubberOf(s.Self.Gens), since) })
	for _, name := range []string{"vrrp", "checker"} {
		p := evidence.Piece{Name: "stacks/" + name + ".txt", About: "goroutine dump"}
		brief, cancel := context.WithTimeout(ctx, stacksTimeout)
		if err := s.Workers.Ask(brief, name, supervisor.Question{Stacks: true}, &p.Lines); err != nil {
			p.Missing = err.Error()
		}
		cancel()
		if p.Missing != "" && name == workers.Checker { // waiting for it may use up all the time
			go own()
		}
		stacks = append(stacks, p)
	}
	if err := s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Evidence: since}, &all); err != nil {
		all = own()
	}
	return append(all, stacks...), nil
}

// HandleDebug returns the debug data of one director.
func (s *Service) HandleDebug(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	wanted := r.URL.Query().Get("node")
	if wanted == "" {
		return nil, api.Errorf(api.CodeUsage, "no node was specified")
	}
	ctx, cancel := context.WithTimeout(r.Context(), debugTimeout+time.Second)
	defer cancel()
	answers := fleet.Ask(ctx, s.Fleet, func(name string) bool { return wanted == name },
		func(ctx context.Context) ([]evidence.Piece, error) { return s.debugData(ctx, since) },
		func(ctx context.Context, c *api.Client) ([]evidence.Piece, error) {
			return c.OwnEvidence(ctx, since)
		})
	if err := fleet.Asked(wanted, answers); err != nil {
		return nil, err
	}
	return answers[0].Got, nil
}
