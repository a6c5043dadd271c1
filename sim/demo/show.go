package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/sim/netns"
)

// Names and addresses of examples/lvs-dr.conf and examples/vip-only.conf.
const (
	exampleLVS = "lvs-dr.conf"
	exampleVIP = "vip-only.conf"
	network    = "192.168.2.0/24"
	clientName = "client"
)

// captureFile is the name of the packet capture in Options.Keep.
const captureFile = "lan.pcapng"

var (
	vip       = netip.MustParseAddr("192.168.2.240")
	directors = []hostSpec{{"d1", "192.168.2.210/24"}, {"d2", "192.168.2.211/24"}, {"d3", "192.168.2.212/24"}}
	servers   = []hostSpec{{"rs1", "192.168.2.221/24"}, {"rs2", "192.168.2.222/24"}}
	// Users behind one cable; IPVS sees eight of them.
	users = []string{"192.168.2.10/24", "192.168.2.11/24", "192.168.2.12/24", "192.168.2.13/24",
		"192.168.2.14/24", "192.168.2.15/24", "192.168.2.16/24", "192.168.2.17/24"}
)

type hostSpec struct{ name, cidr string }

// How long things may take and are watched. VRRP with advert_int 1 elects in 3.6 s; a guest or a
// loaded machine is slower.
const (
	electLimit  = 30 * time.Second
	serveLimit  = 30 * time.Second
	shareLimit  = 30 * time.Second
	steadyOwner = 1500 * time.Millisecond // more than one advert
	watchBefore = 3 * time.Second
	watchAfter  = 7 * time.Second // beyond the second block of gratuitous ARPs, 5 s after the takeover
	settled     = 3 * time.Second // without a lost request: served again
	ownerPoll   = 20 * time.Millisecond
)

// The client's traffic.
const (
	rate           = 20 // requests per second
	interval       = time.Second / rate
	requestTimeout = time.Second
	holds          = 16 // connections that stay open
	holdEvery      = 2 * time.Second
)

// session is a show in progress.
type session struct {
	Options
	level     Level
	began     time.Time
	lab       *netns.Lab
	directors []string
	client    lab.Client
	load      *lab.Load
	held      lab.Conns
	token     string // for joining the cluster

	mu     sync.Mutex // guards Out and moves
	moves  []move
	broken map[string]bool // directors hit by the fault
}

// move is a change of what one director's kernel has.
type move struct {
	at   time.Duration
	host string
	has  bool
}

// show runs the whole job at a level and takes everything down again.
func show(ctx context.Context, o Options, level Level, why string) (err error) {
	s := &session{Options: o, level: level, began: time.Now(), broken: map[string]bool{}}
	s.say("demo", "starting an isolated cluster on this machine; your network is not affected")
	s.say("level", "%s (%s)", level, why)
	if s.lab, err = netns.New(netns.Options{}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.lab.Close()) }()
	if err := s.build(); err != nil {
		return err
	}
	pcap := filepath.Join(s.Keep, captureFile)
	stop, err := s.lab.CaptureFile(pcap)
	if err != nil {
		return err
	}
	defer func() { _ = stop() }() // again, for the paths that end early
	if err := s.serve(); err != nil {
		return err
	}
	if hosts := names(s.lab.Hosts()[:len(s.lab.Hosts())-1]); s.Fault == Route {
		s.say("lab", "%s on %s, and %s behind the router %s", hosts, network, clientName, gatewayName)
	} else {
		s.say("lab", "%s and %s on %s", hosts, clientName, network)
	}
	rep, err := s.play(ctx)
	if level == UML && !outcomeLockIn(s.Keep).takeForGuest() {
		<-ctx.Done() // the host is already stopping this guest
	}
	err = errors.Join(err, stop())
	if err != nil {
		return s.failure(ctx, err)
	}
	rep.level, rep.why, rep.pcap, rep.logs = level, why, pcap, s.Keep
	s.mu.Lock()
	defer s.mu.Unlock()
	return rep.write(s.Out)
}

// failure explains why the demo ended without a report.
func (s *session) failure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("the demo was interrupted, and its lab was removed: %w", ctx.Err())
	}
	return fmt.Errorf("%w\n  logs and capture: %s", err, s.Keep)
}

// play is the sequence of events.
func (s *session) play(ctx context.Context) (*report, error) {
	if err := s.form(ctx); err != nil {
		return nil, err
	}
	file, err := s.example()
	if err != nil {
		return nil, err
	}
	if err := s.push(ctx, file); err != nil {
		return nil, err
	}
	watching, stopWatching := context.WithCancel(ctx)
	var watched sync.WaitGroup
	watched.Go(func() { s.watch(watching) })
	defer watched.Wait()
	defer stopWatching()

	old, next, err := s.waitBest(ctx)
	if err != nil {
		return nil, err
	}
	s.say("vip", "%s is on %s", vip, old)
	var planned *maintenance
	if s.showsMaintenance() {
		if planned, err = s.maintain(ctx, old, next); err != nil {
			return nil, err
		}
	}

	loading, stopLoading := context.WithCancel(ctx)
	defer stopLoading()
	if s.level != VIP { // there each director has a server of its own
		if err := s.share(ctx, loading); err != nil {
			return nil, err
		}
	}
	impatient := s.client
	impatient.Timeout = requestTimeout
	s.load = impatient.Load(ctx, interval)
	defer s.load.Stop()
	from, err := s.waitServed(ctx)
	if err != nil {
		return nil, err
	}
	if err := poll.Sleep(ctx, watchBefore); err != nil {
		return nil, err
	}
	before := s.seenSince(from)
	s.say("traffic", "%d requests/s, each a new connection: %d sent, %d lost", rate, before.Sent, before.Lost)

	hit := s.clock()
	if err := s.hit(old, s.Fault); err != nil {
		return nil, err
	}
	owner, err := s.waitOwner(ctx, 0)
	if err != nil {
		return nil, err
	}
	s.say("vip", "%s is on %s, %.1f s after the fault", vip, owner, (s.clock() - hit).Seconds())
	if err := poll.Sleep(ctx, watchAfter); err != nil {
		return nil, err
	}
	rep := &report{fault: s.Fault, hit: hit, began: s.began, from: old, held: len(s.held), planned: planned}
	if err := s.waitSuccessor(ctx, next, rep); err != nil {
		return nil, err
	}
	rep.recovered = s.waitSettled(ctx)
	stopLoading()
	s.load.Stop()
	stopWatching()
	watched.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	rep.measure, rep.moves, rep.entries = s.seenSince(from), s.moves, s.transitions()
	broken, why := s.held.Ask()
	rep.survived, rep.died = len(s.held)-broken, why
	return rep, nil
}

// build adds the hosts and gives each what its part needs.
func (s *session) build() error {
	hosts := slices.Clone(directors)
	if s.level != VIP {
		hosts = append(hosts, servers...)
	}
	users := slices.Clone(users)
	if s.Fault == Route {
		hosts = append(hosts, hostSpec{gatewayName, gatewayAddress + "/24"})
		for k := range users {
			users[k] = fmt.Sprintf(remoteUserCIDR, 10+k)
		}
	}
	for _, h := range append(hosts, hostSpec{clientName, users[0]}) {
		if _, err := s.lab.AddHost(h.name, h.cidr); err != nil {
			return err
		}
	}
	for _, d := range directors {
		s.directors = append(s.directors, d.name)
	}
	user := s.lab.Host(clientName)
	s.client = lab.Client{Host: user, To: netip.AddrPortFrom(vip, 80), From: []netip.Addr{user.Addr()}}
	for _, cidr := range users[1:] {
		if err := user.AddAddress("eth0", cidr); err != nil {
			return err
		}
		s.client.From = append(s.client.From, netip.MustParsePrefix(cidr).Addr())
	}
	if s.Fault == Route {
		if err := s.addRouter(); err != nil {
			return err
		}
	}
	if s.level == VIP {
		return nil
	}
	for _, rs := range servers {
		if err := lab.AcceptDirect(s.lab.Host(rs.name), vip); err != nil {
			return err
		}
	}
	return nil
}

// serve starts the web servers: on the real servers, or on the directors where nothing balances.
func (s *session) serve() error {
	where := servers
	if s.level == VIP {
		where = directors
	}
	for _, h := range where {
		if _, err := lab.Serve(s.lab.Host(h.name), lab.TCP, 80); err != nil { // until this process ends
			return err
		}
		if s.showsMaintenance() {
			if err := serveDownloads(s.lab.Host(h.name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// example writes the level's example file to where clusterctl can read it.
func (s *session) example() (string, error) {
	name := exampleLVS
	if s.level == VIP {
		name = exampleVIP
	}
	b, err := fs.ReadFile(s.Examples, name)
	if err != nil {
		return "", fmt.Errorf("example: %w", err)
	}
	if s.Fault == Route && s.level == VIP {
		b = append(b, healOn...)
	}
	if s.showsMaintenance() {
		b = append(b, drainOn...)
	}
	path := filepath.Join(netns.Scratch, name)
	return path, os.WriteFile(path, b, 0o644)
}

// hit does the fault to a director.
func (s *session) hit(name string, fault Fault) error {
	h := s.lab.Host(name)
	s.mu.Lock()
	s.broken[name] = true
	s.mu.Unlock()
	switch fault {
	case Power:
		s.say("fault", "%s loses power", name)
		return lab.CutPower(h)
	case Cable:
		s.say("fault", "pull the cable on %s", name)
		return h.Link(false)
	case Route:
		s.say("fault", "delete the default route on %s, which keeps sending adverts", name)
		return s.deleteDefaultRoute(name)
	case Hang:
		s.say("fault", "kill -STOP every process on %s", name)
		return h.Kill(syscall.SIGSTOP)
	}
	list, err := h.Processes()
	if err != nil {
		return err
	}
	var pids []string
	for _, p := range list {
		pids = append(pids, fmt.Sprint(p.PID))
	}
	if err := h.Kill(syscall.SIGKILL); err != nil {
		return err
	}
	s.say("fault", "kill -9 %s: the supervisor and every worker on %s", strings.Join(pids, " "), name)
	return nil
}

// watch records what the directors' kernels have, until ctx ends.
func (s *session) watch(ctx context.Context) {
	has := map[string]bool{}
	for ctx.Err() == nil {
		for _, d := range s.directors {
			now, err := s.lab.Host(d).HasAddress(vip)
			if err != nil || now == has[d] {
				continue // the next round asks again
			}
			has[d] = now
			s.mu.Lock()
			s.moves = append(s.moves, move{s.clock(), d, now})
			s.mu.Unlock()
		}
		_ = poll.Sleep(ctx, ownerPoll)
	}
}

// owners are the directors whose kernel has the address, without those the fault hit: nobody
// takes addresses off a killed director.
func (s *session) owners() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	has := map[string]bool{}
	for _, m := range s.moves {
		has[m.host] = m.has
	}
	var out []string
	for _, d := range s.directors {
		if has[d] && !s.broken[d] {
			out = append(out, d)
		}
	}
	return out
}

// waitOwner waits until exactly one director has had the address for a while: where directors
// start one after the other, a lower priority may be first and yield.
func (s *session) waitOwner(ctx context.Context, steady time.Duration) (owner string, err error) {
	var since time.Duration
	err = poll.Until(ctx, electLimit, vip.String()+" to have exactly one owner", func() error {
		now := s.owners()
		if len(now) != 1 {
			owner = ""
			return fmt.Errorf("current owners: %v", now)
		}
		if now[0] != owner {
			owner, since = now[0], s.clock()
		}
		if s.clock()-since < steady {
			return fmt.Errorf("%s has only just taken over", owner)
		}
		return nil
	})
	return owner, err
}

// waitBest waits until the director with the highest priority is the owner, and also returns the
// one with the next priority. A director that started later preempts only after it has synced the
// owner's connections.
func (s *session) waitBest(ctx context.Context) (owner, next string, err error) {
	err = poll.Until(ctx, electLimit+shareLimit, "the highest-priority director to become owner", func() error {
		if owner, err = s.waitOwner(ctx, steadyOwner); err != nil {
			return err
		}
		st, err := s.director(owner).Status(ctx)
		if err != nil {
			return err
		}
		if want := best(st, ""); want != owner {
			return fmt.Errorf("%s is the owner, expected %s", owner, want)
		}
		next = best(st, owner)
		return nil
	})
	return owner, next, err
}

// waitSuccessor waits until next, if given, is the owner and status agrees with the kernels. On a busy
// machine, a director with a lower priority can take over first and be preempted later. It records
// the last observation in rep, which judges it.
func (s *session) waitSuccessor(ctx context.Context, next string, rep *report) error {
	err := poll.Until(ctx, electLimit, vip.String()+" to have exactly one owner", func() error {
		owners := s.owners()
		if len(owners) != 1 {
			rep.to = ""
			return fmt.Errorf("current owners: %v", owners)
		}
		rep.to = owners[0]
		st, err := s.director(rep.to).Status(ctx)
		if err != nil {
			rep.verdict, rep.believed = "unknown: "+err.Error(), ""
			return err
		}
		rep.verdict, rep.believed = st.Verdict, reportedOwner(st, vip.String())
		if rep.believed != rep.to || next != "" && next != rep.to {
			return errors.New("the election has not settled")
		}
		return nil
	})
	if rep.to == "" {
		return err
	}
	return nil
}

// waitServed waits until the client is answered, and returns from when on it counts.
func (s *session) waitServed(ctx context.Context) (time.Duration, error) {
	err := poll.Until(ctx, serveLimit, "the client to be served", func() error {
		if m := s.seenSince(s.clock() - time.Second); m.Sent >= rate/2 && m.Lost == 0 {
			return nil
		}
		m := s.seenSince(0)
		return fmt.Errorf("%d of %d requests lost, last error: %v", m.Lost, m.Sent, m.LastError)
	})
	return s.clock(), err
}

// waitSettled says whether the client was served without a loss for a while.
func (s *session) waitSettled(ctx context.Context) bool {
	return poll.Until(ctx, serveLimit, "the client to be served", func() error {
		// A request is known to be lost only when its timeout has passed.
		m := s.seenSince(s.clock() - settled - requestTimeout)
		if m.Sent < int(settled.Seconds()*rate/2) || m.Lost > 0 {
			return fmt.Errorf("%d of %d lost", m.Lost, m.Sent)
		}
		return nil
	}) == nil
}

// seenSince sums up the client's requests from an instant of the show.
func (s *session) seenSince(at time.Duration) lab.Summary {
	return lab.Summarize(s.load.Since(s.began.Add(at)), interval)
}

// clock is the time since the show began.
func (s *session) clock() time.Duration { return time.Since(s.began) }

// say prints one line of progress.
func (s *session) say(topic, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = fmt.Fprintf(s.Out, "%6.1f s  %-8s %s\n", s.clock().Seconds(), topic, fmt.Sprintf(format, args...))
}

func names(hosts []*netns.Host) string {
	var out []string
	for _, h := range hosts {
		out = append(out, h.Name())
	}
	return strings.Join(out, " ")
}
