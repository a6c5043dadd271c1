package agent

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/node/doctor"
	"quorate/node/host/examine"
	"quorate/node/host/supervisor"
)

// doctorBudget leaves the worker the time that an examination takes.
const doctorBudget = examine.Limit + 2*time.Second

// handleOwnDoctor answers what is wrong with this host.
func (s *Server) handleOwnDoctor(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), doctorBudget)
	defer cancel()
	return s.examine(ctx)
}

// examine has the checker worker look, which is root, and adds what status knows.
func (s *Server) examine(ctx context.Context) (r doctor.Report, err error) {
	if err := s.workers.Ask(ctx, workers.Checker, supervisor.Question{Examine: true}, &r); err != nil {
		return r, err
	}
	own := s.nodeStatus()
	r.Host, r.For = own.Name, "a director without a configuration"
	if n := own.Generation.Saved; n > 0 {
		r.For = fmt.Sprintf("generation %d", n)
	}
	api.AddConditions(&r, own.Conditions)
	return r, nil
}

// handleDoctor asks one director, or all.
func (s *Server) handleDoctor(r *http.Request) (any, error) {
	wanted := r.URL.Query().Get("node")
	ctx, cancel := context.WithTimeout(r.Context(), doctorBudget+time.Second)
	defer cancel()
	answers := fleet.Ask(ctx, s.fleet, func(name string) bool { return wanted == "" || wanted == name },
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
