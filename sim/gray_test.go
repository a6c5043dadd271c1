package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
	"quorate/node"
)

// grayLimits are the times of docs/failover.md within which a fault of the owner alone is healed.
var grayLimits = map[string]time.Duration{fitness.NoRoute: 10 * time.Second, fitness.Gateway: 10 * time.Second,
	fitness.MTU: 30 * time.Second, fitness.Loss: time.Minute, grayFirewall: time.Minute, grayACL: time.Minute,
	grayNoServer: time.Minute, grayAllowList: time.Minute, grayHung: time.Minute}

// grayRun is a cluster with gray faults and pauses.
type grayRun struct {
	*schedule
	w            *World
	hosts        []*grayHost
	noise, loss  float64 // of a round trip through a sound port, and a lossy one
	hasClients   bool
	crowds       []*crowd
	ignoresPings bool // the router has never answered any
	limitsPings  bool
	requests     uint32
	sent         []clients.Segment // on their way
	judged       int               // of World.healings
	injected     []grayInjection
	moves        []node.VIPOrder // automatic ones, without returns
	movedAt      time.Duration
	returned     bool
}

type grayInjection struct {
	fault      string
	on         *grayHost
	shared     bool // all directors get it, at most a second apart
	from, till time.Duration
}

func newGrayRun(t *testing.T, seed uint64, needsClients bool) *grayRun {
	r := &grayRun{schedule: newSchedule(t, seed)}
	r.nodes = []string{"d1", "d2", "d3"}[:2+r.dice.IntN(2)]
	r.loss = []float64{0.3, 0.51}[r.dice.IntN(2)] // in one direction or in both
	r.hasClients = r.dice.IntN(3) > 0 || needsClients
	r.ignoresPings, r.limitsPings = r.dice.IntN(4) == 0, r.dice.IntN(4) == 0
	if r.hasClients {
		r.crowds = []*crowd{{manner: ordinary, size: []int{1, 3, 250, visitors}[r.dice.IntN(4)], every: requestEvery}}
	}
	r.do("world nodes=(%s) seed=%d", strings.Join(r.nodes, ","), seed)
	r.settings = []string{"", "", " nopreempt\n"}[r.dice.IntN(3)]
	r.cluster = "cluster {\n heal on\n vip_probe 10.0.0.100 80\n " + []string{"", "dead_interval 0.3"}[r.dice.IntN(2)] + "\n}"
	r.push("")
	r.w = r.s.World()
	for _, d := range r.w.members {
		h := &grayHost{daemon: d, r: r}
		if r.dice.IntN(4) == 0 {
			d.wall = r.upTo(time.Hour) - 30*time.Minute
		}
		r.hosts, d.outside = append(r.hosts, h), h
	}
	r.run(15*time.Second + r.upTo(32*time.Second))
	return r
}

func (r *grayRun) upTo(d time.Duration) time.Duration { return time.Duration(r.dice.Int64N(int64(d))) }

// run lets time pass, and judges the automatic failovers by the injected faults.
func (r *grayRun) run(d time.Duration) {
	operators := slices.DeleteFunc(slices.Clone(r.w.orders), func(o node.VIPOrder) bool { return o.By != "operator" })
	r.do("run %dms", d.Milliseconds()+1)
	for ; r.judged < len(r.w.healings); r.judged++ {
		h := r.w.healings[r.judged]
		fmt.Fprintf(&r.script, "# %v: %s takes over from %s: %s\n", h.at, h.Node, h.Replaces, h.Why)
		r.judge(h, operators)
	}
}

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
	}
}

// grayMemory is for how long after its end a fault justifies a move: the age of evidence, and a delayed write.
const grayMemory = 10 * time.Second

func (r *grayRun) judge(h healed, operators []node.VIPOrder) {
	now, o := h.at, h.VIPOrder
	if r.returned = r.returned || !o.Until.IsZero(); !o.Until.IsZero() {
		if !slices.ContainsFunc(r.injected, func(f grayInjection) bool { return f.on.Name == o.Replaces && f.till > now-grayMemory }) {
			r.wrong = append(r.wrong, "the VIP returned from a director that served")
		}
		return
	}
	justified := slices.ContainsFunc(r.injected, func(f grayInjection) bool {
		// No director can tell whether it has a hidden fault too, other than by trying.
		hidden := f.fault == grayACL
		// Without clients, probes stand for them.
		harmful := !slices.Contains(grayHarmless, f.fault) || f.fault == grayNoProbes && !r.hasClients
		// A check that fails anyway cannot show a real fault.
		masked := f.fault == grayFirewall && slices.ContainsFunc(r.injected, func(w grayInjection) bool {
			return w.fault == grayWrongFinding && w.on.Name == o.Node && w.from < f.from && w.till > f.from
		})
		hidden = hidden || f.fault == grayNoProbes || masked
		return f.on.Name == o.Replaces && f.from < now && f.till > now-grayMemory && harmful && (!f.shared || hidden)
	})
	switch {
	case !justified:
		r.wrong = append(r.wrong, "a needless move for "+o.Finding)
	case len(r.moves) > 0 && now-r.movedAt < 10*time.Minute:
		r.wrong = append(r.wrong, "a second move within ten minutes")
	case slices.ContainsFunc(operators, func(old node.VIPOrder) bool {
		return old.Until.IsZero() && (!old.Drains() || old.Node == o.Node)
	}):
		r.wrong = append(r.wrong, "a move overrules an operator")
	}
	r.moves, r.movedAt = append(r.moves, o), now
}

// disturb adds a fault or a pause, which may overlap with earlier ones.
func (r *grayRun) disturb() {
	faults := append(slices.Sorted(maps.Keys(grayLimits)), grayHarmless...)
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
	r := newGrayRun(t, seed, false)
	r.noise = []float64{0, 0.02}[seed%2]
	if r.hasClients {
		r.addNoise()
	}
	for range 1 + r.dice.IntN(4) {
		r.disturb()
	}
	r.run(45 * time.Second)
	return r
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

// A lasting fault of the owner alone moves the VIP in time, whatever other clients do. After the repair, the old owner waits for a minute.
func TestHealingTimes(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	first, n := graySeeds(40)
	faults, took := slices.Sorted(maps.Keys(grayLimits)), map[string][]time.Duration{}
	for seed := first; seed < first+n; seed++ {
		fault := faults[seed%uint64(len(faults))]
		// Probes cannot see the others, and no VIP moves for a fault that nobody suffers.
		seenByProbes := slices.Contains([]string{fitness.Gateway, grayFirewall, grayACL, grayNoServer}, fault)
		r := newGrayRun(t, seed, !seenByProbes)
		if r.hasClients { // without new clients, an old connection forbids the move
			r.addNoise()
			r.run(r.upTo(40 * time.Second))
		}
		old := r.owner()
		r.inject(fault, 90*time.Second, old)
		f := r.injected[0]
		if r.run(f.till - r.w.Now() + 59*time.Second); len(r.moves) != 1 || r.returned || r.owner() == old {
			t.Fatalf("-schedule %d: the VIP is on %s, which reports %+v\n%s", seed, r.owner().Name,
				r.owner().paths().m.Conditions(), &r.script)
		}
		if slices.ContainsFunc(old.paths().m.Conditions(), func(c node.Condition) bool { return c.Critical }) {
			t.Errorf("-schedule %d: the old owner still reports %+v", seed, old.paths().m.Conditions())
		}
		best := r.hosts[slices.IndexFunc(r.hosts, func(h *grayHost) bool { return h != old })] // by priority
		if r.owner() != best && fault != fitness.Loss {                                        // then the owner's reports reach the backups by chance
			t.Errorf("-schedule %d: %s moves the VIP to %s, and not to %s", seed, fault, r.owner().Name, best.Name)
		}
		if late := r.movedAt - f.from - grayLimits[fault]; late > 0 {
			t.Errorf("-schedule %d: the move is %v late\n%s", seed, late, &r.script)
		}
		took[fault] = append(took[fault], (r.movedAt - f.from).Round(100*time.Millisecond))
		r.run(45 * time.Second)
		if returns := r.settings == "" && fault != grayACL; (r.owner() == old) != returns {
			t.Errorf("-schedule %d: after the repair, the VIP is on %s\n%s", seed, r.owner().Name, &r.script)
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(took)) {
		all := slices.Sorted(slices.Values(took[fault]))
		t.Logf("%s: median %v, longest %v, %d runs", fault, all[len(all)/2], all[len(all)-1], len(all))
		if spare := grayLimits[fault] - all[len(all)-1]; fault == fitness.Gateway && spare < 3*time.Second {
			t.Errorf("%s: only %v remain for a busy host and the client's retry", fault, spare)
		}
	}
}

// No change that costs no client makes an owner's finding more than a note, or a backup unfit.
func TestHarmlessChanges(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	first, n := graySeeds(30)
	for seed := first; seed < first+n; seed++ {
		r, change := newGrayRun(t, seed, true), grayHarmless[seed%uint64(len(grayHarmless))]
		backups := slices.DeleteFunc(slices.Clone(r.hosts), func(h *grayHost) bool { return h == r.owner() })
		choices := [][]*grayHost{r.hosts, {r.owner()}, backups}
		if change == grayWrongFinding { // no connection can refute it on a backup alone
			choices = choices[:2]
		}
		hosts := choices[r.dice.IntN(len(choices))]
		r.addNoise()
		r.run(noiseBegins)
		r.inject(change, time.Hour, hosts...)
		r.run(25 * time.Second)
		for range 20 {
			r.run(3 * time.Second)
			for _, h := range r.hosts {
				alarms := slices.DeleteFunc(h.paths().m.Conditions(), func(c node.Condition) bool {
					return c.Remark || c.Kind == node.EventPathProbe || r.mayAlarm(c)
				})
				if unfit := h.proc.m.Status()[0].Fitness.Host; len(alarms)+unfit.Len()+len(r.moves) > 0 {
					t.Fatalf("-schedule %d: %s has %+v, %v\n%s", seed, h.Name, alarms, unfit, &r.script)
				}
			}
		}
	}
}
