package netnstests

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A demand is what a test asks of the CPUs. Waiting tests start in this order, and the longest of
// each demand first, so that no long one is left for the end.
type demand int

const (
	// quiet tests measure takeovers to a quarter of a second or less. They start at once, and no other
	// test starts until they have ended.
	quiet demand = iota
	// inNamespaces is a lab on this kernel. It mostly waits.
	inNamespaces
	// busyGuest holds a whole lab. It needs a CPU of its own: with half of one, its real-time workers
	// starve all others. So it runs after most labs. Package uml pins the first guests of a process to
	// different CPUs.
	busyGuest
	// foreignGuest is a busy guest that is not from the pool. It may be pinned to any CPU, so it
	// runs without other guests and after most labs.
	foreignGuest
	// idleGuests are guests that mostly wait, such as one for each director. They use all CPUs, so
	// they do not run beside a busy guest.
	idleGuests
	demands
)

var quietTests = []string{"TestThreeDirectors", "TestFastTakeover", "TestStandalone", "TestKeepalivedTakesOver",
	"TestKeepalivedIsKilled", "TestDeafBackup", "TestUnheardOwner", "TestTransitionTimes", "TestOracle",
	"TestKeepalivedAsControl"}

// seconds lists how long tests run, where that affects their order. Scenarios state it themselves.
var seconds = map[string]time.Duration{
	"TestPushesSurviveKills": 150, "TestLossAndLoad": 100, "TestOneMessageForAll": 95, "TestVerdict": 90,
	"TestPushesHurtNobody": 80, "TestBadPushes": 80, "TestDamagedStateFile": 70, "TestCutOffOwner": 70,
	"TestMessages": 60, "TestSlowNotifyScript": 50, "TestSplitBrainOfPartitionIsReported": 45,
	"TestManual/docs-incidents.md": 45, "TestAlertsOfLargePoolAndSplitBrain": 40, "TestEtcdIsGone": 40,
	"TestMajorityLost": 40, "TestOneOwnerByLease": 40, "TestManual/docs-operate.md": 40,
	"TestManual/docs-databases.md-postgres": 50, "TestPostgresFormerPrimary": 60,
	"TestWaitingClients/keyword": 35, "TestPrimary": 45, "TestPatroni": 65, "TestPatroniSoak": 120,
	"TestPatroniDeposedSoak": 120, "TestPatroniKilled": 50, "TestFailingServersLikeKeepalived": 140,
	"TestLoweredWeightStays": 80, "TestStallWithMasquerading": 55,
	"TestDroppedDirectorReturns": 45, "TestVIPProbe": 75, "TestLostGateway": 40, "TestFaultyPort": 45,
	"TestGrayFailures/nginx-2-route": 100, "TestHealingWithoutStore": 50, "TestGrayFailures/nginx-2-acl": 90, "TestBlockedProbesMoveNothing": 80,
	"TestPlannedMovesAvoidFailedOwner": 110, "TestFaultsOutlastUpgrade": 80, "TestNoPreemptionWithoutListener": 55,
	"TestHealingReturnsVIP": 100, "TestDeliveryIsRepaired": 80, "TestFirewallOnBackup": 100,
	"TestNoisyClients": 90, "TestNoiseHidesNoFault": 70, "TestCrowdKeepsOwnerProtected": 80,
	"TestOldConnectionForbidsMove": 120, "TestHungServerWithoutRegulars": 45, "TestMoveBehindAllowList": 45,
	"TestMoveOntoExpiredCertificate":    45,
	"TestMisdeliveredVIP":               60,
	"TestGrayFailures/lvs-2-forwarding": 50, "TestFailedClientsAreCritical": 40,
	"TestHungServerIsReplaced": 55, "TestSharedBlockMovesNothing": 40, "TestTinyMTU": 45, "TestRuleForRepliesOutlastsMove": 35,
	"TestOrdinaryHosts/static-route-harmless": 165, "TestOrdinaryHosts/container-arp": 80, "TestOrdinaryHosts/ufw-allow-list": 60,
	"TestOrdinaryHosts/firewalld-firewall": 55, "TestOrdinaryHosts/policy-routing-route": 45, "TestOrdinaryHosts/no-pings-mtu": 45,
	"TestManual/docs-directors.md-pair": 45, "TestDrainWithoutQuorum": 40, "TestBGPOwner/frr": 60, "TestBGPOwner/bird": 60,

	"TestCombinations/pair-lvs-dual-raft-release": 75,
	"TestSyncOverTime": 140, "TestSyncOfTrio": 110, "TestSyncIsMeasured": 120, "TestSyncOfExistingTable": 70,
	"TestSyncOfLargeTableRestarts": 90,
	"TestFitnessWithoutEtcd":       130, "TestServingBesideKeepalived": 90, "TestCableReturns": 80, "TestSyncInMixedPair": 45,
	"TestCutsOnIPVS": 60, "TestOtherCutsOnIPVS": 300, "TestDeadServersAreReleased": 70, "TestBootWithBlockedClusterPort": 80,
	"TestFromOneHostToThree": 190, "TestDashboardGraphs": 70, "TestBGPOperations": 70,
	"TestECMPConnections/sequence-frr": 100, "TestECMPHealth/cuts-bird": 80, "TestECMPShares/2-bird": 60,
	"TestECMPWithoutSync/control-bird": 60, "TestECMPOwnerWithNAT/power-frr": 40,
	"TestIPVS": 75, "TestFlowsWorkersDie": 70, "TestTypicalFiles": 70, "TestDoctorOfIPVS": 45,
	"TestManualWithIPVS/docs-load-balancing.md-dr": 45, "TestManualWithIPVS/docs-load-balancing.md-sync": 40,
	"TestDifferentialOnIPVS/ipvs/power-loss/450ms": 40, "TestConnectionsSurvive": 35,
	"TestSourceNAT": 50, "TestReloadOnMembers": 50, "TestTakeOverCompares/bookworm/package": 45,
	// It takes 50 s, but counts lost connections, and should start after the labs in namespaces.
	"TestPlannedMoves": 26,
}

// estimate returns how long the test is expected to run.
func estimate(t testing.TB) time.Duration {
	if strings.HasSuffix(t.Name(), "/form") { // starts first, because a guest waits for it
		return time.Hour
	}
	return cmp.Or(seconds[t.Name()], 25) * time.Second
}

const (
	// queueTick is how often the queue starts tests. A new test waits at least this long, because all
	// parallel tests arrive together and the order should cover them all.
	queueTick = 500 * time.Millisecond
	// spareBelow is the CPU usage below which one more lab may start at each tick.
	spareBelow = 0.75
	// idleGuestTests is how many tests with idleGuests run at once.
	idleGuestTests = 4
	// samplePeriod is the time that one line of the load report covers.
	samplePeriod = 30 * time.Second
)

var maxLabs = flag.Int("labs", 16, "the most labs in namespaces that run at once; a quarter as many on a busy machine")

// tests is the queue of this process.
var tests = &queue{cpus: runtime.GOMAXPROCS(0)}

// A queue decides when parallel tests start.
type queue struct {
	cpus int

	mu            sync.Mutex
	labs, maxLabs int // limits with busy CPUs and with spare CPU time
	waiting       []*ticket
	running       [demands]int
	elapsedPerLab time.Duration // the sum of each tick divided by the number of tests that ran during it
	ended         []*ticket
	samples       []string
}

type ticket struct {
	name           string
	demand         demand
	estimate, took time.Duration
	arrived        time.Time
	start          chan struct{}
}

// occupy waits until the test may start, and counts it as running until it ends.
func occupy(t testing.TB, d demand, estimate time.Duration) {
	t.Helper()
	if name, _, _ := strings.Cut(t.Name(), "/"); slices.Contains(quietTests, name) {
		d = quiet
	}
	k := &ticket{name: t.Name(), demand: d, estimate: estimate, arrived: time.Now(), start: make(chan struct{})}
	tests.add(k)
	<-k.start
	began, before := time.Now(), tests.share()
	t.Cleanup(func() {
		t.Attr(testenv.CostAttr, (tests.share() - before).String())
		k.took = time.Since(began).Round(time.Second)
		t.Logf("ran for %v, estimate %v", k.took, estimate)
		tests.end(k)
	})
}

// share returns a clock that runs slower the more tests run at once. By that clock, the times of all tests add up to
// the time of the whole run.
func (q *queue) share() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.elapsedPerLab
}

func (q *queue) setLimits(labs, maxLabs int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.labs, q.maxLabs = labs, maxLabs
}

func (q *queue) add(k *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if k.demand == quiet {
		q.running[quiet]++
		close(k.start)
		return
	}
	q.waiting = append(q.waiting, k)
	slices.SortStableFunc(q.waiting, func(a, b *ticket) int {
		return cmp.Or(cmp.Compare(a.demand, b.demand), cmp.Compare(b.estimate, a.estimate))
	})
}

func (q *queue) end(k *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running[k.demand]--
	q.ended = append(q.ended, k)
}

// admit starts the waiting tests that fit. usage is the share of CPU time that is in use.
func (q *queue) admit(now time.Time, usage float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	running := 0
	for _, n := range q.running {
		running += n
	}
	q.elapsedPerLab += queueTick / time.Duration(max(running, 1))
	if q.running[quiet] > 0 {
		return
	}
	spare := usage < spareBelow
	labWaits, guestWaits := false, false // no test overtakes another of its class
	q.waiting = slices.DeleteFunc(q.waiting, func(k *ticket) bool {
		n := q.running
		fits, fewLabs := false, !labWaits && n[inNamespaces] <= q.labs
		switch k.demand {
		case inNamespaces:
			fits = n[inNamespaces] < q.labs || spare && n[inNamespaces] < q.maxLabs
		case foreignGuest:
			fits = fewLabs && n[foreignGuest]+n[busyGuest]+n[idleGuests] == 0
		case busyGuest:
			cpus := q.cpus
			if n[inNamespaces] > 0 {
				cpus = max(1, q.cpus/2)
			}
			fits = fewLabs && n[foreignGuest]+n[idleGuests] == 0 && n[busyGuest] < cpus
		case idleGuests:
			fits = n[foreignGuest]+n[busyGuest] == 0 && n[idleGuests] < idleGuestTests
		}
		blocked := &guestWaits
		if k.demand == inNamespaces {
			blocked = &labWaits
		}
		if *blocked = *blocked || !fits || now.Sub(k.arrived) < queueTick; *blocked {
			return false
		}
		q.running[k.demand]++
		spare = false // until this test shows in the usage
		close(k.start)
		return true
	})
}

// run admits tests and samples the load until the process ends.
func (q *queue) run() {
	began := time.Now()
	recent := slices.Repeat([]cpuTime{readCPUTime()}, 4) // usage is the mean over these ticks
	sampled, sampledAt := recent[0], began
	for now := range time.Tick(queueTick) {
		cpu := readCPUTime()
		q.admit(now, cpu.usageSince(recent[0]))
		recent = append(recent[1:], cpu)
		if now.Sub(sampledAt) >= samplePeriod {
			q.mu.Lock()
			n := q.running
			q.samples = append(q.samples, fmt.Sprintf("%4.0f s: CPU %3.0f %%, %2d labs, %d tests in guests, %3d waiting",
				now.Sub(began).Seconds(), 100*cpu.usageSince(sampled), n[quiet]+n[inNamespaces],
				n[foreignGuest]+n[busyGuest]+n[idleGuests], len(q.waiting)))
			q.mu.Unlock()
			sampled, sampledAt = cpu, now
		}
	}
}

// report prints the load over time and the longest tests, for the summary of the test runner.
func (q *queue) report() {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines := q.samples
	slices.SortFunc(q.ended, func(a, b *ticket) int { return cmp.Compare(b.took, a.took) })
	for _, k := range q.ended {
		if k.took >= 45*time.Second {
			lines = append(lines, fmt.Sprintf("%s ran for %v, estimate %v", k.name, k.took, k.estimate))
		}
	}
	for _, l := range lines {
		fmt.Println(testenv.NoteMark + "netns-tests: " + l)
	}
}

// cpuTime is the machine's CPU time since boot, in clock ticks.
type cpuTime struct{ idle, total uint64 }

func readCPUTime() (c cpuTime) {
	stat, _ := os.ReadFile("/proc/stat")
	var name string
	var f [8]uint64 // user, nice, system, idle, iowait, irq, softirq, steal; see proc_stat(5)
	_, _ = fmt.Sscan(string(stat), &name, &f[0], &f[1], &f[2], &f[3], &f[4], &f[5], &f[6], &f[7])
	for _, ticks := range f {
		c.total += ticks
	}
	c.idle = f[1] + f[3] + f[4] // background jobs are nice, and give way
	return c
}

// usageSince returns the share of CPU time that was in use, or 1 if that is unknown.
func (c cpuTime) usageSince(old cpuTime) float64 {
	if c.total <= old.total {
		return 1
	}
	return 1 - (float64(c.idle)-float64(old.idle))/float64(c.total-old.total)
}

func TestQueue(t *testing.T) {
	q := &queue{cpus: 2, labs: 2, maxLabs: 4}
	now := time.Now()
	tickets := map[string]*ticket{}
	for i, c := range []struct {
		name   string
		demand demand
	}{ // the shortest first
		{"idle2", idleGuests}, {"idle1", idleGuests}, {"foreign", foreignGuest}, {"busy3", busyGuest},
		{"busy2", busyGuest}, {"busy1", busyGuest}, {"lab5", inNamespaces}, {"lab4", inNamespaces},
		{"lab3", inNamespaces}, {"lab2", inNamespaces}, {"lab1", inNamespaces}, {"quiet", quiet},
	} {
		tickets[c.name] = &ticket{name: c.name, demand: c.demand, estimate: time.Duration(i), arrived: now,
			start: make(chan struct{})}
		q.add(tickets[c.name])
	}
	for _, step := range []struct {
		end   string
		usage float64
		start string
	}{
		{"", 0, ""},
		{"quiet", 0, "lab1 lab2"},
		{"", 0.9, ""},
		{"", 0.5, "lab3"},
		{"", 0.5, "lab4"},
		{"lab1", 1, ""},
		{"", 0.5, "lab5"},
		{"lab2 lab3", 1, "busy1"},
		{"lab4 lab5", 1, "busy2"},
		{"busy1", 1, "busy3"},
		{"busy2", 0, ""},
		{"busy3", 1, "foreign"},
		{"foreign", 1, "idle1 idle2"},
	} {
		for name := range strings.FieldsSeq(step.end) {
			q.end(tickets[name])
		}
		before := slices.Clone(q.waiting)
		q.admit(now.Add(queueTick), step.usage)
		var started []string
		for _, k := range before {
			if !slices.Contains(q.waiting, k) {
				started = append(started, k.name)
			}
		}
		if got := strings.Join(started, " "); got != step.start {
			t.Fatalf("after %q ended, at usage %v: %q started, want %q", step.end, step.usage, got, step.start)
		}
	}
}
