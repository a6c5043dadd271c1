package host

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate/cluster/holder"
	"quorate/config"
	"quorate/internal/procs"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/generations"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/internal/nft"
	"quorate/node/host/keepalived"
	"quorate/node/host/lookout"
	"quorate/node/host/notify"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

// VRRPConfig says what RunVRRP drives.
type VRRPConfig struct {
	Node string // this director's name, the config-id
	// Load gives the configuration to start with and, after Reload, to change to, with its
	// generation (0 when standalone). With a configuration and an error the error is reported and
	// the configuration runs: generations.Dir.Active and its *FallbackError.
	Load        func() (*config.Config, int64, error)
	Conn        *supervisor.Conn // to the cluster worker; nil when standalone
	Generations *generations.Dir // where applied generations are; nil when standalone
	// RunDir is where the worker notes which addresses it holds, so that the next one can adopt
	// them after a crash. Empty: nothing is noted.
	RunDir string
	Logger *slog.Logger
	Reload <-chan struct{}
	Dump   <-chan keepalived.Dump // asks for one of keepalived's files in TMPDIR
	Show   bool                   // log what runs once it does (-d)
	// Forced says that the network namespace was given on the command line: net_namespace does not
	// count.
	Forced bool
	// Keep leaves what this worker has put into the kernel there when it ends, for the next one.
	Keep bool
	// OpenIPVS opens the kernel's table for lvs_sync_daemon; nil: kernel.Open.
	OpenIPVS func(*slog.Logger) (ipvs.Backend, error)
	// GCPercent is for debug.SetGCPercent when a configuration has run for a moment; 0: as it is.
	GCPercent int
	// Procs is told when the worker is busy; nil: GOMAXPROCS stays as it is.
	Procs *procs.Governor
}

// RunVRRP is the vrrp worker: it drives a node.Elector on this host until ctx ends, then releases
// what it holds. It returns an error only if it cannot start.
func RunVRRP(ctx context.Context, cfg VRRPConfig) error {
	m := node.NewElector()
	return runVRRP(ctx, cfg, m, views{m.Status, m.Trackers, m.Held, m.Census, m.Details, m.Waited,
		m.Conditions, m.OwnerChanges, m.Testify, m.KeysStep, m.Signed})
}

// views are what the driver asks of the machine; only its own goroutine may.
type views struct {
	instances  func() []node.InstanceStatus
	trackers   func() []node.TrackerStatus
	held       func() []node.Held
	census     func(time.Duration) []node.HeardRouter
	details    func() []node.Detail
	waited     func(time.Duration) bool
	conditions func(time.Duration) []node.Condition
	owners     func() uint64
	testify    func(time.Duration, node.AskWitnesses) node.Testimony
	keysStep   func() int64
	signed     func() map[string]time.Duration
}

// elector is the host side of the vrrp worker.
type elector struct {
	*worker
	idle
	views
	links   *rtnetlink.Links
	install *rtnetlink.Installer
	outlets
	snmp           snmp
	sync           *syncDaemons
	lookout        *lookout.Driver // nil: this process may not
	echoes         lookout.Echoes
	can            node.Can
	fence          fence
	bfd            *bfd.Sessions
	unfollow       context.CancelFunc // ends what follows files and processes; nil: nothing does
	ifaces         map[string]*iface
	memory         *memory
	heldCost       time.Duration // of listing them, the last time
	heldAt         time.Duration
	holding        bool            // the last list had something in it
	followed       map[string]bool // paths of track_file blocks
	runDir         string          // VRRPConfig.RunDir
	settingsLooked time.Time
	wall           wallClock
	adopted        bool        // a worker before this one was killed
	others         proc.Others // as last found
	lookForOthers  chan struct{}
	known          uint64       // owners, as status has it
	gather         atomic.Int64 // nanoseconds, see gatherFor
	arrivals       *arrivals
	buf            []byte
	notListening   []node.NotListening // what the machine is to hear next
	sending        sending
	doubts         []node.AskWitnesses // of this batch of actions
	want           holder.Want         // as last told
	vmacs          []node.VMAC
	vmacBad        map[string]bool
	vmacDone       map[string]bool                     // made, or failed; there is no other news of it before
	paths          *rtnetlink.PathWatch                // nil until there is a route or rule
	vips           atomic.Pointer[map[netip.Addr]bool] // all of the configuration, for the monitors
}

func runVRRP(ctx context.Context, cfg VRRPConfig, m machine, v views) error {
	supervisor.SealInherited()
	NameProcess("clusterd: vrrp")
	log, flush := newAsyncLog(cfg.Logger)
	defer flush()
	e := &elector{views: v, runDir: cfg.RunDir, buf: make([]byte, 64<<10), ifaces: map[string]*iface{},
		followed: map[string]bool{}}
	e.vips.Store(&map[netip.Addr]bool{})
	e.sync = &syncDaemons{log: log, open: openIPVS(cfg.OpenIPVS), post: func(v any) { e.post(v) }}
	e.worker = &worker{
		forced:   cfg.Forced,
		reporter: reporter{log: log, node: cfg.Node, worker: "vrrp", conn: cfg.Conn},
		m:        m, load: loadWithKeys(cfg.Load, cfg.Generations), reload: cfg.Reload, gens: cfg.Generations,
		parse: parseWithKeys(cfg.Generations.Parser(config.Options{ConfigID: cfg.Node, NoServices: true}),
			cfg.Generations),
		inbox: make(chan any, inboxSize),
		role:  e,
		keep:  cfg.Keep,

		gcPercent: cfg.GCPercent,
		procs:     cfg.Procs,
		orders: func() []any {
			ev, err := vipOrdersOf(cfg)
			news := []any{troubled{"administrative overrides for VIPs", err}}
			if err == nil {
				news = append(news, ev)
			}
			keys, err := cfg.Generations.AdvertKeys()
			if news = append(news, troubled{"advert signing keys", err}); err == nil && keys.Number > 0 {
				news = append(news, keys)
			}
			return news
		},
	}
	if cfg.RunDir != "" {
		mem, err := openMemory(cfg.RunDir)
		if err != nil {
			return err
		}
		defer mem.close()
		found, err := mem.recover()
		if err != nil {
			log.Warn("cannot read which VIPs the previous worker held", "error", err)
		}
		if len(found.Held) > 0 {
			log.Info("a previous worker held VIPs", "addresses", len(found.Held), "silent",
				clock.Instant()-found.Alive)
			e.adopted = true
			found.Unfinished = notify.RecoverUnfinished(cfg.RunDir)
		}
		m.Step(clock.Instant(), found)
		if d := supervisor.OnProbation(); d > 0 {
			m.Step(clock.Instant(), node.Probation{For: d})
		}
		e.memory = mem
	}
	if cfg.Conn != nil {
		e.lookout = lookout.New(log)
	}
	e.fence.open(log)
	e.can = node.Can{Fence: true, Ask: cfg.Conn != nil, Watch: e.lookout != nil,
		Seek: cfg.Conn != nil, Lease: cfg.Conn != nil}
	m.Step(clock.Instant(), e.can)
	m.Step(clock.Instant(), e.wall.news())
	if cfg.Generations != nil { // the cluster worker says when that is over
		m.Step(clock.Instant(), node.CatchUp{})
	}
	wanted, err := vipOrdersOf(cfg)
	e.Trouble("administrative overrides for VIPs", err)
	m.Step(clock.Instant(), wanted)
	keys, err := cfg.Generations.AdvertKeys()
	e.Trouble("advert signing keys", err)
	m.Step(clock.Instant(), keys)
	others := neighboursOf(cfg.Generations, log)
	m.Step(clock.Instant(), others)
	for _, f := range e.formerOf(others.List) {
		m.Step(clock.Instant(), f)
	}
	e.others = proc.FindOthers()
	// before a configuration, whose addresses it may hold
	m.Step(clock.Instant(), node.Shared{With: string(e.others)})
	lockMemory(log)
	if cfg.Show {
		e.inbox <- showAll{}
	}
	if cfg.Dump != nil {
		go func() {
			for {
				select {
				case <-ctx.Done():
					return
				case k := <-cfg.Dump:
					select {
					case e.inbox <- k:
					case <-ctx.Done():
					}
				}
			}
		}()
	}
	return e.run(ctx)
}

func (e *elector) refuse(old, next *config.Config) error { return refuseInterfaces(old, next) }

func (e *elector) status() supervisor.Status {
	return supervisor.Status{Instances: e.instances(), Heard: e.census(clock.Instant()),
		Trackers: e.trackers(), ARPs: e.install.Announced(), Spare: e.fence.spare(), Keys: e.keysStep()}
}

func (e *elector) wrong(now time.Duration) []node.Condition { return e.conditions(now) }

// adopt comes before the machine sees a configuration.
func (e *elector) adopt(c *config.Config) {
	e.outdated(c)
	e.schedule(hurried(c, e.lookout != nil && e.gens != nil), e.scripts.Spawn.Tid)
	e.serveSNMP(&e.snmp, &c.Global, c.Global.SNMP.VRRP.V, e.mib, keepalived.MIBGlobal, keepalived.MIBVRRP)
	e.outlets.configure(c, e.gens != nil, c.Global.NotifyFifo, c.Global.VRRPNotifyFifo)
	e.gather.Store(int64(gatherFor(c)))
	e.lateAfter = shortestInterval(c, lateAfter)
	e.urgent = shortestInterval(c, time.Second) < time.Second || len(c.BFDs) > 0
	e.vips.Store(frame.VirtualAddresses(c))
	e.fence.configure(c, e.can.Lease)
	e.install.Pace(neigh.PacesOf(c))
	style, left := nft.TableStyleOf(c.Global), ""
	if e.memory != nil {
		left, e.memory.left = e.memory.left, ""
		e.memory.table.Store(&style.Name)
	}
	e.install.Style(style, left)
	if !slices.ContainsFunc(c.Instances, func(i *config.Instance) bool {
		return !i.Accept.V && i.Priority.V != vrrp.PriorityOwner
	}) {
		e.install.Refuse(nil) // what a killed worker may have left
	}
	if e.vmacs == nil && len(node.VirtualInterfaces(c)) == 0 {
		e.install.VMACs(nil) // the same
	}
	for _, v := range settingsOf(c) {
		e.Trouble(v.Name(), v.Set())
	}
	for _, i := range e.ifaces {
		if i.ears != nil {
			e.Trouble("monitor on "+i.name, i.ears.Refilter())
		}
	}
}

func (e *elector) setUp(bg context.Context, wg *sync.WaitGroup) (err error) {
	var save func([]node.Held) error
	if e.memory != nil {
		save = e.memory.save
	}
	if e.install, err = rtnetlink.NewInstaller(e.post, save); err != nil {
		return err
	}
	if e.links, err = rtnetlink.NewLinks(e.log, func(n rtnetlink.LinkNews) { e.post(n) }); err != nil {
		e.install.Close()
		return err
	}
	if e.arrivals, err = newArrivals(); err != nil {
		e.install.Close()
		return err
	}
	e.links.Since = e.install.Since
	e.outlets = newOutlets(e.log, policyOf(e.gens), e.Trouble, e.post)
	if e.memory != nil {
		e.scripts.NoteIn(bg, notify.UnfinishedPath(e.memory.dir),
			func(err error) { e.post(troubled{"checkpoint of notify scripts", err}) })
	}
	wg.Go(func() { e.links.Run(bg) })
	if e.lookout != nil {
		wg.Go(func() { e.lookout.Run(bg, e.post) })
	}
	e.runSessions(bg, wg)
	seen := e.others
	e.lookForOthers = make(chan struct{}, 1)
	wg.Go(func() { proc.WatchOthersOn(bg, e.lookForOthers, seen, e.post) })
	go e.await()
	return nil
}

func (e *elector) stopped() {
	if e.memory != nil && e.memory.dirty {
		e.install.Remember(e.held())
	}
	left := make(chan []error, 1)
	go func() { left <- e.install.Close() }()
	e.outlets.close()
	e.Trouble("lvs_sync_daemon", e.sync.close())
	for _, err := range <-left {
		e.Trouble(err.Error(), err)
	}
	e.fence.close()
	for _, i := range e.ifaces {
		e.closeSockets(i)
	}
	e.arrivals.Close()
	e.echoes.Close()
}

// act carries out one action.
func (e *elector) act(a node.Action) {
	switch a := a.(type) {
	case node.Listen:
		i := e.iface(a.Interface)
		for _, kind := range i.listen {
			if !slices.Contains(a.Sockets, kind) {
				e.over(socketKey(kind, a.Interface))
			}
		}
		if a.Close {
			e.over("adverts on " + a.Interface)
			e.over("monitor on " + a.Interface)
		}
		i.listen = a.Sockets
		e.open(i)
	case node.WatchOwners:
		e.lookout.Watch(a)
	case node.SyncDaemons:
		e.sync.set(a.Run)
	case node.Watch:
		e.links.Sources(a.Interface, a.Sources)
		e.links.Watch(a.Interface)
	case node.SendAdvert:
		e.send(a)
	case node.Outbid:
		if ears := e.iface(a.Interface).ears; ears != nil {
			_ = ears.Send(a.MAC, a.Packet) // the next one is due soon
		}
	case node.Change:
		e.change(a.Op)
	case node.VMACs:
		e.virtual(a.List)
	case node.Refuse:
		e.install.Refuse(a.Addrs)
	case node.Fence:
		e.fence.setLeases(e, a)
	case node.ArmFence:
		e.fence.arm(a)
	case node.Heartbeat:
		e.fence.heartbeat(e)
	case node.RefreshHeard:
		if ears := e.iface(a.Interface).ears; ears != nil {
			ears.Again()
		}
	case node.SendARP:
		e.announce(a)
	case node.Remember:
		if e.memory != nil {
			e.memory.dirty = true
		}
	case node.RunScript:
		e.scripts.Track(a)
	case node.WatchTrackers:
		e.follow(a)
	case node.Notify:
		e.notify(a)
	case node.AskCaught:
		if e.conn != nil { // a lost one is asked again when the cluster worker has started anew
			_ = e.conn.Send(supervisor.Message{Kind: supervisor.KindCaught, Worker: e.worker.worker,
				ID: a.ID})
		}
	case node.AskWitnesses:
		e.doubts = append(e.doubts, a)
	case node.WantLeases:
		e.want = a.Want
		e.wantLeases()
	case node.AskSegment:
		e.seek(a)
	default:
		e.Trouble(fmt.Sprintf("action %T", a), fmt.Errorf("the vrrp worker does not support %T", a))
	}
}

// news handles the host's own news.
func (e *elector) news(v any) {
	switch v := v.(type) {
	case rtnetlink.VMACResult:
		e.madeVMAC(v)
	case rtnetlink.LinkNews:
		e.linked(v)
	case fenceApplied:
		e.fence.done(e, v)
	case rtnetlink.PathsChanged:
		e.pathsChanged()
	case syncDaemonsRan:
		e.Trouble("lvs_sync_daemon", e.sync.ran(v))
	case proc.Others:
		e.others = v
		e.step(node.Shared{With: string(v)})
		for _, name := range slices.Sorted(maps.Keys(e.ifaces)) {
			e.listenBeside(e.ifaces[name])
		}
		e.dirty = true
	case rtnetlink.ChangeResult:
		e.changed(v)
	case settingRepaired:
		e.Report(v.entry())
	case rtnetlink.FirewallResult:
		e.Trouble("firewall", v.Err)
		if v.Gone {
			e.Report(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "firewall",
				Detail: "the firewall table " +
					v.Table + " was removed by another program and has been restored"})
		}
	case rtnetlink.AnnounceResult:
		if v.Err == nil || e.iface(v.Dev).news.Link.Up { // of a link that is down others tell
			e.Trouble("announcements on "+v.Dev, v.Err)
		}
	case arrived:
		e.hear(v.fds)
	case supervisor.Question:
		e.testify(v)
	case showAll:
		text, _ := keepalived.Data.Render(e.details(), nil)
		for line := range strings.Lines(string(text)) {
			e.log.Info(strings.TrimRight(line, "\n"))
		}
	case keepalived.Dump:
		e.dump(v)
	case rtnetlink.MemoryResult:
		e.Trouble("checkpoint of held VIPs", v.Err)
	default:
		e.notified(v)
	}
}

// after comes when all is done that the machine wanted.
func (e *elector) after() {
	if n := e.owners(); n != e.known {
		e.known, e.dirty = n, true
	}
	if len(e.doubts) > 0 {
		e.askWitnesses()
	}
	e.fence.sync(e)
	if f := &e.fence; f.lacks != f.said {
		f.said = f.lacks
		e.step(node.Unfenced{Yes: f.lacks})
	}
	if e.memory != nil {
		e.remember()
	}
	for len(e.notListening) > 0 {
		ev := e.notListening[0]
		e.notListening = e.notListening[1:]
		e.step(ev)
	}
	for _, ev := range e.sending.news() {
		e.step(ev)
	}
}
