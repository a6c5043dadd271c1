package inspect

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/api/health"
	"quorate/node/doctor"
	"quorate/node/host/examine"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// doctorTimeout allows for the worker's own time limit.
const doctorTimeout = examine.Limit + 2*time.Second

// HandleLocalDoctor returns the doctor report of this host.
func (s *Service) HandleLocalDoctor(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), doctorTimeout)
	defer cancel()
	return s.examine(ctx)
}

// examine gets a report from the checker worker, which runs as root, and adds the conditions of the
// status.
func (s *Service) examine(ctx context.Context) (r doctor.Report, err error) {
	status := make(chan *health.Status, 1)
	go func() { status <- s.Fleet.Status(ctx) }()
	onlyVotes := s.Fleet.Own().Store.Self.Witness || statedir.Unfinished(s.Self.Dir).Leaves
	witness := onlyVotes && !s.Workers.Has(workers.Checker)
	s.Workers.ExamineHost(ctx) // for the conditions about certificates
	scripts := make(chan []doctor.Finding, 1)
	if !witness && s.Fleet.Own().Standalone == "" {
		go func() { scripts <- s.Scripts(ctx) }()
	} else {
		close(scripts)
	}
	if !witness && !s.Workers.Has(workers.Checker) && s.Fleet.Own().Standalone == "" { // clusterctl examines a standalone host
		cfg, _ := s.Self.RunningConfig() // without one, there is no bgp block to report
		r.AddNoChecker(cfg)
	}
	if witness {
		r = examine.Witness(ctx, s.Self.Gens)
	} else if len(r.Findings) > 0 {
		r.Unseen = []string{"the host's settings (these checks need the checker worker, which is not running)"}
	} else if err := s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Examine: true}, &r); err != nil {
		return r, err
	}
	own := s.Fleet.Own()
	r.Host, r.For = own.Name, "a director without a configuration"
	if n := own.Generation.Saved; n > 0 {
		r.For = fmt.Sprintf("generation %d", n)
	}
	if own.Local != nil && own.Local.Config != nil {
		r.For = "its local configuration"
	}
	if witness {
		r.For = "a witness"
	}
	r.For = cmp.Or(own.Standalone, r.For)
	if own.BGP != nil {
		r.AddSessions(own.BGP.Sessions)
		own.Conditions = slices.DeleteFunc(slices.Clone(own.Conditions), own.SessionDown)
	}
	r.Findings = append(r.Findings, <-scripts...)
	api.AddConditions(&r, own.Conditions)
	(<-status).AddFindings(&r)
	return r, nil
}

// HandleDoctor returns the doctor report of one director, or of all.
func (s *Service) HandleDoctor(r *http.Request) (any, error) {
	wanted := r.URL.Query().Get("node")
	ctx, cancel := context.WithTimeout(r.Context(), doctorTimeout+time.Second)
	defer cancel()
	answers := fleet.Ask(ctx, s.Fleet, func(name string) bool { return wanted == "" || wanted == name },
		s.examine,
		func(ctx context.Context, c *api.Client) (doctor.Report, error) {
			all, err := c.ExamineOwn(ctx)
			if err != nil || len(all.Reports) == 0 {
				return doctor.Report{}, err
			}
			return all.Reports[0], nil
		})
	if err := fleet.Asked(wanted, answers); err != nil {
		return nil, err
	}
	return api.MergeExaminations(answers), nil
}
