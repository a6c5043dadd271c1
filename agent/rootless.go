package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

// hostBudget is how long a question about this host may take: less than a push waits for a member.
const hostBudget = 3 * time.Second

// askRoot asks a worker that is root about this host.
func (s *Server) askRoot(ctx context.Context, q supervisor.Question, to any) error {
	ctx, cancel := context.WithTimeout(ctx, hostBudget)
	defer cancel()
	for _, name := range []string{"checker", "vrrp"} {
		w, now := s.workerFor[name], s.self.Now()
		if w == nil {
			continue
		}
		s.mu.Lock()
		alive := w.status(now).Alive
		s.mu.Unlock()
		if alive {
			return w.asker.Ask(ctx, w.conn.Send, q, to)
		}
	}
	return errors.New("no other clusterd worker is running")
}

// networksIn lists the interfaces of a network namespace, which only root can enter.
func (s *Server) networksIn(namespace string) (list map[string][]netip.Prefix, err error) {
	if !s.cfg.Confined || namespace == "" {
		return netns.Networks(namespace)
	}
	return list, s.askRoot(context.Background(), supervisor.Question{Networks: &namespace}, &list)
}

// pingRest is how much earlier than wanted the answer to a ping is there: or it would come too
// late.
const pingRest = 100 * time.Millisecond

// ping says whether an address has answered to an echo request before ctx ended.
func (s *Server) ping(ctx context.Context, a netip.Addr) (answered bool, err error) {
	if !s.cfg.Confined {
		return probe.Echo(ctx, a)
	}
	within := hostBudget
	if end, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(end))
	}
	q := supervisor.Question{Ping: &supervisor.Ping{Addr: a, Within: within - pingRest}}
	return answered, s.askRoot(ctx, q, &answered)
}

// judge finds what this host lacks for a configuration, or does not let it do. Without ifs nothing
// is said about interfaces.
func (s *Server) judge(cfg *config.Config, ifs map[string][]netip.Prefix) (found config.Diagnostics) {
	errands := judge.ErrandsOf(cfg)
	if !s.cfg.Confined {
		found = judge.Lacking(errands, s.self.Gens.Policy, judge.AnyDirector)
	} else if q, err := judge.Question(errands); err != nil {
		found = config.Diagnostics{notJudged(err)}
	} else if err := s.askRoot(context.Background(), q, &found); err != nil {
		found = config.Diagnostics{notJudged(err)}
	}
	// said by clusterd -t; a push need not say it every time
	found = slices.DeleteFunc(found, func(d config.Diagnostic) bool { return d.Code == judge.CodeNoSecurity })
	if keys, err := s.self.Gens.AdvertKeys(); cfg.SignsForCluster() && (err != nil || keys.Number == 0) {
		found = append(found, noKeys(cfg))
	}
	if ifs != nil {
		found = append(found, judge.Networks(cfg, ifs, judge.AnyDirector)...)
	}
	return append(found, s.endsOrders(cfg)...)
}

// notJudged is no reason to refuse a push: what the policy forbids is not run anyway.
func notJudged(err error) config.Diagnostic {
	return config.Diagnostic{Severity: config.Warning, Code: "not-judged",
		Message: "cannot check whether the configuration's scripts can be run: " + err.Error()}
}
