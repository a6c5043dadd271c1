package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/rules/fitness"
	healing "quorate/internal/rules/heal"
	"quorate/node"
)

// grayLimits are the times of docs/failover.md within which a fault of the owner alone is healed.
var grayLimits = map[string]time.Duration{fitness.NoRoute: 10 * time.Second, fitness.Gateway: 10 * time.Second,
	fitness.MTU: 30 * time.Second, fitness.Loss: 30 * time.Second, grayFirewall: time.Minute, grayACL: time.Minute,
	grayNoServer: time.Minute}

// grayRun is a cluster with gray faults and pauses.
type grayRun struct {
	*schedule
	w           *World
	hosts       []*grayHost
	noise, loss float64 // of a round trip through a sound port, and a lossy one
	hasClients  bool    // without any, the ACL is assumed to let the director's own probes out
	injected    []grayInjection
	moves       []node.VIPOrder // automatic ones, without returns
	movedAt     time.Duration
	returned    bool
}

type grayInjection struct {
	fault      string
	on         *grayHost
	shared     bool // all directors get it, at most a second apart
	from, till time.Duration
}

func newGrayRun(t *testing.T, seed uint64) *grayRun {
	r := &grayRun{schedule: newSchedule(t, seed)}
	r.nodes = []string{"d1", "d2", "d3"}[:2+r.dice.IntN(2)]
	r.loss = []float64{0.3, 0.51}[r.dice.IntN(2)] // in one direction or in both
	r.hasClients = r.dice.IntN(3) > 0
	r.do("world nodes=(%s) seed=%d", strings.Join(r.nodes, ","), seed)
	r.settings = []string{"", "", " nopreempt\n"}[r.dice.IntN(3)]
	r.cluster = "cluster {\n heal on\n " + []string{"", "dead_interval 0.3"}[r.dice.IntN(2)] + "\n}"
	r.push("")
	r.do("run 1s")
	r.w = r.s.World()
	for _, d := range r.w.members {
		h := &grayHost{daemon: d, r: r, faults: map[string]int{}, asking: map[*grayHost]bool{}}
		if r.dice.IntN(4) == 0 {
			h.skew = r.upTo(time.Hour) - 30*time.Minute
		}
		r.hosts = append(r.hosts, h)
		h.later(r.upTo(time.Second), h.housekeep)
	}
	r.run(15*time.Second + r.upTo(32*time.Second))
	return r
}

func (r *grayRun) upTo(d time.Duration) time.Duration { return time.Duration(r.dice.Int64N(int64(d))) }

func (r *grayRun) run(d time.Duration) { r.do("run %dms", d.Milliseconds()+1) }

func (r *grayRun) owner() (owner *grayHost) {
	for _, h := range r.hosts {
		if h.k.AnswersFor(grayService.Addr()) && (owner == nil || owner.k.Frozen()) { // its successor has announced the VIP
			owner = h
		}
	}
	return owner
}

// inject gives a fault to some directors for a time.
func (r *grayRun) inject(fault string, lasts time.Duration, hosts ...*grayHost) {
	for _, h := range hosts {
		f := grayInjection{fault: fault, on: h, shared: len(hosts) > 1, from: r.w.Now() + r.upTo(time.Second)}
		f.till = f.from + lasts
		fmt.Fprintf(&r.script, "# %s on %s from %v to %v\n", fault, h.Name, f.from, f.till)
		r.injected = append(r.injected, f)
		r.w.after(f.from-r.w.Now(), func() { h.faults[fault]++ })
		r.w.after(f.till-r.w.Now(), func() { h.faults[fault]-- })
	}
}

// write is the store's compare-and-swap. It judges each automatic failover by the injected faults.
func (r *grayRun) write(a healing.Write) {
	running := len(slices.DeleteFunc(slices.Clone(r.hosts), func(h *grayHost) bool { return !h.runs() }))
	if 2*running <= len(r.hosts) || !slices.EqualFunc(r.w.orders, a.Old, node.VIPOrder.Same) {
		return
	}
	for _, o := range a.New {
		if slices.ContainsFunc(a.Old, o.Same) {
			continue
		}
		fmt.Fprintf(&r.script, "# %v: %s takes over from %s: %s\n", r.w.Now(), o.Node, o.Replaces, o.Finding)
		if r.judge(o); !o.Until.IsZero() {
			r.w.after(o.Until.Sub(o.Time), func() { r.w.expire(o) })
		}
	}
	r.w.setOrders(a.New)
}

// grayMemory is for how long after its end a fault justifies a move: the age of evidence, and a delayed write.
const grayMemory = 10 * time.Second

func (r *grayRun) judge(o node.VIPOrder) {
	now := r.w.Now()
	if r.returned = r.returned || !o.Until.IsZero(); !o.Until.IsZero() {
		if !slices.ContainsFunc(r.injected, func(f grayInjection) bool { return f.on.Name == o.Replaces && f.till > now-grayMemory }) {
			r.wrong = append(r.wrong, "the VIP returned from a director that served")
		}
		return
	}
	justified := slices.ContainsFunc(r.injected, func(f grayInjection) bool {
		// No director can tell whether the switch drops the port for it too, other than by trying.
		return f.on.Name == o.Replaces && f.from < now && f.till > now-grayMemory && (!f.shared || f.fault == grayACL)
	})
	switch {
	case !justified:
		r.wrong = append(r.wrong, "a needless move for "+o.Finding)
	case len(r.moves) > 0 && now-r.movedAt < 10*time.Minute:
		r.wrong = append(r.wrong, "a second move within ten minutes")
	case slices.ContainsFunc(r.w.orders, func(old node.VIPOrder) bool {
		return old.By == "operator" && (!old.Drains() || old.Node == o.Node)
	}):
		r.wrong = append(r.wrong, "a move overrules an operator")
	}
	r.moves, r.movedAt = append(r.moves, o), now
}

// disturb adds a fault or a pause, which may overlap with earlier ones.
func (r *grayRun) disturb() {
	faults := slices.Sorted(maps.Keys(grayLimits))
	fault, h := faults[r.dice.IntN(len(faults))], r.hosts[r.dice.IntN(len(r.hosts))]
	lasts := r.upTo([]time.Duration{3 * time.Second, 15 * time.Second, 90 * time.Second}[r.dice.IntN(3)])
	switch k := r.dice.IntN(12); {
	case k < 5:
		r.inject(fault, lasts, r.hosts...)
	case k < 8:
		r.inject(fault, lasts, h)
	case !h.runs():
	case k < 10:
		r.do("host-pause for=%dms %s", 1+r.upTo(lasts/4+time.Second).Milliseconds(), h.Name)
	case k == 10:
		r.do("pause %s", h.Name)
		r.run(lasts / 4)
		r.do("resume %s", h.Name)
	default:
		_, _ = r.s.Exec([]string{"drain ", "failover VI_1 "}[r.dice.IntN(2)]+h.Name, "") // it may be refused
	}
	r.run(r.upTo(40 * time.Second))
}

func graySeeds(usual int64) (first, n uint64) {
	n = uint64(testenv.SoakSize(usual, 10_000))
	if *scheduleSeed != 0 {
		return *scheduleSeed, 1
	} else if *schedules != 0 {
		n = uint64(*schedules)
	}
	return testenv.SoakSeeds(n) + 1, n
}

func playDisturbances(t *testing.T, seed uint64) *grayRun {
	r := newGrayRun(t, seed)
	r.noise = []float64{0, 0.02}[seed%2]
	for range 1 + r.dice.IntN(4) {
		r.disturb()
	}
	r.run(45 * time.Second)
	return r
}

// The first probe after an outage of all directors is lost by chance.
func TestOneLostProbeMovesNothing(t *testing.T) {
	t.Parallel()
	if r := playDisturbances(t, 52504545331); len(r.wrong) > 0 {
		t.Errorf("%s\n%s", r.wrong[0], &r.script)
	}
}

// No VIP is moved automatically from an owner that serves, or that is no worse than the others.
func TestNoNeedlessHealing(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	first, n := graySeeds(100)
	moves, failed := 0, 0
	for seed := first; seed < first+n && failed < 10; seed++ {
		r := playDisturbances(t, seed)
		if moves += len(r.moves); len(r.wrong) > 0 {
			t.Errorf("-schedule %d: %s\n%s", seed, r.wrong[0], &r.script)
			failed++
		}
	}
	if t.Logf("%d schedules had %d automatic failovers", n, moves); moves == 0 && n > 1 {
		t.Error("no schedule needed a move")
	}
}

// A lasting fault of the owner alone moves the VIP in time. After the repair, the old owner waits for a minute.
func TestHealingTimes(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	first, n := graySeeds(35)
	faults, took := slices.Sorted(maps.Keys(grayLimits)), map[string][]time.Duration{}
	for seed := first; seed < first+n; seed++ {
		r, fault := newGrayRun(t, seed), faults[seed%uint64(len(faults))]
		old := r.owner()
		r.inject(fault, 90*time.Second, old)
		f := r.injected[0]
		if r.run(f.till - r.w.Now() + 59*time.Second); len(r.moves) != 1 || r.returned || r.owner() == old {
			t.Fatalf("-schedule %d: the VIP is on %s\n%s", seed, r.owner().Name, &r.script)
		}
		took[fault] = append(took[fault], (r.movedAt - f.from).Round(100*time.Millisecond))
		r.run(45 * time.Second)
		if returns := r.settings == "" && fault != grayACL; (r.owner() == old) != returns {
			t.Errorf("-schedule %d: after the repair, the VIP is on %s\n%s", seed, r.owner().Name, &r.script)
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(took)) {
		all := slices.Sorted(slices.Values(took[fault]))
		inTime, _ := slices.BinarySearch(all, grayLimits[fault]+1)
		t.Logf("%s: median %v, longest %v, %d of %d in time", fault, all[len(all)/2], all[len(all)-1], inTime, len(all))
		if spare := grayLimits[fault] - all[len(all)-1]; fault == fitness.Gateway && spare < 3*time.Second {
			t.Errorf("%s: only %v remain for a busy host and the client's retry", fault, spare)
		}
		if late := len(all) - inTime; late > 0 && (fault != fitness.Loss || late > len(all)/20) { // loss is a matter of chance
			t.Errorf("%s: %d moves took longer than %v", fault, late, grayLimits[fault])
		}
	}
}
