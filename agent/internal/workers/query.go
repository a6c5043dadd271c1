package workers

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/node"
	"quorate/node/host"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

// Ask sends a query to one worker and decodes its answer into to.
func (s *Set) Ask(ctx context.Context, kind string, q supervisor.Question, to any) error {
	w, name := s.find(kind), s.self.Name()
	if w == nil {
		flag := "-P (VRRP only)"
		if kind == VRRP {
			flag = "-C (health checks and IPVS only)"
		}
		return api.Errorf(api.CodeNotFound, "no %s worker runs on %s", kind, name).
			WithHint("clusterd was started with %s", flag)
	}
	err := w.asker.Ask(ctx, w.conn.Send, q, to)
	if errors.Is(err, host.ErrNoAnswer) {
		return api.Errorf(api.CodeTimeout, "the %s worker of %s does not answer",
			kind, name).WithHint("run clusterctl status; then read the log on %s: journalctl -u clusterd", name)
	}
	return err
}

// hostTimeout bounds a query about this host. It is shorter than a push waits for a member.
const hostTimeout = 3 * time.Second

// askRoot sends a query that needs root to any live worker.
func (s *Set) askRoot(ctx context.Context, q supervisor.Question, to any) error {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	for _, name := range []string{Checker, VRRP} {
		if _, alive := s.Instances(name); alive {
			w := s.find(name)
			return w.asker.Ask(ctx, w.conn.Send, q, to)
		}
	}
	return errors.New("neither the vrrp worker nor the checker worker is running")
}

// Networks lists the interfaces of a network namespace. Only root can enter one.
func (s *Set) Networks(namespace string) (list map[string][]netip.Prefix, err error) {
	if !s.confined || namespace == "" {
		return netns.Networks(namespace)
	}
	return list, s.askRoot(context.Background(), supervisor.Question{Networks: &namespace}, &list)
}

// pingMargin leaves time for the worker's answer to arrive before the deadline.
const pingMargin = 100 * time.Millisecond

// Ping reports whether a answers an echo request before ctx ends.
func (s *Set) Ping(ctx context.Context, a netip.Addr) (answered bool, err error) {
	if !s.confined {
		return probe.Echo(ctx, a)
	}
	within := hostTimeout
	if end, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(end))
	}
	q := supervisor.Question{Ping: &supervisor.Ping{Addr: a, Within: within - pingMargin}}
	return answered, s.askRoot(ctx, q, &answered)
}

// Lacking checks whether this host has, and its policy allows, the programs and files of cfg.
func (s *Set) Lacking(cfg *config.Config) (found config.Diagnostics) {
	errands := judge.ErrandsOf(cfg)
	if !s.confined {
		return judge.Lacking(errands, s.self.Gens.Policy, judge.AnyDirector)
	}
	q, err := judge.Question(errands)
	if err == nil {
		err = s.askRoot(context.Background(), q, &found)
	}
	if err != nil { // only a warning, because the workers enforce the policy anyway
		return config.Diagnostics{{Severity: config.Warning, Code: "not-judged",
			Message: "cannot check whether the configuration's scripts can be run: " + err.Error()}}
	}
	return found
}

// Digests returns judge.Digests for cfg, or nil if no worker can tell.
func (s *Set) Digests(cfg *config.Config) (sums map[string]map[string]string) {
	errands := judge.Errands{Global: cfg.Global, Programs: cfg.Programs(), Digests: true}
	if !s.confined || len(errands.Programs) == 0 {
		return judge.Digests(errands, s.self.Gens.Policy)
	}
	if q, err := judge.Question(errands); err != nil || s.askRoot(context.Background(), q, &sums) != nil {
		return nil // Lacking reports that
	}
	return sums
}

// Try has a worker run the named "primary" scripts of cfg once. It returns the results that it gets in time.
func (s *Set) Try(cfg *config.Config, names []string) (results []node.TrackerStatus) {
	errands := judge.Errands{Global: cfg.Global}
	for _, sc := range cfg.Primaries() {
		if slices.Contains(names, sc.Name) {
			errands.Try = append(errands.Try, sc)
		}
	}
	if len(errands.Try) == 0 {
		return nil
	}
	if q, err := judge.Question(errands); err != nil || s.askRoot(context.Background(), q, &results) != nil {
		return nil // the rollback still guards the push
	}
	return results
}
