package host

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/scriptpolicy"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/generations"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/keepalived"
	"quorate/node/host/notify"
	"quorate/node/host/numbers"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
)

// CheckerConfig says what RunChecker drives; fields as in VRRPConfig.
type CheckerConfig struct {
	Node        string
	Load        func() (*config.Config, int64, error)
	Conn        *supervisor.Conn
	Generations *generations.Dir
	Logger      *slog.Logger
	Reload      <-chan struct{}
	Forced      bool
	Keep        bool // leave the services in the kernel at the end, for the next worker

	// RunDir is where the worker notes which services it has put into the kernel, so that the next
	// one removes those that left the configuration in between; empty: it notes nothing.
	RunDir string

	GCPercent int

	// BFD: no vrrp worker runs, and so this one has the BFD sessions.
	BFD bool

	// Alone: there is no cluster, and so this worker answers clusterctl itself.
	Alone bool

	// OpenIPVS opens the kernel's table; nil: kernel.Open.
	OpenIPVS func(*slog.Logger) (ipvs.Backend, error)
	// IPVSNamespace is the network namespace of that table; empty: this one.
	IPVSNamespace string
}

const (
	probeLimit = 20000           // probes at the same time, if this process may have that many files; more wait their turn
	ipvsStop   = 3 * time.Second // for removing the services at the end
)

// probePlaces keeps checks from failing for want of a file descriptor: that would look like dead
// servers. Plain connections take one each and have half of what there is, other probes take up to
// three.
func probePlaces() (plain, others int) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		l.Cur = 1024
	}
	half := int(min(max(l.Cur, 512)-256, 2*probeLimit)) / 2
	return half, (half + 2) / 3
}

// services is the host side of the checker worker.
type services struct {
	*worker
	idle
	outlets
	cfg      CheckerConfig
	machine  *node.Services
	table    *tableQueue
	tuning   *tuning          // of the table's goroutine
	unfollow func()           // ends what follows files; nil: nothing does
	unwatch  func()           // the same of addresses
	unplug   func()           // the same of interfaces
	followed map[string]bool  // paths of track_file blocks
	floating []netip.Addr     // of all vrrp_instances
	here     floating         // those of them on this host, and of the next ones
	homeless []netip.Addr     // of services that no vrrp_instance moves
	lacking  []node.Condition // about those of them that this host does not have
	open     atomic.Int32     // questions of the cluster worker
	conns    sync.Mutex       // held by who reads the kernel's connections
	looking  atomic.Bool      // for somebody who asks how this host is
	packing  atomic.Bool      // evidence; clusterctl debug asks for both at once
	reached  numbers.Board
	unlook   func()          // ends what follows them; nil: nothing does
	probes   chan struct{}   // a place in it is the right to probe
	plainly  int             // how many connections plain may have
	plain    *probe.Batch    // carries out most of them
	next     []probe.Attempt // for it
	twins    twins
	snmp     snmp
	flows    *sharedFlows  // nil: there is no cluster
	bfd      *bfd.Sessions // nil: the vrrp worker runs them
	unjoin   func()        // ends what follows them then; nil: nothing does

	memory    node.RememberServices
	unwritten bool // memory is newer than the file
}

// RunChecker is the checker worker: it drives a node.Services on this host until ctx ends, then
// removes its services. It returns an error only if it cannot start.
func RunChecker(ctx context.Context, cfg CheckerConfig) error {
	m := node.NewServices()
	supervisor.SealInherited()
	NameProcess("clusterd: checker")
	log, flush := newAsyncLog(cfg.Logger)
	defer flush()
	plain, others := probePlaces()
	s := &services{cfg: cfg, machine: m, plainly: plain, followed: map[string]bool{},
		probes: make(chan struct{}, others), twins: newTwins(), reached: reachBoard(cfg.RunDir)}
	s.worker = &worker{
		reporter: reporter{log: log, node: cfg.Node, worker: "checker", conn: cfg.Conn},
		m:        m, load: cfg.Load, reload: cfg.Reload, gens: cfg.Generations,
		parse: cfg.Generations.Parser(config.Options{ConfigID: cfg.Node}),
		inbox: make(chan any, inboxSize), role: s, forced: cfg.Forced, keep: cfg.Keep,
		gcPercent: cfg.GCPercent,
		orders:    func() []any { return []any{ordered{}} },
	}
	if cfg.RunDir != "" {
		left, err := recoverServices(cfg.RunDir)
		if err != nil {
			log.Warn("cannot read what the previous worker programmed into the kernel", "error", err)
		}
		m.Step(clock.Instant(), left)
	}
	m.Step(clock.Instant(), s.serverOrders())
	return s.run(ctx)
}

func (s *services) setUp(bg context.Context, wg *sync.WaitGroup) (err error) {
	s.outlets = newOutlets(s.log, policyOf(s.gens), s.Trouble, s.post)
	s.tuning = newTuning(s.log, s.cfg.RunDir, s.cfg.IPVSNamespace)
	s.table = newTableQueue(s.log, openIPVS(s.cfg.OpenIPVS), func(ev node.Event) { s.post(ev) })
	s.table.trouble = s.changes()
	if s.conn != nil {
		s.flows = newSharedFlows(s)
	}
	if s.plain, err = probe.NewBatch(s.plainly, func(list []probe.Answer) { s.post(list) }); err != nil {
		return fmt.Errorf("health checks: %w", err)
	}
	trouble := s.changes()
	wg.Go(func() {
		s.reached.Run(bg, func(err error) { trouble("service state for track_service", err) })
	})
	if p := policyOf(s.gens); p != nil {
		wg.Go(func() { s.watchPolicy(bg, p, clock.Every) })
	}
	if s.cfg.BFD {
		s.bfd = bfd.New(func(b node.BFDSession) { s.post(b) }, nil, s.changes())
		wg.Go(func() { s.bfd.Run(bg) })
	}
	if s.cfg.Alone {
		wg.Go(func() { s.serve(bg, s.cfg.Node) })
	}
	return nil
}

func (s *services) adopt(c *config.Config) {
	s.outdated(c)
	s.schedule(c.Global.CheckerSched, s.scripts.Spawn.Tid)
	global := c.Global.NotifyFifo
	global.Script = nil // the vrrp worker starts it
	s.serveSNMP(&s.snmp, &c.Global, c.Global.SNMP.Checker.V, s.mib, keepalived.MIBCheck)
	s.outlets.configure(c, s.gens != nil, global, c.Global.LVSNotifyFifo)
	s.watchFloating(c)
}

func (s *services) news(v any) {
	switch v := v.(type) {
	case []probe.Answer:
		now := clock.Instant()
		for _, a := range v {
			s.m.Step(now, node.ProbeResult{ID: node.ProbeID(a.ID), Took: a.Took, Result: a.Result})
			for _, id := range s.twins.of(node.ProbeID(a.ID)) {
				s.m.Step(now, node.ProbeResult{ID: id, Took: a.Took, Result: a.Result})
			}
		}
		s.carryOut()
	case ordered:
		s.step(s.serverOrders())
	case floating:
		s.here, s.dirty = v, true
		s.findLacking()
		s.moved()
	case syncDaemonsRan:
		s.flows.ran(v)
	case pipeBroke:
		s.flows.broke(v)
	case supervisor.Flows:
		if s.flows.pipe != nil {
			s.flows.pipe.take(v)
		}
	case node.Programmed:
		s.flows.programmed(v)
	case supervisor.Question:
		if !v.ForChecker() || s.open.Load() >= maxOpen {
			return // nobody asks that much who is in order
		}
		s.open.Add(1)
		s.answer(inquiry{v, func(a any, err error) { s.say(v.ID, a, err); s.open.Add(-1) }})
	case inquiry:
		s.answer(v)
	default:
		s.notified(v)
	}
}

func (s *services) after() {
	if len(s.next) > 0 {
		s.plain.Start(s.next)
		s.next = nil
	}
	clear(s.twins.asking)
}

func (s *services) status() (st supervisor.Status) {
	st.Services, st.Counts = s.machine.Status(s.here.has)
	return st
}

func (s *services) wrong(now time.Duration) []node.Condition {
	return append(s.machine.Conditions(now), s.lacking...)
}

func (s *services) every() {
	if s.flows != nil {
		s.flows.settle()
	}
	s.remember()
	s.findLacking()
}

func (s *services) greeted() {
	if s.flows != nil {
		s.flows.again()
	}
}

func (s *services) ending() { s.step(node.Shared{With: string(proc.FindBalancers())}) }

func (s *services) stopped() {
	s.plain.Close()
	s.outlets.close()
	if s.flows != nil {
		s.Trouble("connection sync", s.flows.close())
	}
	if !s.table.Close(ipvsStop) {
		s.log.Error("IPVS is not responding, so services may remain in the kernel", "waited", ipvsStop)
	}
}

// serverOrders reads what operators say of real servers. The file is small, and changes when one of
// them does.
func (s *services) serverOrders() node.ServerOrders {
	list, err := s.gens.Orders()
	s.Trouble("administrative overrides for real servers", err)
	return node.ServerOrders{List: list}
}

func (s *services) act(a node.Action) {
	switch a := a.(type) {
	case node.RunProbe:
		if s.twins.joins(a) {
			return
		}
		if isPlain(a.Check) {
			s.next = append(s.next, probe.Attempt{ID: string(a.ID), Check: a.Check})
			return
		}
		go s.probe(a)
	case node.ReadTable:
		s.table.Put(nil)
	case node.CountTable:
		s.table.put(tableJob{ask: func(b ipvs.Backend) (node.Event, error) {
			n, there, err := b.Count(a.One)
			return node.TableCounted{IPv4: n, There: there}, err
		}})
	case node.TuneIPVS:
		s.table.put(tableJob{ask: func(b ipvs.Backend) (node.Event, error) {
			s.table.trouble("IPVS settings", s.tuning.apply(b, a))
			return nil, nil
		}})
	case node.ApplyOps:
		s.table.Put(a.Ops)
	case node.OrderDestinations:
		s.table.put(tableJob{ask: func(b ipvs.Backend) (node.Event, error) {
			return s.table.reorder(b, a.Table, s.tuning)
		}})
	case node.ShareFlows:
		s.flows.share(a)
	case node.Programmed: // when the table has what came before it
		s.table.put(tableJob{look: func(ipvs.Backend) { s.post(a) }})
	case node.RememberServices:
		// Of many services failures alone are noted once a second: the file has all of them.
		same := len(a.Keys) > 0 && len(a.Keys) == len(s.memory.Keys) && &a.Keys[0] == &s.memory.Keys[0]
		s.memory, s.unwritten = a, true
		if !same || len(a.Keys)+len(a.Down) < 1000 {
			s.remember()
		}
	case node.Notify:
		s.notify(a)
		s.snmp.trap(&s.current.Global, keepalived.CheckTrap(&s.current.Global, a))
	case node.Publish:
		if s.conn != nil { // what its queue has no room for is published again
			_ = s.conn.Send(supervisor.Message{Kind: supervisor.KindState, Worker: s.worker.worker,
				Topic: a.Topic, Data: a.Data})
		}
	case node.TellReached:
		s.tellReached(a.Services)
	case node.WatchTrackers:
		s.follow(a)
	case node.WatchAddresses:
		s.watch(&s.unwatch, len(a.Addrs), func(ctx context.Context) {
			rtnetlink.FollowAddresses(ctx, a.Addrs, func(p node.Present) { s.post(p) }, s.changes())
		})
	case node.WatchUplinks:
		s.watch(&s.unplug, len(a.To), func(ctx context.Context) {
			rtnetlink.FollowUplinks(ctx, a.To, func(u node.Uplinks) { s.post(u) }, s.changes())
		})
	default:
		s.Trouble(fmt.Sprintf("action %T", a), fmt.Errorf("the checker worker does not support %T", a))
	}
}

// remember notes what the next worker must know. Without it that one leaves in the kernel what left
// the configuration in between, and gives clients to dead servers until their first check.
func (s *services) remember() {
	if a := s.memory; s.unwritten && s.cfg.RunDir != "" {
		s.table.Note(func() error {
			return supervisor.ReplaceJSON(servicesPath(s.cfg.RunDir), servicesFile{Boot: supervisor.BootID(),
				Services: a.Keys, Down: a.Down})
		})
	}
	s.unwritten = false
}

// watch runs what follows n things of this host, in place of the one before.
func (s *services) watch(end *func(), n int, follow func(context.Context)) {
	if *end != nil {
		(*end)()
	}
	ctx, cancel := context.WithCancel(s.bg)
	*end = cancel
	if n > 0 {
		go follow(ctx)
	}
}

// follow tells of the numbers in files that a FILE_CHECK looks at, and of BFD sessions. A file that
// this process has not followed before is made as its init_file says.
func (s *services) follow(a node.WatchTrackers) {
	files := a.Files
	var fresh []*config.TrackFile
	for _, t := range files {
		if !s.followed[t.File.V] {
			fresh = append(fresh, t)
		}
		s.followed[t.File.V] = true
	}
	s.watch(&s.unfollow, len(files), func(ctx context.Context) {
		numbers.Follow(ctx, files, fresh, policyOf(s.gens), func(n node.FileNumber) { s.post(n) }, s.changes())
	})
	if s.bfd != nil {
		s.bfd.Configure(a.BFDs)
		return
	}
	s.watch(&s.unjoin, len(a.BFDs), func(ctx context.Context) { s.followSessions(ctx, a.BFDs) })
}

// probe makes one attempt; its time-out begins when it does.
func (s *services) probe(a node.RunProbe) {
	select {
	case s.probes <- struct{}{}:
	case <-s.bg.Done():
		return
	}
	began := time.Now()
	r := attempt(s.bg, s.scripts, policyOf(s.gens), a.Check)
	<-s.probes
	s.post([]probe.Answer{{ID: string(a.ID), Took: time.Since(began), Result: r}})
}

// Prober makes single attempts of checks as the checker worker does, with the script users of a
// configuration, as far as the policy allows. End it with close.
func Prober(g config.Global, p *scriptpolicy.Policy) (run func(context.Context,
	*config.Check) checker.Result, end func()) {
	s := notify.NewScripts(slog.New(slog.DiscardHandler), func(node.ScriptResult) {})
	s.SetIdentity(spawn.IdentityOf(g))
	s.Spawn.Policy = p
	return func(ctx context.Context, c *config.Check) checker.Result {
		return attempt(ctx, s, p, c)
	}, s.Close
}

// isPlain says whether a check can go with many others, which ask no policy.
func isPlain(c *config.Check) bool { return probe.Fits(c) && !scriptpolicy.IsMetadata(c.ConnectIP.V) }

// attempt runs a check. One whose files or address the policy does not let it read or ask is left
// out, and changes nothing.
func attempt(ctx context.Context, s *notify.Scripts, p *scriptpolicy.Policy, c *config.Check) checker.Result {
	err := p.Checks(c.ConnectIP.V)
	if c.HTTP != nil && c.HTTP.TLS != nil {
		for _, f := range c.HTTP.TLS.Read() {
			err = cmp.Or(err, p.Reads(f.V))
		}
		if ca := c.HTTP.TLS.CA.V; ca != "" && p.Reads(ca) != nil {
			c = c.WithoutCA() // it only completes the client's chain, so the check can run without it
		}
	}
	if err != nil {
		return checker.Result{OK: true, Skipped: true, Silent: true, Detail: scriptpolicy.WithRemedy(err).Error()}
	}
	return probe.Run(ctx, probe.Host{Run: s.Run}, c)
}
