package netnstests

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/sim/netns"
)

// ownerConf is a group in which whoever is owner stays that. Backups of equal priority would take
// over at the same time.
const ownerConf = `
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id %d
%s    version 3
    advert_int %s
    nopreempt
    virtual_ipaddress {
        %s
    }
}
`

// ownerFault is what happens to an owner.
type ownerFault struct {
	what        string
	strike      func(w *world, host string) (mend func())
	stays       bool // the watchdog mends it before others take over
	staysIfSlow bool // it does so with advert_int 1
	alone       bool // keepalived's watchdog mends it as well
}

var ownerFaults = []ownerFault{
	{what: "worker killed", stays: true, alone: true, strike: func(w *world, host string) func() {
		w.signal(killSignal, w.electing(host))
		return func() { w.anew(host) }
	}},
	{what: "worker stopped", staysIfSlow: true, strike: func(w *world, host string) func() {
		pid := w.electing(host)
		w.signal(syscall.SIGSTOP, pid)
		return func() { // ours is killed by its watchdog, unless this is sooner
			w.signal(syscall.SIGCONT, pid)
			time.Sleep(300 * time.Millisecond)
			w.anew(host)
		}
	}},
	{what: "all processes killed", strike: func(w *world, host string) func() {
		w.kill(host)
		return func() { w.begin(host) }
	}},
	{what: "all processes stopped", strike: func(w *world, host string) func() {
		send := func(sig syscall.Signal) {
			if err := w.lab.Host(host).Kill(sig); err != nil {
				w.Fatal(err)
			}
		}
		send(syscall.SIGSTOP)
		return func() { send(syscall.SIGCONT) }
	}},
	{what: "all processes frozen", strike: (*world).freeze},
}

// An owner that is killed, stopped or frozen, in part or as a whole, serves until the next one takes
// over, is silent from then on, and when it comes back: the LAN is asked every 5 ms. Beside it a group of keepalived has
// the same faults at the same time. Two rounds of each; in make soak 100, with advert_int 1, which
// also measure for how long nobody answers.
func TestOneOwner(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived")
	*ownerRounds = testenv.SoakSize(*ownerRounds, 100)
	if *ownerRounds == 2 {
		oneOwner(t, "", *ownerRounds, ownerFaults...)
		return
	}
	for _, f := range ownerFaults {
		t.Run(f.what, func(t *testing.T) {
			t.Parallel()
			oneOwner(t, "", *ownerRounds, f)
		})
	}
}

// An owner that is cut off from all others is silent before the next one answers, if addresses need
// a lease; so is one that is killed.
func TestOneOwnerByLease(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived")
	testenv.Need(t, "nft")
	var cuts []string
	cut := ownerFault{what: "cut off from the others", strike: func(w *world, host string) func() {
		cuts = append(cuts, "iifname "+host+" oifname != client", "oifname "+host+" iifname != client")
		w.drops(cuts...)
		return func() { cuts = nil; w.drops() }
	}}
	oneOwner(t, "cluster {\n takeover quorum\n}\n", 2, cut, ownerFaults[2])
}

// A daemon that restarts without a lease waits for one. Its host must stay silent meanwhile.
func TestSilentWhileAwaitingLease(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "d3", "client")
	g := &rivals{world: w, name: "ours", hosts: []string{"d1", "d2", "d3"}, vip: vip}
	w.form(g.hosts...)
	w.ctl("d1", "push", "--watch", "0", w.write("ours.conf", "cluster {\n takeover quorum\n}\n"+
		fmt.Sprintf(ownerConf, 51, g.priorities(), "0.2", vip)))
	g.owned(15*time.Second, "", vip, g.hosts...)
	g.sample()
	old := g.owner()
	w.drops("iifname "+old+" oifname != client", "oifname "+old+" iifname != client")
	w.kill(old)
	w.check(os.Remove(filepath.Join(w.runDir(old), "vrrp-leases"))) // as if its lease had just ended
	time.Sleep(time.Second)                                         // the fence closes after three advert intervals
	restarted := time.Now()
	w.begin(old)
	g.next(restarted, old, false)
	if n := len(g.lan.Of([6]byte(w.lab.Host(old).MAC()), restarted)); n > 0 {
		t.Errorf("%s answered %d times without a lease", old, n)
	}
}

var ownerRounds = flag.Int("owner-rounds", 2, "how often TestOneOwner strikes an owner with each fault")

// rivals are a group that has an address.
type rivals struct {
	*world
	name     string
	hosts    []string
	vip      netip.Addr
	lan      *hosttest.Sampler
	together []time.Duration // with two owners, of each round that had some
	gaps     []time.Duration // longest time without an answer, of each round
}

// handoverLimit bounds the time in which two directors answer during a move without leases. A successor adds
// the VIP before it announces it, so that no request is lost, and a stall between those steps lengthens that time.
const handoverLimit = 50 * time.Millisecond

// oneOwner strikes owners. block is what our file has besides.
func oneOwner(t *testing.T, block string, rounds int, faults ...ownerFault) {
	w := newWorld(t, "d1", "d2", "d3", "k1", "k2", "client")
	ours := &rivals{world: w, name: "ours", hosts: []string{"d1", "d2", "d3"}, vip: vip}
	theirs := &rivals{world: w, name: "keepalived", hosts: []string{"k1", "k2"},
		vip: netip.MustParseAddr("192.168.2.241")}
	leased := block != ""
	interval := "0.2"
	if rounds > 2 {
		interval = "1"
	}
	w.write("keepalived.conf", fmt.Sprintf(ownerConf, 52, theirs.priorities(), interval, theirs.vip))
	for _, h := range theirs.hosts {
		w.begin(h)
	}
	w.form(ours.hosts...)
	w.ctl("d1", "push", w.write("ours.conf", block+fmt.Sprintf(ownerConf, 51, ours.priorities(), interval,
		ours.vip)), "-m", "first")
	w.runs(1, ours.hosts...)
	for _, g := range []*rivals{ours, theirs} {
		g.owned(15*time.Second, "", g.vip, g.hosts...)
		g.sample()
	}
	time.Sleep(time.Second)
	for _, f := range faults {
		f.stays = f.stays || f.staysIfSlow && interval == "1"
		round := func() error {
			was := []string{ours.owner(), theirs.owner()}
			began := time.Now()
			mend := []func(){f.strike(w, was[0]), f.strike(w, was[1])}
			ours.next(began, was[0], f.stays)
			theirs.next(began, was[1], f.alone)
			time.Sleep(200 * time.Millisecond)
			if !f.stays {
				ours.fenced(was[0], began)
			} else if now := ours.owner(); now != was[0] && interval == "1" {
				t.Errorf("%s: the VIP moved from %s to %s", f.what, was[0], now)
			}
			mended := time.Now()
			for _, again := range mend {
				again()
			}
			for _, g := range []*rivals{ours, theirs} {
				g.owned(15*time.Second, "", g.vip, g.hosts...)
			}
			time.Sleep(500 * time.Millisecond) // all have heard the owner
			theirs.count(began, mended)
			overlap, two := ours.count(began, mended)
			switch {
			case two && leased:
				t.Errorf("%s: two owners for %v", f.what, overlap)
			case overlap >= handoverLimit:
				return fmt.Errorf("%s: the handover took %v", f.what, overlap)
			}
			return nil
		}
		for range rounds {
			testenv.Measure(t, handoverLimit/2, round)
		}
		t.Logf("%s, %d times: %v; %v", f.what, rounds, ours, theirs)
		if len(theirs.together) == 0 && !f.alone {
			t.Errorf("%s: keepalived had one owner all the time: this proves nothing", f.what)
		}
		for _, g := range []*rivals{ours, theirs} {
			g.together, g.gaps = nil, nil
		}
	}
}

// sample has the client ask who has the address.
func (g *rivals) sample() {
	g.Helper()
	var stations [][6]byte
	for _, h := range g.hosts {
		stations = append(stations, [6]byte(g.lab.Host(h).MAC()))
	}
	client := g.lab.Host("client")
	if err := client.Do(func() (err error) {
		g.lan, err = hosttest.Sample("eth0", client.Addr(), g.vip, stations...)
		return err
	}); err != nil {
		g.Fatal(err)
	}
	g.Cleanup(g.lan.Close)
}

// owner is the host that answered last.
func (g *rivals) owner() (host string) {
	g.Helper()
	g.eventually(15*time.Second, g.name+": an owner", func() string {
		list := g.lan.Since(time.Now().Add(-100 * time.Millisecond))
		if len(list) == 0 {
			return "nobody answers"
		}
		host = g.hostOf(list[len(list)-1].From[:])
		return ""
	})
	return host
}

// next waits until another host answers, or, if that is to stay owner, until it would.
func (g *rivals) next(since time.Time, old string, stays bool) {
	g.Helper()
	if stays {
		time.Sleep(time.Until(since.Add(1500 * time.Millisecond)))
		return
	}
	g.eventually(20*time.Second, g.name+": another owner than "+old, func() string {
		n := 0
		for _, a := range g.lan.Since(since) {
			if g.hostOf(a.From[:]) != old {
				n++
			}
		}
		if n < 20 {
			return fmt.Sprintf("%d answers", n)
		}
		return ""
	})
}

// fenced checks by the order of frames that the old owner is silent since its successor's announcement.
func (g *rivals) fenced(old string, since time.Time) {
	g.Helper()
	const inFlight = 2 // one ARP request and one ping
	mac := [6]byte(g.lab.Host(old).MAC())
	at, announced := g.lan.Replaced(mac, since)
	if !announced {
		g.Errorf("no successor of %s has announced the VIP", old)
	} else if n := len(g.lan.Of(mac, at)); n > inFlight {
		g.Errorf("%s answered %d times after its successor's announcement", old, n)
	}
}

// count takes what the LAN said in a round: of two owners until its end, of none until all is
// mended.
func (g *rivals) count(since, mended time.Time) (both time.Duration, two bool) {
	type series struct{ from, to time.Time }
	const pause = 50 * time.Millisecond // ends one
	all := map[[6]byte][]series{}
	last, gap := since, time.Duration(0)
	for _, a := range g.lan.Since(since) {
		list := all[a.From]
		if len(list) == 0 || a.At.Sub(list[len(list)-1].to) > pause {
			list = append(list, series{a.At, a.At})
		}
		list[len(list)-1].to = a.At
		all[a.From] = list
		if a.At.Before(mended) {
			gap, last = max(gap, a.At.Sub(last)), a.At
		}
	}
	for one, list := range all {
		for other, more := range all {
			if slices.Compare(one[:], other[:]) >= 0 {
				continue
			}
			for _, a := range list {
				for _, b := range more {
					from, to := a.from, a.to
					if b.from.After(from) {
						from = b.from
					}
					if b.to.Before(to) {
						to = b.to
					}
					if !to.Before(from) { // one answer between two of another host
						two = true
						both += to.Sub(from)
					}
				}
			}
		}
	}
	if two {
		g.together = append(g.together, both.Round(10*time.Microsecond))
	}
	g.gaps = append(g.gaps, gap.Round(time.Millisecond))
	return both, two
}

// gap is the median time without an answer.
func (g *rivals) gap() time.Duration {
	slices.Sort(g.gaps)
	return g.gaps[len(g.gaps)/2]
}

// String is for the log.
func (g *rivals) String() string {
	slices.Sort(g.together)
	text := g.name + " had one owner"
	if n := len(g.together); n > 0 {
		text = fmt.Sprintf("%s had two owners in %d, for %v (median) and %v (most)", g.name, n,
			g.together[n/2],
			g.together[n-1])
	}
	return fmt.Sprintf("%s, and none for %v (median) and %v (most)", text, g.gap(),
		g.gaps[len(g.gaps)-1])
}

// anew ends what a host runs, and starts it again: a watchdog waits longer with each death of a
// worker. It waits for the instance to start, which the VIP does not show, because it stays on the host.
func (w *world) anew(host string) {
	w.Helper()
	w.kill(host)
	logged := len(w.logOf(host))
	w.begin(host)
	w.eventually(15*time.Second, host+" starts its instance", func() string {
		return either(strings.Contains(w.logOf(host)[logged:], ") Entering "), "", "it has logged no transition")
	})
}

// priorities are lines for a vrrp_instance, the first host's the highest.
func (g *rivals) priorities() (lines string) {
	for k, h := range g.hosts {
		lines += fmt.Sprintf("@%s priority %d\n", h, 150-20*k)
	}
	return lines
}

// begin starts what a host runs.
func (w *world) begin(host string) {
	w.Helper()
	if strings.HasPrefix(host, "k") {
		w.keepalived(host, filepath.Join(w.dir, "keepalived.conf"))
		return
	}
	w.startClusterd(host)
}

// electing is the process that takes part in VRRP.
func (w *world) electing(host string) int {
	w.Helper()
	if !strings.HasPrefix(host, "k") {
		return w.worker(host, "vrrp", nil)
	}
	return slices.Max(w.running(host, "keepalived")) // the other one is its parent
}

func (w *world) signal(sig syscall.Signal, pid int) {
	w.Helper()
	if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		w.Fatal(err)
	}
}

// freeze stops all processes of a host by their cgroup, as docker pause does.
func (w *world) freeze(host string) (thaw func()) {
	w.Helper()
	home, err := cgroup()
	if err != nil {
		testenv.Missing(w, err.Error())
	}
	cage, err := os.MkdirTemp(home, "quorate-")
	if err != nil {
		testenv.Missing(w, "a cgroup of version 2 that may be changed: "+err.Error())
	}
	write := func(path, text string) {
		w.Helper()
		if err := os.WriteFile(path, []byte(text), 0); err != nil && !errors.Is(err, syscall.ESRCH) {
			w.Fatal(err)
		}
	}
	move := func(to string) (list []netns.Process) {
		w.Helper()
		list, err := w.lab.Host(host).Processes()
		if err != nil {
			w.Fatal(err)
		}
		for _, p := range list {
			write(filepath.Join(to, "cgroup.procs"), fmt.Sprint(p.PID))
		}
		return list
	}
	move(cage)
	write(filepath.Join(cage, "cgroup.freeze"), "1")
	return func() {
		write(filepath.Join(cage, "cgroup.freeze"), "0")
		move(home)
		if err := os.Remove(cage); err != nil {
			w.Error(err)
		}
	}
}

// cgroup is the directory of this process's own.
func cgroup() (string, error) {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", err
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 2 && f[2] == "cgroup2" {
			for line := range strings.Lines(string(own)) {
				if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
					return filepath.Join(f[1], path), nil
				}
			}
		}
	}
	return "", errors.New("a mounted cgroup of version 2")
}
