package real

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/config"
	"quorate/internal/harness/lab"
	"quorate/sim"
	"quorate/sim/netns"
	"quorate/sim/scenario"
	"quorate/sim/uml"
	"quorate/sim/wire"
)

// Player plays scenarios in labs of its own, one after the other. It must run inside netns.Enter,
// or as root.
type Player struct {
	Dir    string // for files and logs; emptied by nobody
	BinDir string // has clusterd and clusterctl; empty: use those installed with this program
	// Programs are what directors run instead, by name: sim.Keepalived (in PATH or /usr/sbin) or
	// sim.FRR (/usr/lib/frr).
	Programs map[string]string
	// Backend is what results are named after: netns when empty.
	Backend string
	// Agent is a program and its arguments that calls ServeAgent. With it every director has a
	// User Mode Linux guest of its own, in which that program is started; without, its host is a
	// namespace of this kernel.
	Agent  []string
	Guests *uml.Pool // that lends them; nil: they end with the scenario
	Record io.Writer // gets a capture, if not nil
	// Slack is added to every bound, on top of a fifth of it: 50 ms when zero. A machine that
	// does other things needs more.
	Slack time.Duration
}

// Outcome is what a scenario came to.
type Outcome struct {
	Failed   error // a claim that did not hold: a *scenario.FailedError
	Skipped  string
	Err      error // the scenario could not be carried out, and it is not the scenario's fault
	Seed     uint64
	Elapsed  time.Duration
	Outages  map[string]time.Duration
	Timeline sim.Timeline
}

// slack widens a bound as real time needs it.
func (s *session) slack(d time.Duration) time.Duration {
	return d + d/5 + max(s.p.Slack, 50*time.Millisecond)
}

// Play plays one scenario.
func (p *Player) Play(ctx context.Context, f *scenario.File) Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &session{p: p, ctx: ctx, cancel: cancel, pool: cmp.Or(p.Guests, new(uml.Pool))}
	defer s.close()
	var o Outcome
	err := s.refuse(f, len(p.Agent) > 0)
	for _, d := range f.Directives {
		if err != nil {
			break
		}
		if err = ctx.Err(); err == nil {
			err = f.Wrong(d, s.exec(d))
		}
	}
	var failed *scenario.FailedError
	var cannot *scenario.CannotError
	gone := error(nil)
	if ctx.Err() == nil {
		gone = s.gone()
	}
	switch {
	case errors.Is(err, uml.ErrUnavailable):
		o.Skipped = err.Error()
	case gone != nil:
		o.Failed = gone
	case errors.As(err, &failed) && s.slow+s.apart != "":
		o.Skipped = fmt.Sprintf("%s (%v)", cmp.Or(s.slow, s.apart), err)
	case errors.As(err, &failed):
		o.Failed = err
	case errors.As(err, &cannot):
		o.Skipped = cannot.Error()
	default:
		o.Err = err
		if err == nil && s.missed > 0 {
			o.Skipped = fmt.Sprintf("this kernel has no IPVS, so %d of the expectations could not be "+
				"checked; all others passed", s.missed)
		}
	}
	o.Seed = s.seed
	if s.fabric != nil {
		o.Elapsed = s.fabric.now()
		o.Outages = s.outages()
		o.Timeline = s.timeline(f)
	}
	return o
}

// gone says that a guest has died, whatever was wanted of it.
func (s *session) gone() error {
	for _, h := range s.hosts {
		if h.guest == nil {
			continue
		}
		select {
		case <-h.guest.ended:
			return h.guest.why
		default:
		}
	}
	return nil
}

// session is one scenario being played.
type session struct {
	programs lab.Programs // of the members
	p        *Player
	lang     scenario.Language
	ctx      context.Context
	cancel   func()
	lab      *netns.Lab
	fabric   *fabric
	hosts    []*host
	pool     *uml.Pool
	guests   []*guest // lent by it
	seed     uint64
	stp      time.Duration
	// querier counts the verbs igmp, so that a querier knows when it is told to stop.
	querier int
	vips    []netip.Addr
	faults  []sim.Fault
	claims  []sim.Verdict
	// mark is the last fault, where within= counts from; later where that is not the scenario's
	// time.
	mark  time.Duration
	begun time.Duration // when it was carried out, where events count from
	// where the next run begins: with the fault before it, however long that took; -1: now
	from    time.Duration
	watch   watcher
	ipvs    bool          // the kernel has it; judged in worlds with real servers
	sampled time.Duration // when tables were last looked at
	serving sync.Mutex    // of programs of real servers
	slow    string        // why this machine cannot judge what happened
	apart   string        // or what follows the last fault
	missed  int           // claims that this kernel cannot judge
	build   *wire.Builder

	// Of a scenario that pushes, see cluster.go.
	cluster     bool
	small       bool // disks are of a size that can be filled
	members     []*host
	generations map[string]generation // by id of the push
	pushes      int
	pushing     sync.WaitGroup
	onTheirWay  int // pushes
	acked       []acked
	committed   commit
	tokens      int // that were made by put
	news        []sim.Moment
}

// host is a machine and what the scenario did to it.
type host struct {
	machine
	ns       *netns.Host // nil if the machine is a guest
	guest    *guest      // nil if it is none
	s        *session
	name     string
	index    int    // port number
	program  string // what the director runs instead of clusterd, empty for that
	director bool
	server   bool             // a real server
	member   bool             // of the cluster
	torn     bool             // its last write, when its power fails
	ports    map[int]*program // of it
	gateway  netip.Addr       // of a real server behind NAT
	tables   []weights        // of a director, as they changed
	cards    []*card
	on       bool // power
	ran      bool
	filtered scenario.Filter // the state of its packet filter
	unfenced bool            // the scenario says that it has no nftables
	paused   bool
	daemon   Process
	log      *hostLog      // of its programs
	gone     chan struct{} // closed when the daemon has ended
	conf     *config.Config
	scripts  map[string]string // file with the exit code, by vrrp_script
	results  map[string]int    // calls of setResult, by file
	flapping sync.Mutex        // guards results and the writes to those files
	files    map[string]string // file with the number, by track_file
	macvlans []string          // that were made for FRR
	loads    []*load
	life     []sim.Span
	killed   time.Time // and not started since
	logged   int64     // length of the log when the daemon was started, -1 once it is ready
}

// card is a network card: the host's end of one segment.
type card struct {
	name string
	lan  int // number of the segment
	base netip.Prefix
	six  netip.Prefix   // not valid in a world without IPv6
	own  []netip.Prefix // all that it has by itself
	mac  wire.MAC
	link int  // index of the device
	up   bool // cable
	// forwards is when the port stops being blocked by spanning tree; open makes it so.
	forwards time.Time
	open     *time.Timer
}

// card is a host with the interface of that name, the first without one.
func (s *session) card(host, name string) (*host, *card, error) {
	h, err := s.host(host)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range h.cards {
		if c.name == name || name == "" {
			return h, c, nil
		}
	}
	return nil, nil, fmt.Errorf("%s has no interface %q", h.name, name)
}

func (s *session) host(name string) (*host, error) {
	i := slices.IndexFunc(s.hosts, func(h *host) bool { return h.name == name })
	if i < 0 {
		return nil, fmt.Errorf("no host %q", name)
	}
	return s.hosts[i], nil
}

func (s *session) exec(d scenario.Directive) error {
	var held func(netip.Addr) []string
	if s.fabric != nil {
		held = func(vip netip.Addr) []string {
			s.watch.Lock()
			defer s.watch.Unlock()
			return s.watch.holders(s, vip)
		}
	}
	step, err := s.lang.ReadNow(d.Text, d.Input, held)
	if err != nil {
		return err
	}
	if step.Verb != "run" {
		s.from = -1
	}
	if step.Fault && s.fabric != nil {
		s.fabric.takeLag()
		s.watch.Lock()
		s.mark = s.fabric.now()
		s.from, s.begun, s.apart = s.mark, s.mark, ""
		s.watch.reset()
		s.watch.Unlock()
		s.faults = append(s.faults, sim.Fault{At: s.mark, Text: step.Text})
	}
	if !step.Claim() {
		if _, err = step.Do(s); err == nil {
			s.started()
		}
		return err
	}
	if err = s.claim(step); errors.Is(err, scenario.ErrExpect) {
		err = withLag(err, s.fabric.takeLag())
	}
	v := sim.Verdict{At: s.fabric.now(), Text: step.Text, OK: err == nil, Said: "ok"}
	if err != nil {
		v.Said = err.Error()
	}
	s.claims = append(s.claims, v)
	return err
}

func (s *session) close() {
	s.cancel()
	s.pushing.Wait()
	for _, h := range s.hosts {
		s.serving.Lock()
		for _, p := range h.ports {
			if p.end != nil {
				p.end()
			}
			p.end = nil
			p.gen++
		}
		s.serving.Unlock()
	}
	var ending sync.WaitGroup
	for _, g := range s.guests {
		ending.Go(g.end)
	}
	ending.Wait()
	for _, h := range s.hosts {
		if h.log != nil {
			_ = h.log.file.Close()
		}
	}
	if s.lab != nil {
		_ = s.lab.Close() // kills what still runs; nothing is left that could fail afterwards
	}
	if s.fabric != nil {
		s.fabric.close()
		if s.fabric.pcap != nil {
			_ = s.fabric.pcap.Flush()
		}
	}
	for _, g := range s.guests {
		g.giveBack()
	}
	if s.p.Guests == nil {
		s.pool.Close()
	}
}

// World opens the lab: the same names, addresses and numbers as in virtual time.
func (s *session) World(c scenario.World) error {
	if s.fabric != nil {
		return errors.New("a scenario can have only one \"world\" line")
	}
	opt, err := sim.OptionsOf(c, s.p.Programs)
	if err != nil {
		return err
	}
	w, err := sim.New(opt)
	if err != nil {
		return err
	}
	s.seed = w.Seed()
	s.build = wire.NewBuilder()
	if s.lab, err = netns.New(netns.Options{IPv6: w.Hosts()[0].Cards[0].IPv6.IsValid()}); err != nil {
		return err
	}
	infos := w.Hosts()
	var lans []*wire.LAN
	for i := range infos[0].Cards {
		lans = append(lans, wire.NewLAN(fmt.Sprintf("lan%d", i), s.seed, w.Delay()))
	}
	s.fabric = newFabric(lans)
	guests, err := s.lendGuests(infos)
	if err != nil {
		return err
	}
	for i, info := range infos {
		h := &host{
			s: s, guest: guests[info.Name], name: info.Name, program: w.Program(info.Name), index: i,
			director: info.Director, server: info.Server, on: true, logged: -1,
			unfenced: slices.Contains(c.Unfenced, info.Name), results: map[string]int{},
			ports: map[int]*program{}, scripts: map[string]string{}, files: map[string]string{},
		}
		s.hosts = append(s.hosts, h)
		var links []int
		if h.guest != nil {
			h.machine = h.guest
			links, err = h.guest.setUp(s.p.Dir, info.Cards)
		} else {
			h.ns, err = s.lab.AddHost(info.Name, info.Cards[0].Addr.String())
			h.machine = newOwn(h.ns, s.p.Dir)
		}
		if err != nil {
			return err
		}
		for lan, c := range info.Cards {
			var p *port
			if h.guest != nil {
				p = s.fabric.plugGuest(h.guest, lan, c, links[lan])
			} else if p, err = s.fabric.plug(h.ns, lan, c); err != nil {
				return err
			}
			h.cards = append(h.cards, &card{
				name: c.Name, lan: lan, base: c.Addr, six: c.IPv6,
				own: append([]netip.Prefix{c.Addr, c.IPv6}, c.More...), mac: p.mac, link: p.link, up: true,
			})
		}
	}
	for _, h := range s.hosts {
		if !h.server {
			continue
		}
		_, err := s.hosts[0].IPVS() // a director's
		s.ipvs = err == nil
		if err := errors.Join(h.Sysctl("net.ipv4.conf.all.arp_ignore", "1"),
			h.Sysctl("net.ipv4.conf.all.arp_announce", "2")); err != nil {
			return err
		}
	}
	if s.p.Record != nil {
		if s.fabric.pcap, err = wire.NewPcap(s.p.Record, w.Cards()); err != nil {
			return err
		}
	}
	if err := s.watch.begin(s); err != nil {
		return err
	}
	s.fabric.sight, s.fabric.mine = s.saw, s.answered
	s.fabric.run()
	s.fabric.wg.Go(s.probe)
	if !s.cluster {
		return nil
	}
	return s.form()
}

// lendGuests takes a guest for every director, all at once; none if namespaces will do.
func (s *session) lendGuests(infos []sim.HostInfo) (guests map[string]*guest, err error) {
	guests = map[string]*guest{}
	if len(s.p.Agent) == 0 {
		return guests, nil
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, info := range infos {
		if !info.Director {
			continue
		}
		wg.Go(func() {
			g, err2 := lendGuest(s.ctx, s.pool, info.Name, len(info.Cards), s.p.Agent)
			mu.Lock()
			defer mu.Unlock()
			if err = errors.Join(err, err2); err2 == nil {
				guests[info.Name], s.guests = g, append(s.guests, g)
			}
		})
	}
	wg.Wait()
	return guests, err
}

// parseConf reads the configuration as a director does.
func parseConf(name, text string) (*config.Config, error) {
	c, diags := config.Parse(sim.ConfName, config.Files{sim.ConfName: text}, config.Options{ConfigID: name})
	if diags.HasErrors() {
		var b bytes.Buffer
		_ = diags.Format(&b, nil)
		return nil, errors.New(strings.TrimSpace(b.String()))
	}
	return c, nil
}
