package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/internal/harness/testenv"
	"quorate/internal/rules/forecast"
	"quorate/node/directors"
)

// A forecastRun takes a settled cluster through random changes, and compares each forecast with what follows.
type forecastRun struct {
	*schedule
	failing map[string]bool // the script, by director
	drained string
	weight  int
	below   int // the priority below which a director preempts; 0 with nopreempt
}

// TestForecasts checks what drain, failover, their undoing and status predict. It also checks that no VIP stays
// with an owner whose check fails if keepalived would move it.
func TestForecasts(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	n := testenv.SoakSize[int64](100, 10_000)
	if *schedules != 0 {
		n = int64(*schedules)
	}
	failed := 0
	for k := range uint64(n) {
		seed := testenv.SoakSeeds(uint64(n)) + k + 1
		if *scheduleSeed != 0 && seed != *scheduleSeed {
			continue
		}
		r := &forecastRun{schedule: newSchedule(t, seed), failing: map[string]bool{}}
		r.begin(seed)
		for step := 0; step < 6 && len(r.wrong) == 0; step++ {
			r.change()
			r.checkRest()
		}
		if len(r.wrong) > 0 {
			t.Errorf("-schedule %d: %s\n%s", seed, r.wrong[0], &r.script)
			if failed++; failed == 10 {
				return
			}
		}
	}
}

func (r *forecastRun) pick(list ...string) string { return list[r.dice.IntN(len(list))] }

func (r *forecastRun) begin(seed uint64) {
	r.nodes = []string{"d1", "d2", "d3", "d4"}[:2+r.dice.IntN(3)]
	r.do("world nodes=(%s) real=(rs1,rs2) seed=%d", strings.Join(r.nodes, ","), seed)
	r.dice.Shuffle(len(r.nodes), func(a, b int) { r.nodes[a], r.nodes[b] = r.nodes[b], r.nodes[a] })
	r.weight, r.below = []int{-10, -45, -100}[r.dice.IntN(3)], []int{255, 255, 0, 150}[r.dice.IntN(4)]
	r.settings = map[int]string{0: " nopreempt\n", 150: " preempt_below 150\n"}[r.below] +
		fmt.Sprintf(" track_script {\n chk weight %d\n }\n", r.weight)
	r.grouped = r.dice.IntN(3) == 0
	if r.dice.IntN(2) == 0 {
		r.cluster = "virtual_server 10.0.0.100 80 {\n protocol TCP\n lb_kind DR\n delay_loop 2\n retry 1\n delay_before_retry 1\n"
		for _, a := range []string{"221", "222"} {
			r.cluster += " real_server 10.0.0." + a + " 80 {\n TCP_CHECK {\n connect_timeout 1\n }\n }\n"
		}
		r.cluster += "}"
	}
	r.push("")
	r.observer = newObserver(r.s.World())
	r.do("run 15s")
}

func (r *forecastRun) director(name string) forecast.Director {
	d := r.w.members[slices.IndexFunc(r.w.members, func(d *daemon) bool { return d.Name == name })]
	return forecast.Director{Name: name, Instances: d.proc.m.Status(), Trackers: d.proc.m.Trackers()}
}

func (r *forecastRun) owner() string {
	owners := slices.DeleteFunc(slices.Clone(r.nodes),
		func(name string) bool { return r.director(name).Instance("VI_1").State != "MASTER" })
	return strings.Join(owners, " and ")
}

func (r *forecastRun) wrongIf(wrong bool, format string, args ...any) {
	if wrong {
		r.wrong = append(r.wrong, fmt.Sprintf(format, args...))
	}
}

// change makes one change, and lets the cluster settle.
func (r *forecastRun) change() {
	name := r.pick(r.nodes...)
	switch r.dice.IntN(7) {
	case 0, 1:
		r.failing[name] = !r.failing[name]
		r.do("script %s chk exit=%d", name, map[bool]int{true: 1}[r.failing[name]])
	case 2:
		r.do("%s", r.pick("cut "+name+">rs1", "cut "+name+">rs2", "cut "+name+">rs1 "+name+">rs2", "heal", "server rs1 refuse"))
	case 3:
		r.moveAndUndo("failover VI_1 "+name, "failover VI_1 undo")
	case 4:
		r.moveAndUndo("failover VI_1", "failover VI_1 undo")
	case 5:
		r.moveAndUndo("drain "+r.owner(), "undrain "+r.owner())
	case 6:
		if r.drained != "" {
			r.move("undrain " + r.drained)
			r.drained = ""
		} else if _, done := r.move("drain " + name); done {
			r.drained = name
		}
	}
	r.do("run 10s")
}

// move runs a command, and compares the owner with the one that it has named. done is false if it was refused.
func (r *forecastRun) move(command string) (m directors.Move, done bool) {
	want := r.owner()
	reports, _ := r.ask(r.w.members[0])
	next := health.Merge(r.w.members[0].Name, reports, r.wall(r.w.Now())).VIPs
	if _, err := r.s.Exec(command, ""); err != nil {
		return m, false
	}
	fmt.Fprintf(&r.script, "%s\n  %+v\n", command, r.w.forecast)
	if at := slices.IndexFunc(r.w.forecast, func(m directors.Move) bool { return m.Instance == "VI_1" }); at >= 0 {
		m = r.w.forecast[at]
		if first := next[len(next)-1].Next[0].Node; command == "drain "+want || command == "failover VI_1" {
			r.wrongIf(first != m.To, "%s names %s, but NEXT IN LINE begins with %s", command, m.To, first)
		}
		want = m.To
	}
	r.do("run 20s")
	r.wrongIf(r.owner() != want, "after %q the owner is %s, but the forecast was %s", command, r.owner(), want)
	return m, true
}

func (r *forecastRun) moveAndUndo(command, undo string) {
	if r.drained == r.owner() {
		return
	}
	m, done := r.move(command)
	if done {
		r.move(undo)
	}
	r.wrongIf(done && m.From != "" && m.Back != (r.owner() == m.From),
		"%q said that the return of the VIP is %v, but %s is the owner", command, m.Back, r.owner())
}

// checkRest checks a settled cluster.
func (r *forecastRun) checkRest() {
	if !slices.Contains(r.nodes, r.owner()) {
		r.wrongIf(true, "the owners are %q", r.owner())
		return
	}
	owner := r.director(r.owner())
	for k, name := range r.nodes {
		r.wrongIf(forecast.Preempts(r.director(name), owner, "VI_1") == forecast.None, "%s should preempt %s", name, owner.Name)
		theirs := owner.Instance("VI_1").Priority
		wouldPreempt := name != r.drained && !r.failing[name] && theirs < min(200-30*k, r.below)
		r.wrongIf(r.failing[owner.Name] && wouldPreempt, "%s keeps the VIP from %s although its check fails", owner.Name, name)
	}
}
