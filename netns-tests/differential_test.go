package netnstests

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"quorate/internal/harness/testenv"
)

const (
	// lossMargin is how much more than keepalived quorate may lose.
	lossMargin = 100 * time.Millisecond
	// fastLimit is the most that a silent owner may cost with fast takeover.
	fastLimit = 350 * time.Millisecond
	// neighbourRate is the most ARP and ND frames that a director may send per second.
	neighbourRate = 2
)

var waveSize = flag.Int("wave", 6, "how many trials of TestDifferential run at the same time")

// phases are the times from an advert to the fault. They are chosen so that no fault ends at the
// moment when a VRRP timer expires.
var phases = []time.Duration{100 * time.Millisecond, 450 * time.Millisecond, 850 * time.Millisecond}

// trial is one fault, played with one configuration at one phase on all contenders.
type trial struct {
	setup setup
	fault fault
	phase time.Duration
}

func (tr trial) name() string {
	return fmt.Sprintf("%s/%s/%v", tr.setup.name, tr.fault.name, tr.phase)
}

// trials lists what to play with the given setups: each fault with the setups that it names, or
// in a soak this round's part of the whole table.
func trials(setups ...setup) (list []trial) {
	row := 0
	for i, f := range faults() {
		for j, s := range setups {
			for k, phase := range phases {
				rotating := k == (i+j)%len(phases)
				taken := rotating && slices.Contains(f.short, s.name)
				if testenv.Soak() && (rotating || s.allPhases) && (!s.ipvs || f.inGuest) {
					taken = testenv.SoakTakes(row)
					row++
				}
				if taken {
					list = append(list, trial{s, f, phase})
				}
			}
		}
	}
	return list
}

// No fault costs quorate's clients more than keepalived's. The test is not parallel, because the
// load of other labs would widen its margin.
func TestDifferential(t *testing.T) {
	needLab(t)
	testenv.Need(t, "keepalived", "nft")
	var table resultTable
	w := newWave()
	for _, tr := range trials(setups...) {
		w.add(t, tr.name(), func(t *testing.T, ready, measured func()) {
			table.add(tr, tr.run(t, contenders, ready, measured))
		})
		if w.size == *waveSize {
			w.run()
			w = newWave()
		}
	}
	w.run()
	t.Log(table.format(contenders))
}

// The same comparison for fast takeover with connections through the kernel's IPVS. A guest has one
// slow processor, so it runs one trial at a time, on two contenders.
func TestDifferentialOnIPVS(t *testing.T) {
	t.Parallel()
	players := []contender{{kindCluster, 2}, {kindKeepalived, 2}}
	for _, tr := range trials(ipvsSetup) {
		t.Run(tr.name(), func(t *testing.T) {
			if !inGuest(t) {
				return
			}
			var table resultTable
			table.add(tr, tr.run(t, players, func() {}, func() {}))
			t.Log(table.format(players))
		})
	}
}

// wave runs subtests side by side. Building and removing labs takes much CPU time, so no subtest
// does either while another one measures.
type wave struct {
	size                   int
	full                   chan struct{}
	ready, measured, ended sync.WaitGroup
}

func newWave() *wave { return &wave{full: make(chan struct{})} }

// add starts a subtest unless -run excludes it. Its two functions wait until all subtests of the
// wave have called them or ended.
func (w *wave) add(t *testing.T, name string, body func(t *testing.T, ready, measured func())) {
	selected := make(chan bool, 2)
	w.ended.Go(func() {
		defer func() { selected <- false }()
		t.Run(name, func(t *testing.T) {
			w.ready.Add(1)
			w.measured.Add(1)
			ready, measured := sync.OnceFunc(w.ready.Done), sync.OnceFunc(w.measured.Done)
			defer ready()
			defer measured()
			selected <- true
			<-w.full
			body(t, func() { ready(); w.ready.Wait() }, func() { measured(); w.measured.Wait() })
		})
	})
	if <-selected {
		w.size++
	}
}

func (w *wave) run() {
	close(w.full)
	w.ended.Wait()
}

// run plays the trial on all players at once and compares each with keepalived of the same size.
func (tr trial) run(t *testing.T, players []contender, ready, measured func()) []outcome {
	groups := make([]*group, len(players))
	outcomes := make([]outcome, len(players))
	each := func(f func(i int)) {
		var wg sync.WaitGroup
		for i := range players {
			wg.Go(func() { f(i) })
		}
		wg.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	each(func(i int) { groups[i] = newGroup(t, players[i], tr.setup) })
	ready()
	each(func(i int) { outcomes[i] = groups[i].play(tr.fault, tr.phase) })
	measured()
	for i, g := range groups {
		ref := slices.Index(players, contender{kindKeepalived, g.size})
		var problems []string
		if i != ref {
			problems = outcomes[i].worseThan(outcomes[ref])
		}
		if g.kind == kindCluster && tr.setup.virtualServer && tr.fault.silentOwner {
			problems = append(problems, outcomes[i].notFast()...)
		}
		g.blameless = len(problems) == 0
		if !g.blameless {
			outcomes[i].failed = true
			t.Errorf("%v: %s\nfault at %s\nits frames:\n%skeepalived's frames:\n%s", g.contender,
				strings.Join(problems, "; "), g.began.Format("15:04:05.000"), outcomes[i].frames,
				outcomes[ref].frames)
		}
	}
	return outcomes
}

// outcome is what a fault cost one contender.
type outcome struct {
	lost   time.Duration // unanswered pings times their interval
	unsent time.Duration // time next to lost pings in which the client was not scheduled
	noise  time.Duration // the longest delay of the client or of a step of the fault

	broken    error         // why one of them ended
	moves     int           // how often another director announced the VIP
	away      time.Duration // how long the last announcement was not the first owner's
	twoOwners bool          // a director advertised again after another one had

	scripts   map[string]int // runs by "host keyword"
	neighbour float64        // ARP and ND frames per second of the busiest director
	refused   error          // a command of the fault that failed
	frames    string         // adverts and announcements, for the failure message
	failed    bool
}

// worseThan lists the ways in which o is worse than keepalived's outcome. Delays of the test itself
// never count against either side.
func (o outcome) worseThan(ref outcome) (problems []string) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	margin := lossMargin + o.noise + ref.noise
	if o.lost > ref.lost+ref.unsent+margin {
		add("lost %v, keepalived %v (margin %v)", o.lost, ref.lost, (ref.unsent + margin).Round(time.Millisecond))
	}
	// If keepalived's VIP was elsewhere for as long, its connections survived only because no
	// segment was sent in that time.
	luck := ref.moves > 0 && o.away <= ref.away+margin
	if o.broken != nil && ref.broken == nil && !luck {
		add("broke a connection that keepalived keeps: %v", o.broken)
	}
	for script, n := range o.scripts {
		required := o.twoOwners && strings.HasSuffix(script, " notify_master_rx_lower_pri")
		if n > ref.scripts[script] && !required {
			add("%s ran %d times, under keepalived %d times", script, n, ref.scripts[script])
		}
	}
	if o.neighbour > neighbourRate {
		add("a director sent %.1f ARP or ND frames per second, want at most %d", o.neighbour, neighbourRate)
	}
	if o.refused != nil && ref.refused == nil {
		add("%v", o.refused)
	}
	slices.Sort(problems)
	return problems
}

// notFast lists the ways in which o misses what fast takeover promises for a silent owner.
func (o outcome) notFast() (problems []string) {
	if o.lost > fastLimit+o.noise {
		problems = append(problems, fmt.Sprintf("fast takeover lost %v, want at most %v", o.lost, fastLimit))
	}
	if o.broken != nil {
		problems = append(problems, fmt.Sprintf("fast takeover broke a connection: %v", o.broken))
	}
	return problems
}

// String is a cell of the result table.
func (o outcome) String() string {
	text := fmt.Sprintf("%.2f", o.lost.Seconds())
	if o.moves > 0 {
		text += fmt.Sprintf(" %dm", o.moves)
	}
	scripts := 0
	for _, n := range o.scripts {
		scripts += n
	}
	if scripts > 0 {
		text += fmt.Sprintf(" %dn", scripts)
	}
	if o.broken != nil {
		text += " tcp"
	}
	if o.failed {
		text += " FAIL"
	}
	return text
}

// resultTable collects the outcomes of trials that run at the same time.
type resultTable struct {
	mu   sync.Mutex
	rows []string
}

func (r *resultTable) add(tr trial, outcomes []outcome) {
	row := fmt.Sprintf("%s\t%s\t%v", tr.fault.name, tr.setup.name, tr.phase)
	var noise time.Duration
	var neighbour float64
	for _, o := range outcomes {
		row += "\t" + o.String()
		noise, neighbour = max(noise, o.noise), max(neighbour, o.neighbour)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rows = append(r.rows, fmt.Sprintf("%s\t%.1f\t%v\n", row, neighbour, noise.Round(time.Millisecond)))
}

func (r *resultTable) format(players []contender) string {
	var b strings.Builder
	b.WriteString("seconds without service; m: moves, n: notify scripts, tcp: a connection broke\n")
	w := tabwriter.NewWriter(&b, 0, 0, 1, ' ', tabwriter.Debug)
	fmt.Fprint(w, "fault\tsetup\tphase")
	for _, c := range players {
		fmt.Fprintf(w, "\t%v", c)
	}
	fmt.Fprint(w, "\tARP/s\tnoise\n")
	slices.Sort(r.rows)
	fmt.Fprint(w, strings.Join(r.rows, ""))
	_ = w.Flush()
	return b.String()
}
