package netnstests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/netns-tests/scenarios"
	"quorate/sim"
	"quorate/sim/netns"
	"quorate/sim/real"
	"quorate/sim/scenario"
)

// played are the scenarios that CI plays with real daemons; "clusterctl sim run --backend netns
// all" plays every one.
var played = []string{
	"push-leader-dies", "push-adds-vip", "owner-crash", "graceful-stop", "stalled-owner", "killed-daemon",
	"partition-and-heal", "one-way-cut", "deaf-backup",
	"vrid-conflict-same-vip", "vrid-conflict-interval", "stranger-other-vips", "duplicate-vip",
	"arp-poisoned",
	"vip-deleted-by-hand", "nopreempt-fault", "crash-loop", "two-segments", "sync-group", "half-open-port",
	"address-table-full", "built-in-check",
	"advert-larger-than-mtu", "unicast-peers", "ah-authentication", "link-and-script",
	"igmp-snooping-no-querier",
	"sync-group-split", "owner-crash-ipv6", "dual-stack",
	"operator-drains", "operator-beside-keepalived",
}

// part is a scenario to play, with the directors that run keepalived.
type part struct {
	name     string
	programs map[string]string
	fails    string // what must go wrong, a regular expression; empty: nothing
	guests   bool   // each director is a guest with a kernel of its own
}

func (p part) String() string {
	name := p.name
	for _, node := range slices.Sorted(maps.Keys(p.programs)) {
		name += "-" + node + "-" + p.programs[node]
	}
	return name
}

// takes is how long the scenario runs, without the time that its daemons need to start.
func (p part) takes(t *testing.T) (d time.Duration) {
	b, err := scenarios.FS.ReadFile(p.name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	f, err := scenario.Parse(p.name, string(b))
	if err != nil {
		t.Fatal(err)
	}
	steps, err := f.Steps()
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range steps {
		if run, ok := step.Args.(scenario.Run); ok {
			d += run.For
		}
	}
	return d
}

// playReal plays scenarios in labs of their own, several at once.
func playReal(t *testing.T, parts ...part) {
	t.Helper()
	t.Parallel()
	needLab(t)
	bin := filepath.Dir(program(t, "clusterd"))
	for _, p := range parts {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			need, slack := inNamespaces, 500*time.Millisecond
			if p.guests {
				testenv.NeedUML(t)
				need, slack = idleGuests, time.Second
			}
			occupy(t, need, p.takes(t))
			if p.fails != "" {
				playControl(t, bin, p)
				return
			}
			testenv.Measure(t, slack/2, func() error { return lateOrFatal(t, playPart(t.Context(), bin, slack, p)) })
		})
	}
}

// lateClaim matches the failure of an expectation that only bounds a time.
var lateClaim = regexp.MustCompile(`expectation failed: (\S+ had (an outage|a gap) of|` +
	`\S+ met the condition "owner\S+ too late:|the first \S+ event occurred|` +
	`real server .* met the condition "weight\S+ too late:) `)

// lateOrFatal takes the failure of a scenario, or "" if it passed. It returns a missed time bound as
// an error for testenv.Measure. Any other failure ends the test.
func lateOrFatal(t *testing.T, failure string) error {
	t.Helper()
	if failure == "" {
		return nil
	}
	if !lateClaim.MatchString(failure) {
		t.Fatal(failure)
	}
	return errors.New(failure)
}

// playControl shows that keepalived can fail a scenario. No quorate director takes part. Whether
// keepalived fails depends on the phase of its timers, so it plays up to three times.
func playControl(t *testing.T, bin string, p part) {
	t.Helper()
	const slack = 250 * time.Millisecond // keepalived would pass with the usual one
	for range 3 {
		failure := playPart(t.Context(), bin, slack, p)
		if first, _, _ := strings.Cut(failure, "\n"); regexp.MustCompile(p.fails).MatchString(first) {
			return
		}
		t.Logf("keepalived failed with %q", failure)
	}
	t.Errorf("keepalived never failed with %q", p.fails)
}

// shortDir makes a directory for sockets, whose names must be short, which daemons that are not
// root can reach.
func shortDir() (string, error) {
	base := netns.Scratch
	if _, err := os.Stat(base); err != nil {
		base = ""
	}
	return os.MkdirTemp(base, "s")
}

// playPart returns what was wrong.
func playPart(ctx context.Context, bin string, slack time.Duration, p part) string {
	b, err := scenarios.FS.ReadFile(p.name + ".txt")
	if err != nil {
		return err.Error()
	}
	sc, err := scenario.Parse(p.name+".txt", string(b))
	if err != nil {
		return err.Error()
	}
	dir, err := shortDir()
	if err != nil {
		return err.Error()
	}
	defer os.RemoveAll(dir)
	player := real.Player{Dir: dir, BinDir: bin, Programs: p.programs, Slack: slack}
	if p.guests {
		player.Backend, player.Agent, player.Guests = "uml", []string{filepath.Join(bin, "clusterlab")}, &lent
	}
	out := player.Play(ctx, sc)
	switch {
	case out.Err != nil:
		return out.Err.Error()
	case out.Skipped != "":
		return "this scenario is one of those that real kernels must play: " + out.Skipped
	case out.Failed == nil:
		return ""
	}
	said := out.Failed.Error()
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, l := range logs {
		text, _ := os.ReadFile(l)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		said += fmt.Sprintf("\n---- %s\n%s", filepath.Base(l), strings.Join(lines[max(0, len(lines)-20):], "\n"))
	}
	return said
}

// The same files that the simulator plays, with clusterd on real network stacks: failover, split
// brain and VRID conflict in many forms.
func TestScenarios(t *testing.T) {
	var parts []part
	for _, name := range played {
		parts = append(parts, part{name: name})
	}
	playReal(t, parts...)
}

// And with Debian's keepalived as one of the directors: it takes over from ours, and ours from it.
func TestScenariosWithKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	with := func(scenario, node string) part {
		return part{name: scenario, programs: map[string]string{node: sim.Keepalived}}
	}
	playReal(t, with("owner-crash", "d2"), with("owner-crash", "d1"), with("partition-and-heal", "d1"),
		with("deaf-backup-no-cluster", "d2"),
		with("owner-crash-ipv6", "d1"), with("dual-stack", "d2"))
}

// And with FRR's vrrpd, which knows nothing of us: it takes over and yields, as owner and as
// backup, crashed and killed.
//
// FRR needs some 50 ms to bring up its macvlan, and does not announce the VIP again when it hears a
// second master. In these scenarios, the next backup's skew time must therefore be well above FRR's.
func TestScenariosWithFRR(t *testing.T) {
	testenv.Need(t, "vrrpd", "zebra")
	with := func(scenario, node string) part {
		return part{name: scenario, programs: map[string]string{node: sim.FRR}}
	}
	playReal(t, with("owner-crash", "d1"), with("owner-crash", "d2"), with("killed-daemon", "d2"),
		part{name: "frr-other-addresses"})
}

// Not parallel: it ends guests of this process.
//
// A guest that dies in the middle, of which no verb knows, is the end of the scenario, at once: it
// is said whose it was, and nothing is left behind.
func TestGuestDies(t *testing.T) {
	testenv.NeedUML(t)
	sc, err := scenario.Parse("dies",
		"world nodes=(d1,d2)\n----\n\nconf d1 d2\nvrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n @d1 priority 150\n @d2 priority 100\n"+
			" virtual_ipaddress {\n 10.0.0.100\n }\n}\n----\n\nrun 120s\n----\n\nstop d1\n----\n\nrun 5s\n----\n")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := shortDir()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	bin := filepath.Dir(program(t, "clusterd"))
	killed := make(chan struct{})
	go func() {
		said := func(d string) bool {
			info, err := os.Stat(filepath.Join(dir, d+".log"))
			return err == nil && info.Size() > 0
		}
		for t.Context().Err() == nil && !(said("d1") && said("d2")) {
			time.Sleep(100 * time.Millisecond)
		}
		close(killed)
		killGuests(t, 1)
	}()
	player := real.Player{Dir: dir, BinDir: bin, Backend: "uml",
		Agent: []string{filepath.Join(bin, "clusterlab")},
		Slack: time.Second}
	var out real.Outcome
	poll.Returns(t, "the scenario", func() { out = player.Play(t.Context(), sc) })
	if text := fmt.Sprint(out.Err, out.Failed); !strings.Contains(text, "the guest of d") ||
		out.Skipped != "" {
		t.Errorf("%s %s", text, out.Skipped)
	}
	select {
	case <-killed:
	default:
		t.Error("no guest was killed")
	}
	if n := killGuests(t, 0); n != 0 {
		t.Errorf("%d guests are left", n)
	}
}

// killGuests kills so many of the guests that this process started, and returns how many there are.
func killGuests(t *testing.T, most int) int {
	parent, leaders := map[int]int{}, []int(nil)
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, f := range files {
		b, _ := os.ReadFile(f) // PID (NAME) STATE PARENT GROUP SESSION … (proc(5))
		head, rest, _ := strings.Cut(string(b), ") ")
		var pid, up, group, session int
		var name, state string
		if _, err := fmt.Sscanf(head+" "+rest, "%d (%s %s %d %d %d", &pid, &name, &state, &up, &group,
			&session); err != nil {
			continue // ended meanwhile, or has a space in its name
		}
		if parent[pid] = up; name == "linux.uml" && session == pid {
			leaders = append(leaders, pid)
		}
	}
	// between them is its guard
	ours := slices.DeleteFunc(leaders, func(pid int) bool { return parent[parent[pid]] != os.Getpid() })
	for _, pid := range ours[:min(most, len(ours))] {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Error(err)
		}
	}
	return len(ours)
}

// The simulator's clock is the real one: between the last word of a dying owner and the first of
// the next, keepalived and FRR on a real kernel need what the simulator says of directors that
// behave as they do, within 5 % and 50 ms.
func TestOracle(t *testing.T) {
	t.Parallel()
	needLab(t)
	testenv.Need(t, "keepalived", "vrrpd", "zebra")
	occupy(t, quiet, 0)
	for _, program := range []string{sim.Keepalived, sim.FRR} {
		for _, name := range []string{"owner-crash", "graceful-stop"} {
			t.Run(program+"/"+name, func(t *testing.T) {
				t.Parallel()
				oracle(t, program, name)
			})
		}
	}
}

func oracle(t *testing.T, program, name string) {
	b, err := scenarios.FS.ReadFile(name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	// As far as the first takeover; what comes then is judged elsewhere.
	text, _, _ := strings.Cut(string(b), "\nexpect ")
	sc, err := scenario.Parse(name, text)
	if err != nil {
		t.Fatal(err)
	}
	steps, err := sc.Steps()
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{}
	for _, node := range steps[0].Args.(scenario.World).Nodes {
		programs[node] = program
	}
	s := &sim.Session{Create: func(string) (io.Writer, error) { return io.Discard, nil }, Programs: programs}
	s.RecordFrames()
	if _, err := s.Play(sc, nil); err != nil {
		t.Fatal(err)
	}
	want, ok := silence(s.Timeline())
	if !ok {
		t.Fatal("no takeover in the simulator")
	}
	margin := want/20 + 50*time.Millisecond
	testenv.Measure(t, margin, func() error {
		dir, err := shortDir()
		if err != nil {
			t.Fatal(err)
		}
		p := real.Player{Dir: dir, Programs: programs}
		out := p.Play(t.Context(), sc)
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
		if out.Err != nil || out.Skipped != "" || out.Failed != nil {
			t.Fatal(out.Err, out.Skipped, out.Failed)
		}
		got, ok := silence(out.Timeline)
		if !ok {
			t.Fatal("no takeover")
		}
		if (got - want).Abs() > margin {
			return fmt.Errorf("takes over after %v, the simulator says %v", got, want)
		}
		t.Logf("%v, simulator %v", got.Round(time.Millisecond), want.Round(time.Millisecond))
		return nil
	})
}

// silence is the time between the last advert of the owner that the last fault hits and the first advert
// of its successor. Earlier changes do not count: if the best router starts late, another one is owner first.
func silence(tl sim.Timeline) (time.Duration, bool) {
	if len(tl.Faults) == 0 {
		return 0, false
	}
	fault := tl.Faults[len(tl.Faults)-1].At
	var owner string
	var last time.Duration
	for _, f := range tl.Frames {
		switch {
		case f.Kind != "advert":
		case f.At <= fault:
			owner, last = f.Host, f.At
		case f.Host == owner:
			last = f.At
		default:
			return f.At - last, true
		}
	}
	return 0, false
}

// The same files with a kernel of its own for every director, ours or keepalived's: it has IPVS, so
// that real servers fail behind real tables, and clocks, which jump and drift alone. What needs
// neither is played in namespaces, and in guests by make soak.
func TestScenariosInGuests(t *testing.T) {
	testenv.Need(t, "keepalived")
	keepalived := func(node string) map[string]string { return map[string]string{node: sim.Keepalived} }
	parts := []part{{name: "real-server-fails"}, {name: "real-server-fails", programs: keepalived("d2")},
		{name: "owner-cut-from-server"}, {name: "clock-step"}, {name: "clock-drift"}}
	for i := range parts {
		parts[i].guests = true
	}
	playReal(t, parts...)
}

// A kernel without IPVS plays what it can: owners, reports of checks of real TCP servers; tables
// and connections are not judged, and the outcome says so. One that has IPVS judges all of it.
func TestServersWithoutIPVS(t *testing.T) {
	t.Parallel()
	needLab(t)
	occupy(t, inNamespaces, estimate(t))
	wrong := playPart(t.Context(), filepath.Dir(program(t, "clusterd")), 250*time.Millisecond,
		part{name: "owner-cut-from-server"})
	if _, err := os.Stat("/proc/net/ip_vs"); err == nil {
		if wrong != "" {
			t.Error(wrong)
		}
		return
	}
	if !strings.Contains(wrong, "no IPVS, so ") || !strings.Contains(wrong, "all others passed") {
		t.Error(wrong)
	}
}

// Every scenario that a real kernel cannot play is left out for a reason that is known; the set
// must not grow by accident.
func TestWhatRealKernelsCannotPlay(t *testing.T) {
	t.Parallel()
	needLab(t)
	names, err := filepath.Glob("scenarios/*.txt")
	if err != nil || len(names) < 60 {
		t.Fatalf("%d scenarios, %v", len(names), err)
	}
	var skipped []string
	for _, n := range names {
		b, err := os.ReadFile(n)
		if err != nil {
			t.Fatal(err)
		}
		sc, err := scenario.Parse(n, string(b))
		if err != nil {
			t.Fatal(err)
		}
		if why := real.Refuse(sc, false); why != nil {
			skipped = append(skipped, strings.TrimSuffix(filepath.Base(n), ".txt"))
			t.Logf("%s: %v", n, why)
		}
	}
	for _, name := range played {
		if slices.Contains(skipped, name) {
			t.Errorf("%s is skipped", name)
		}
	}
	if !slices.Contains(skipped, "killed-daemon-unfenced") {
		t.Error("namespaces would play killed-daemon-unfenced with a fence")
	}
	if len(skipped) > 22 {
		t.Errorf("%d scenarios are skipped: %v", len(skipped), skipped)
	}
}

// Only a missed time bound may be measured again.
func TestLateClaim(t *testing.T) {
	for claim, late := range map[string]bool{
		"c1 had an outage of 715ms on 10.0.0.100; the scenario expects \"outage<=0s\" (plus this backend's tolerance)": true,
		`10.0.0.100 met the condition "owner=d2" too late: 5s after the last fault`:                                    true,
		"10.0.0.100 is owned by d1 and d2, expected owner=d1":                                                          false,
		"lost connections to 10.0.0.100 since the last fault: 3":                                                       false,
		"S1 exclusive: VIOLATED": false,
	} {
		if lateClaim.MatchString(scenario.Failed("%s", claim).Error()) != late {
			t.Errorf("%q counts as late: %v", claim, !late)
		}
	}
}
