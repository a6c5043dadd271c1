package netnstests

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// pushed is a configuration of two instances, each with an address that no push touches.
type pushed struct {
	fixed map[netip.Addr]string // and who owns it
	vips  [2][]netip.Addr
	vrid  [2]int
	form  [2]string // what else adverts have to agree on
}

func (p pushed) String() string {
	var b strings.Builder
	for i, list := range p.vips {
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\n    interface eth0\n    virtual_router_id %d\n%s", i+1,
			p.vrid[i],
			p.form[i])
		for k, d := range []string{"d1", "d2", "d3"} {
			fmt.Fprintf(&b, "    @%s priority %d\n", d, [2][3]int{{150, 100, 50}, {100, 150, 50}}[i][k])
		}
		fmt.Fprintf(&b, "    virtual_ipaddress {\n        192.168.2.%d/24\n", 240+i)
		for _, a := range list {
			fmt.Fprintf(&b, "        %s/24\n", a)
		}
		b.WriteString("    }\n}\n")
	}
	return b.String()
}

// change adds an address, removes one, moves one to the other instance, or changes what the adverts
// of an instance say.
func (p *pushed) change(r *rand.Rand) (what string) {
	i := r.IntN(2)
	from, to := &p.vips[i], &p.vips[1-i]
	k := 0
	if len(*from) > 0 {
		k = r.IntN(len(*from))
	}
	switch n := r.IntN(5); {
	case n == 3:
		p.vrid[i] = 51 + i + 10*r.IntN(10)
		return fmt.Sprintf("VRID %d", p.vrid[i])
	case n == 4:
		p.form[i] = []string{"", "    advert_int 2\n", "    version 3\n",
			"    version 3\n    advert_int 0.5\n",
			fmt.Sprintf("    authentication {\n        auth_type PASS\n        auth_pass p%d\n    }\n",
				r.IntN(1000))}[r.IntN(5)]
		return "adverts with" + strings.Join(strings.Fields(" "+p.form[i]), " ")
	case len(*from) == 0, n == 0 && len(*from)+len(*to) < 12:
		a := netip.MustParseAddr(fmt.Sprintf("192.168.2.%d", 100+r.IntN(100)))
		if slices.Contains(slices.Concat(*from, *to), a) {
			return p.change(r)
		}
		*from = append(slices.Clone(*from), a)
		return "add " + a.String()
	case n == 1:
		a := (*from)[k]
		*from = slices.Delete(slices.Clone(*from), k, k+1)
		return "remove " + a.String()
	default:
		a := (*from)[k]
		*from, *to = slices.Delete(slices.Clone(*from), k, k+1), append(slices.Clone(*to), a)
		return "move " + a.String()
	}
}

// watched is what the kernels had, looked at every 20 ms.
type watched struct {
	looks  int
	twice  map[netip.Addr]time.Duration // how long an address had two owners
	absent map[netip.Addr]int           // looks at which a fixed address was not where it belongs
}

// watch looks at the kernels of all directors until ctx ends.
func (w *world) watch(ctx context.Context, fixed map[netip.Addr]string, directors []string) watched {
	out := watched{twice: map[netip.Addr]time.Duration{}, absent: map[netip.Addr]int{}}
	every := time.NewTicker(20 * time.Millisecond)
	defer every.Stop()
	last := time.Now()
	for {
		select {
		case <-ctx.Done():
			return out
		case <-every.C:
		}
		have := map[netip.Addr][]string{}
		for _, d := range directors {
			list, err := w.lab.Host(d).Addresses("eth0")
			if err != nil {
				w.Error(err)
				return out
			}
			for _, a := range list {
				have[a.Addr()] = append(have[a.Addr()], d)
			}
		}
		now := time.Now()
		for a, who := range have {
			if len(who) > 1 && w.still(a, who[:len(who)-1]) {
				out.twice[a] += now.Sub(last)
			}
		}
		for a, owner := range fixed {
			if !slices.Equal(have[a], []string{owner}) {
				out.absent[a]++
			}
		}
		out.looks++
		last = now
	}
}

// still says whether one of the hosts has an address that was found on another one after it was
// found here: it may have moved between two looks.
func (w *world) still(a netip.Addr, hosts []string) bool {
	return slices.ContainsFunc(hosts, func(d string) bool {
		has, err := w.lab.Host(d).HasAddress(a)
		return has && err == nil
	})
}

// late is how long at most a director gets nothing of the cluster.
const late = 5 * time.Second

// pushing is a sequence of pushes, and what goes wrong beside each.
type pushing struct {
	*world
	r         *rand.Rand
	conf      pushed
	directors []string
	said      map[string]int
}

func newPushing(t *testing.T, part int) *pushing {
	p := &pushing{world: newWorld(t, "d1", "d2", "d3"), directors: []string{"d1", "d2", "d3"},
		r: rand.New(rand.NewPCG(seed(t), uint64(3+part))), said: map[string]int{}}
	p.conf = pushed{fixed: map[netip.Addr]string{vip: "d1", vip.Next(): "d2"}, vrid: [2]int{51, 52}}
	return p
}

// play makes so many changes. change brings one to the directors, each after its delay, and may be
// told that d3 is to be killed.
func (p *pushing) play(pushes int, change func(next pushed, what string, delays []time.Duration,
	kill bool)) watched {
	for a, owner := range p.conf.fixed {
		p.owned(15*time.Second, owner, a, p.directors...)
	}
	ctx, cancel := context.WithCancel(p.ctx)
	var watching sync.WaitGroup
	var seen watched
	watching.Go(func() { seen = p.watch(ctx, p.conf.fixed, p.directors) })
	defer watching.Wait() // before the lab is closed
	defer cancel()
	for range pushes {
		next := p.conf
		what := next.change(p.r)
		delays := make([]time.Duration, len(p.directors))
		for i := range delays {
			delays[i] = time.Duration(p.r.Int64N(int64(late)))
		}
		change(next, what, delays, p.r.IntN(4) == 0)
		// Elections that it has led to are over.
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end) && !p.settled(); {
			time.Sleep(50 * time.Millisecond)
		}
	}
	cancel()
	watching.Wait()
	p.Logf("%d pushes, %v: two owners for %v, fixed addresses not in their place at %d of %d looks", pushes,
		p.said, seen.together(), seen.missing(), 2*seen.looks)
	return seen
}

// settled says whether every address has the owner that the file wants.
func (p *pushing) settled() bool {
	for k, owner := range []string{"d1", "d2"} {
		for _, a := range append(slices.Clone(p.conf.vips[k]), []netip.Addr{vip, vip.Next()}[k]) {
			if !slices.Equal(p.owners(a, p.directors...), []string{owner}) {
				return false
			}
		}
	}
	return true
}

func (w watched) together() (sum time.Duration) {
	for _, d := range w.twice {
		sum += d
	}
	return sum
}

func (w watched) missing() (sum int) {
	for _, n := range w.absent {
		sum += n
	}
	return sum
}

// Pushes that add, remove and move addresses, and change what adverts look like, while directors
// hear nothing of the cluster for up to 5 s, and the one without an address is killed now and then.
// No address ever has two owners, and those that no push is about stay where they are. Six pushes;
// in make soak 200, and as many with keepalived, which shows what the test measures.
func TestPushesHurtNobody(t *testing.T) {
	t.Parallel()
	if os.Getenv("QUORATE_SOAK") == "" {
		pushesHurtNobody(t, 0, 6)
		return
	}
	for part := range testenv.SoakSize(1, 8) {
		t.Run(fmt.Sprintf("part%d", part), func(t *testing.T) {
			t.Parallel()
			pushesHurtNobody(t, part, 25)
		})
		t.Run(fmt.Sprintf("keepalived%d", part), func(t *testing.T) {
			t.Parallel()
			reloadsOfKeepalived(t, part, 25)
		})
	}
}

func pushesHurtNobody(t *testing.T, part, pushes int) {
	testenv.Need(t, "nft")
	p := newPushing(t, part)
	p.form(p.directors...)
	p.ctl("d1", "push", p.write("vips.conf", p.conf.String()), "-m", "first")
	seen := p.play(pushes, func(next pushed, what string, delays []time.Duration, kill bool) {
		var cut sync.WaitGroup
		for i, d := range p.directors[1:] { // d1 pushes
			if d != "d3" || !kill {
				cut.Go(func() { p.cutOff(d, delays[i+1]) })
			}
		}
		if kill {
			time.Sleep(delays[0] / 10)
			p.kill("d3")
		}
		res := p.tryCtl("d1", "push", p.write("vips.conf", next.String()), "-m", what)
		cut.Wait()
		if kill {
			p.clusterd("d3")
		}
		p.ready("d1", p.directors...)
		p.said[fmt.Sprintf("exit %d", res.code)]++
		switch now := p.ctl("d1", "get", "--show-secrets"); {
		case strings.Contains(now, next.String()):
			p.conf = next
		case res.code == 0 || !strings.Contains(now, p.conf.String()):
			t.Fatalf("%s: %v\nand the cluster has\n%s", what, res, now)
		default:
			t.Logf("%s, delays %v, killed %t: %v", what, delays, kill, res)
		}
	})
	for a, d := range seen.twice {
		t.Errorf("%s had two owners for %v", a, d)
	}
	for a, n := range seen.absent {
		t.Errorf("%s, which no push is about, was not on %s at %d of %d looks", a, p.conf.fixed[a], n,
			seen.looks)
	}
}

// reloadsOfKeepalived is the same with a file on each host, and SIGHUP after as long.
func reloadsOfKeepalived(t *testing.T, part, pushes int) {
	p := newPushing(t, part)
	for _, d := range p.directors {
		p.keepalived(d, p.write(d+".conf", p.conf.String()))
	}
	seen := p.play(pushes, func(next pushed, _ string, delays []time.Duration, kill bool) {
		p.conf = next
		if kill {
			p.kill("d3")
		}
		order := []int{0, 1, 2}
		slices.SortFunc(order, func(a, b int) int { return cmp.Compare(delays[a], delays[b]) })
		began := time.Now()
		for _, i := range order {
			time.Sleep(delays[i] - time.Since(began))
			d := p.directors[i]
			path := p.write(d+".conf", next.String())
			if kill && d == "d3" {
				p.keepalived(d, path)
			}
			for _, pid := range p.running(d, "keepalived") {
				_ = syscall.Kill(pid, syscall.SIGHUP)
			}
		}
	})
	if len(seen.twice)+len(seen.absent) == 0 {
		t.Error("keepalived is never hurt either: the test measures nothing")
	}
}

// cutOff has a director hear nothing of the cluster for a while. VRRP goes on.
func (w *world) cutOff(host string, d time.Duration) {
	const rules = "tcp dport " + clusterPort + " drop; tcp sport " + clusterPort + " drop; }\n"
	w.nft(host, "add table inet late\ntable inet late {\n"+
		"chain in { type filter hook input priority 0; "+rules+
		"chain out { type filter hook output priority 0; "+rules+"}\n")
	time.Sleep(d)
	w.nft(host, "delete table inet late\n")
}

func (w *world) nft(host, script string) {
	path, _ := testenv.Find("nft")
	c := w.lab.Host(host).Command(w.ctx, path, "-f", "-")
	c.Stdin = strings.NewReader(script)
	if out, err := c.CombinedOutput(); err != nil && w.ctx.Err() == nil {
		w.Errorf("nft on %s: %v: %s", host, err, out)
	}
}
