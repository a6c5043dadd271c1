package sim

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/api"
	"quorate/api/health"
	"quorate/api/overview"
	"quorate/api/why"
	"quorate/internal/harness/testenv"
	"quorate/internal/rules/problem"
	"quorate/node"
)

var (
	schedules    = flag.Int("schedules", 0, "number of schedules in TestDiagnosis")
	scheduleSeed = flag.Uint64("schedule", 0, "run only this schedule of TestDiagnosis, and print it")
)

// faultKind is a fault with its true cause. In the verbs, %s is the victim.
type faultKind struct {
	inject, repair string
	truth, back    []problem.Reason // of the move that it causes, and of the move after its repair
	splits         bool             // two directors may really answer for the VIP
}

func reasons(r ...problem.Reason) []problem.Reason { return r }

var faultKinds = []faultKind{
	{"crash %s", "start %s", reasons(problem.HostDown), reasons(problem.Started), false},
	{"kill %s", "start %s", reasons(problem.Killed), reasons(problem.Started), false},
	{"stop %s", "start %s", reasons(problem.Stopped), reasons(problem.Started), false},
	{"pause %s", "resume %s", reasons(problem.Stalled), nil, false},
	{"host-pause for=30s %s", "", reasons(problem.Stalled), nil, false},
	{"nic %s down", "nic %s up", reasons(problem.LinkDown), reasons(problem.LinkUp), false},
	{"split {%s}/{*}", "heal", reasons(problem.Partition), nil, true},
	{"filter %s on", "filter %s off", reasons(problem.SendFailed, problem.Firewall), nil, true},
	{"filter %s closed", "filter %s off", reasons(problem.Firewall, problem.SendFailed), nil, true},
	{"script %s chk exit=1", "script %s chk exit=0", reasons(problem.CheckFailed), reasons(problem.CheckRecovered), false},
	{"drain %s", "undrain %s", reasons(problem.Drain), reasons(problem.Undrain), false},
	{"failover VI_1 %s", "failover VI_1 undo", reasons(problem.Failover), reasons(problem.FailoverEnded), false},
	{"push", "push", reasons(problem.Push), reasons(problem.Push), false}, // it lowers the victim's priority
}

// operatorFaults is the number of faultKinds, at their end, that need cluster quorum and a spare director.
const operatorFaults = 3

type injected struct {
	faultKind
	victim     string
	from, till time.Duration // till is 0 while it lasts
}

// schedule is one run: a cluster, up to two faults, and their repair.
type schedule struct {
	*observer
	t        *testing.T
	s        *Session
	dice     *rand.Rand
	nodes    []string // by descending priority
	settings string   // of the instance
	cluster  string
	grouped  bool // VI_1 is the second instance of a sync group
	slower   int  // waits are this many times longer, for a long advert interval
	faults   []*injected
	script   strings.Builder
	wrong    []string // false claims
}

func (c *schedule) do(format string, args ...any) {
	line, input, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
	out, err := c.s.Exec(line, input)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, &c.script)
	}
	if line != "run 1s" || out != "ok\n" {
		fmt.Fprintf(&c.script, "%s\n%s", strings.TrimSpace(line+"\n"+input), strings.TrimPrefix("\n"+out, "\nok"))
	}
	if c.observer != nil {
		c.collect()
	}
}

func (c *schedule) wait(seconds int) {
	for range seconds * max(c.slower, 1) {
		c.do("run 1s")
		c.sample()
	}
}

// push pushes the configuration, in which one director may have a priority below all others.
func (c *schedule) push(lowered string) {
	var priorities strings.Builder
	for k, name := range c.nodes {
		fmt.Fprintf(&priorities, " @%s priority %d\n", name, map[bool]int{false: 200 - 30*k, true: 10}[name == lowered])
	}
	instance := func(n int) string {
		return fmt.Sprintf("\nvrrp_instance VI_%d {\n interface eth0\n virtual_router_id %d\n%s%s virtual_ipaddress {\n"+
			"  10.0.0.%d\n }\n}", n, 50+n, &priorities, c.settings, 101-n)
	}
	instances := instance(1)
	if c.grouped {
		instances = "\nvrrp_sync_group G {\n group {\n  VI_0\n  VI_1\n }\n sync_group_tracking_weight\n}" +
			instance(0) + instances
	}
	c.do("push\n%s\nvrrp_script chk {\n script /bin/true\n interval 1\n}%s", c.cluster, instances)
}

func (c *schedule) apply(f *injected, verb, lowered string) {
	switch {
	case verb == "push":
		c.push(lowered)
	case verb != "":
		c.do("%s", strings.ReplaceAll(verb, "%s", f.victim))
	}
}

func (c *schedule) inject(k faultKind, victim string) {
	c.do("run %dms", 1+c.dice.IntN(999))
	f := &injected{faultKind: k, victim: victim, from: c.w.Now()}
	c.faults = append(c.faults, f)
	c.apply(f, k.inject, victim)
}

// owner returns the newest MASTER that has not stepped down or, if all have, the last one.
func (c *schedule) owner() (last string) {
	left := map[string]bool{}
	for _, e := range slices.Backward(c.w.Journal()) {
		switch {
		case e.Kind != EventReport:
		case e.Entry.Event == node.EventVRRPMaster && !left[e.Host]:
			return e.Host
		case e.Entry.Event == node.EventVRRPMaster:
			last = cmp.Or(last, e.Host)
		case e.Entry.From == "MASTER":
			left[e.Host] = true
		}
	}
	return last
}

// run plays the schedule, and calls look during the faults and after their repair.
func (c *schedule) run(seed uint64, look func(repaired bool)) {
	pick := func(list ...string) string { return list[c.dice.IntN(len(list))] }
	count := []int{0, 1, 1, 1, 1, 1, 1, 2, 2, 2}[c.dice.IntN(10)]
	c.nodes = []string{"d1", "d2", "d3", "d4", "d5"}[:max(2+c.dice.IntN(3), count*2+count/2)]
	c.do("world nodes=(%s) seed=%d", strings.Join(c.nodes, ","), seed)
	c.dice.Shuffle(len(c.nodes), func(i, j int) { c.nodes[i], c.nodes[j] = c.nodes[j], c.nodes[i] })
	c.settings = pick("", "", " nopreempt\n") + " track_script {\n  chk" + pick("", " weight -150") + "\n }\n"
	switch seed % 8 {
	case 1:
		c.grouped = true
	case 3:
		c.settings, c.slower = c.settings+" advert_int 3\n", 2
	case 5:
		c.settings += " version 3\n advert_int 0.3\n"
	}
	if c.cluster = pick("", "dead_interval 0.3", "takeover quorum"); len(c.nodes) == 2 && c.cluster == "takeover quorum" {
		c.cluster = "takeover vrrp"
	}
	c.cluster = "cluster {\n " + c.cluster + "\n}"
	c.push("")
	c.observer = newObserver(c.s.World())
	c.wait(15)
	for n := range count {
		k := faultKinds[c.dice.IntN(len(faultKinds)-n*operatorFaults)]
		healthy := slices.DeleteFunc(slices.Clone(c.nodes), func(name string) bool {
			return n > 0 && name == c.faults[0].victim || name == c.owner()
		})
		victim := c.owner()
		if c.dice.IntN(4) == 0 || k.truth[0] == problem.Failover || n > 0 && victim == c.faults[0].victim {
			victim = pick(healthy...)
		}
		if n > 0 && k.repair == "heal" && c.faults[0].repair == "heal" { // a second split would replace the first
			k = faultKinds[0]
		}
		c.inject(k, victim)
		if c.wait([]int{0, 2, 14}[c.dice.IntN(3)] * (count - 1 - n)); n == count-1 {
			c.wait(14)
		}
	}
	look(false)
	for _, f := range c.faults {
		for f.repair == "" && c.w.Host(f.victim).k.Frozen() {
			c.wait(1)
		}
		if f.truth[0] != problem.Failover || c.w.orders != nil {
			c.apply(f, f.repair, "")
		}
		f.till = c.w.Now()
		c.wait(12)
	}
	c.wait(30 * min(count, 1))
	look(true)
}

func (c *schedule) isFalse(format string, args ...any) {
	c.wrong = append(c.wrong, fmt.Sprintf(format, args...))
}

// fits reports whether a cause names a fault's victim and one of the given reasons.
func fits(cause problem.Cause, victim string, truth []problem.Reason) bool {
	return (cause.Director == victim || cause.Peer == victim || cause.Generation > 0) &&
		slices.ContainsFunc(cause.Reasons, func(r problem.Reason) bool { return slices.Contains(truth, r) })
}

// checkStatus compares the problems with the faults, and reports whether one of them names the first victim.
func (c *schedule) checkStatus(st *health.Status, repaired bool) (named bool) {
	for _, p := range st.Problems {
		switch {
		case p.Verdict != health.Healthy && (repaired || len(c.faults) == 0):
			c.isFalse("%s reports without a fault: %s", st.From, p.Text)
		case len(p.Cause.Reasons) > 0 &&
			!slices.ContainsFunc(c.faults, func(f *injected) bool { return fits(p.Cause, f.victim, f.truth) }):
			c.isFalse("%s blames %+v: %s", st.From, p.Cause, p.Text)
		case p.Code == problem.TwoOwners && !slices.ContainsFunc(c.faults, func(f *injected) bool { return f.splits }):
			c.isFalse("%s reports a split brain: %s", st.From, p.Text)
		}
		named = named || len(c.faults) > 0 && (p.Concerns(c.faults[0].victim) || p.Cause.Director == c.faults[0].victim)
	}
	return named
}

// checkMove compares the explanation of a takeover with the faults of the two directors involved. It returns
// whether a fault caused the move.
func (c *schedule) checkMove(from string, took node.Entry, story *why.Story) (byFault bool) {
	if story.Transition.To == "MASTER" { // it skips an owner that gave way at once
		took = story.Transition
	}
	at, before := time.Duration(took.Time.UnixNano())-epoch, ""
	for _, e := range c.w.Journal() {
		if e.Kind == EventReport && e.Entry.Event == node.EventVRRPMaster && e.At < at && e.Host != took.Node {
			before = e.Host
		}
	}
	for _, f := range c.faults {
		involved := f.victim == took.Node || f.victim == before || f.victim == story.From && c.w.Host(f.victim) != nil && at > f.from
		switch {
		case at < f.from || !involved && f.truth[0] != problem.Push:
		case fits(story.Cause, f.victim, f.truth):
			return true
		case f.till > 0 && at >= f.till-time.Second && fits(story.Cause, f.victim, f.back):
			return false
		}
	}
	// These two are true in themselves, but explain no fault.
	preferred := slices.Equal(story.Cause.Reasons, reasons(problem.Priority)) &&
		(took.Reason == "preempt" || slices.Index(c.nodes, took.Node) < slices.Index(c.nodes, cmp.Or(story.From, before)))
	expired := slices.Contains(story.Cause.Reasons, problem.LeaseLost) && slices.ContainsFunc(c.w.Journal(), func(e Event) bool {
		ago := story.Transition.Time.Sub(c.wall(e.At))
		return e.Host == story.Cause.Director && e.Entry.Reason == "no-lease" && ago >= 0 && ago < 10*time.Second
	})
	if len(story.Cause.Reasons) > 0 && !preferred && !expired {
		c.isFalse("%s explains the takeover of %s at %v by %+v: %s", from, took.Node, at, story.Cause, story.Because)
	}
	return false
}

type score struct{ runs, claims, moved, exact, faults, named int }

// judge asks every running director.
func (c *schedule) judge(repaired bool, total *score, vague map[string]int) {
	named, moved, exact := false, false, false
	for _, d := range c.w.members {
		if !d.works() {
			continue
		}
		reports, ev := c.ask(d)
		st := health.Merge(d.Name, reports, c.wall(c.w.Now()))
		named = c.checkStatus(st, repaired) || named
		total.claims += len(st.Problems)
		for _, e := range ev.Entries {
			if len(c.faults) == 0 || e.Event != node.EventVRRPMaster || e.From == "INIT" || e.Time.Before(c.wall(c.faults[0].from)) {
				continue
			}
			story, err := why.Takeover(ev, e)
			if err != nil {
				c.t.Fatal(err)
			}
			total.claims++
			if byFault := c.checkMove(d.Name, e, story); !moved {
				moved, exact = true, byFault && len(story.Cause.Reasons) == 1
			}
		}
		// LAST MOVE is the answer of why.
		if why.Annotate(st, ev); repaired && len(st.VIPs) > 0 {
			story, err := why.Explain(ev, st.VIPs[0].Instance, 0)
			if err != nil || story.Because != st.VIPs[0].Because {
				c.isFalse("%s: status says %q, but why says %+v", d.Name, st.VIPs[0].Because, story)
			}
			for _, name := range map[bool][]string{true: {"G", "VI_1"}}[c.grouped && err == nil] {
				other, err := why.Explain(ev, name, 0)
				if err != nil {
					c.t.Fatal(err)
				}
				// One instance's journal may allow a more exact cause.
				if len(c.faults) == 1 && len(story.Cause.Reasons) > 0 && !slices.ContainsFunc(other.Cause.Reasons,
					func(r problem.Reason) bool { return slices.Contains(story.Cause.Reasons, r) }) {
					c.isFalse("%s: a sync group moved because %q, but %s because %q", d.Name, story.Because, name, other.Because)
				}
			}
		}
	}
	switch {
	case len(c.faults) != 1:
	case !repaired && c.faults[0].truth[0] != problem.Push:
		if total.faults++; named {
			total.named++
		} else {
			vague["not in status: "+c.faults[0].inject]++
		}
	case repaired && moved:
		if total.moved++; exact {
			total.exact++
		} else {
			vague["no exact cause: "+c.faults[0].inject]++
		}
	}
}

func newSchedule(t *testing.T, seed uint64) *schedule {
	return &schedule{t: t, s: &Session{}, dice: rand.New(rand.NewPCG(seed, 48))}
}

// TestDiagnosis compares what status and why say with the faults that were injected.
func TestDiagnosis(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	first, n := uint64(1), uint64(300)
	if *scheduleSeed != 0 {
		first, n = *scheduleSeed, 1
	} else if *schedules != 0 {
		n = uint64(*schedules)
	} else if testenv.Soak() {
		n = 10000
		first += testenv.SoakSeeds(n)
	}
	total, vague := score{}, map[string]int{}
	for seed := first; seed < first+n; seed++ {
		if testenv.Soak() && *scheduleSeed == 0 && !testenv.SoakTakes(int(seed)) {
			continue
		}
		c := newSchedule(t, seed)
		c.run(seed, func(repaired bool) { c.judge(repaired, &total, vague) })
		if total.runs++; len(c.wrong) > 0 {
			var faults []string
			for _, f := range c.faults {
				faults = append(faults, fmt.Sprintf(f.inject+"%.0s", f.victim, ""))
			}
			t.Errorf("-schedule %d %q: %s", seed, faults, c.wrong[0])
		}
		if *scheduleSeed != 0 {
			t.Log(c.script.String(), strings.Join(c.wrong, "\n"))
		}
	}
	t.Logf("%d schedules, %d claims. Single faults: status names the director in %d of %d, and why the exact cause in "+
		"%d of %d after recovery. %v", total.runs, total.claims, total.named, total.faults, total.exact, total.moved, vague)
	if total.exact*100 < total.moved*95 {
		t.Error("fewer than 95 % of the causes are exact")
	}
}

// These schedules of longer searches once failed.
func TestDiagnosisRegressions(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"the owner's firewall closes after the takeover":          630306619189,
		"a firewall closes, and the successor loses its link":     630306635847,
		"a firewall closes on a director that asks for the lease": 445,
		"a backup stalls while the store elects a leader":         630306684380,
		"both directors take over at the start":                   630306712547,
		"a request for the lease crosses an advert":               630306603648,
	} {
		t.Run(name, func(t *testing.T) {
			c := newSchedule(t, seed)
			c.run(seed, func(repaired bool) { c.judge(repaired, &score{}, map[string]int{}) })
			if len(c.wrong) > 0 {
				t.Errorf("-schedule %d: %s", seed, c.wrong[0])
			}
		})
	}
}

// A backup that is cut off takes over. The journals show that the owner had no fault.
func TestIsolatedBackupIsTheCause(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{630306672499, 630306676231, 630306670483} {
		c, total := newSchedule(t, seed), score{}
		c.run(seed, func(repaired bool) { c.judge(repaired, &total, map[string]int{}) })
		if total.exact != 1 || len(c.wrong) > 0 {
			t.Errorf("-schedule %d: %d exact causes, want 1; false claims: %q", seed, total.exact, c.wrong)
		}
	}
}

// decisions is everything that programs take from a diagnosis.
func decisions(name string, reports []health.Report, ev *api.Events, now time.Time) string {
	st := health.Merge(name, reports, now)
	why.Annotate(st, ev)
	all := map[string]bool{string(st.Verdict): true}
	for _, p := range st.Problems {
		for _, k := range p.Keys() {
			all[fmt.Sprint(k, p.Verdict, p.Impact, p.ExplainedBy, p.Remedies, problem.Lookup(p.Code).RollsBack())] = true
		}
	}
	for _, l := range st.VIPs {
		all[fmt.Sprint(l.Cause, l.From, l.Owner, l.Next)] = true
	}
	page := overview.New(overview.Input{Status: st, Events: ev})
	for _, todo := range slices.Concat(page.Todos, page.Remarks) {
		all[fmt.Sprint(todo.Command)] = true
	}
	m := alert.New(0, nil)
	m.Step(0, alert.Role{Sends: true})
	for at := range 20 {
		m.Step(time.Duration(at)*time.Second, alert.Looked{Status: st})
		for _, a := range m.Ready() {
			if s, ok := a.(alert.Send); ok {
				for _, a := range s.Alerts {
					all[fmt.Sprint(a.Key, a.Code, a.Severity, a.Cause)] = true
				}
			}
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(all)), "\n")
}

// With every message replaced by noise, keys, rollback flags, buttons, alerts and causes stay the same.
func TestDiagnosisIgnoresText(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for seed := range uint64(60) {
		c := newSchedule(t, seed+1)
		c.run(seed+1, func(bool) {
			for _, d := range slices.DeleteFunc(slices.Clone(c.w.members), func(d *daemon) bool { return !d.works() }) {
				var got [2]string
				for k, noise := range []func(string) string{nil, func(string) string { return fmt.Sprintf("%x", rand.Uint64()) }} {
					c.noise = noise
					reports, ev := c.ask(d)
					got[k] = decisions(d.Name, reports, ev, c.wall(c.w.Now()))
				}
				if got[0] != got[1] {
					t.Fatalf("schedule %d on %s:\n%s\n\nwith noise:\n%s", seed+1, d.Name, got[0], got[1])
				}
			}
		})
	}
}
