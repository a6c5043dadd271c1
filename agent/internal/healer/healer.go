package healer

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/internal/local"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/heal"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// Topic carries the alarms. It has no data.
const Topic = "alarm"

// askTimeout allows for retransmissions on a lossy link, and testTimeout for reading a large firewall.
const askTimeout, testTimeout = 10 * time.Second, 20 * time.Second

// Config connects a Service to the rest of the cluster worker.
type Config struct {
	Self      *local.Self
	Workers   *workers.Set
	Peers     *peers.Set
	Overrides *overrides.Service
}

// Service is this director's part in healing.
type Service struct {
	cfg        Config
	wake       chan struct{}
	events     chan heal.Event
	alarmed    atomic.Bool
	asking     sync.Map // the members with an open request
	writing    atomic.Bool
	conditions atomic.Pointer[[]node.Condition]
}

// New returns a Service that does nothing before Run.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, wake: make(chan struct{}, 1), events: make(chan heal.Event)}
}

// Wake says that this director's status has changed.
func (s *Service) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Alarm takes a message on Topic.
func (s *Service) Alarm() {
	s.alarmed.Store(true)
	s.Wake()
}

// Conditions returns the machine's remarks.
func (s *Service) Conditions() []node.Condition {
	if list := s.conditions.Load(); list != nil {
		return *list
	}
	return nil
}

// Run drives the machine until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var (
		m   heal.Machine
		wg  sync.WaitGroup
		due <-chan time.Time
	)
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case ev := <-s.events:
			m.Step(clock.Instant(), ev)
		case <-s.wake:
		case <-due:
		}
		if s.alarmed.Swap(false) {
			m.Step(clock.Instant(), heal.Alarm{})
		}
		m.Step(clock.Instant(), s.look())
		s.conditions.Store(new(m.Conditions()))
		for _, a := range m.Ready() {
			s.act(ctx, &wg, a)
		}
		due = nil
		if at, wanted := m.Deadline(); wanted {
			due = time.After(at - clock.Instant())
		}
	}
}

func (s *Service) look() heal.Look {
	own := s.cfg.Peers.Fleet.Own()
	l := heal.Look{Own: reportOf(own.Name, &own), Orders: s.cfg.Overrides.VIPs()}
	for _, m := range s.others() {
		l.Members = append(l.Members, m.Name)
	}
	return l
}

func (s *Service) others() []cluster.Member {
	return slices.DeleteFunc(slices.Clone(s.cfg.Self.Members()),
		func(m cluster.Member) bool { return m.Witness || m.Name == s.cfg.Self.Name() })
}

func reportOf(name string, st *api.NodeStatus) heal.Report {
	r := heal.Report{One: overrides.Director(name, st), Time: st.Time, Probes: st.Probes}
	if !slices.ContainsFunc(st.Workers, func(w api.WorkerStatus) bool { return !w.Alive || w.Reported != st.Generation.Saved }) {
		r.Generation = st.Generation.Saved
	}
	return r
}

func (s *Service) act(ctx context.Context, wg *sync.WaitGroup, a heal.Action) {
	log := s.cfg.Self.Log
	switch a := a.(type) {
	case heal.Ask:
		s.cfg.Peers.Fleet.Streams.Compress() // the others ask too
		for _, m := range s.others() {
			if _, open := s.asking.LoadOrStore(m.Name, true); !open {
				wg.Go(func() { s.ask(ctx, m) })
			}
		}
	case heal.Raise:
		if err := s.cfg.Peers.Publish(Topic, nil); err != nil {
			log.Warn("cannot tell the other directors about a failing owner", "error", err)
		}
	case heal.Test:
		wg.Go(func() { s.post(ctx, s.test(ctx, a.List)) })
	case heal.Write:
		if s.writing.CompareAndSwap(false, true) {
			wg.Go(func() {
				if err := s.cfg.Overrides.WriteAutomatic(ctx, a); err != nil {
					log.Warn("cannot store an automatic failover or its end; retrying", "error", err)
				}
				s.writing.Store(false)
				s.cfg.Overrides.StoreAutomatic(ctx)
			})
		}
	case heal.Repair:
		s.cfg.Workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindMisdelivered, Topic: a.Instance, Member: a.To})
	}
}

func (s *Service) ask(ctx context.Context, m cluster.Member) {
	defer s.asking.Delete(m.Name)
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	asked := clock.Instant()
	if st, err := s.cfg.Peers.Fleet.Client(m).Node(limited); err == nil { // otherwise the last answer expires
		s.post(ctx, heal.Heard{Report: reportOf(m.Name, st), AskedAt: asked})
	}
}

func (s *Service) test(ctx context.Context, list []fitness.Test) (t heal.Tested) {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	if err := s.cfg.Workers.Ask(ctx, workers.Checker, supervisor.Question{Tests: list}, &t.Verdicts); err != nil {
		s.cfg.Self.Log.Debug("cannot test this host for another director's fault", "error", err)
		return heal.Tested{}
	}
	s.cfg.Self.Log.Debug("tested this host", "tests", list, "verdicts", t.Verdicts)
	return t
}

func (s *Service) post(ctx context.Context, ev heal.Event) {
	select {
	case s.events <- ev:
	case <-ctx.Done():
	}
}
