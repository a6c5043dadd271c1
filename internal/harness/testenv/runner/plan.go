package main

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/testenv"
)

// A lane says what may run beside a job.
type lane int

const (
	// shared jobs run side by side.
	shared lane = iota
	// wide jobs run many clusters at once, which lose their leaders if they starve. They run one at a
	// time, before the shared jobs.
	wide
	// background jobs are scripts that only compute. They get the CPU time that all others leave.
	background
	// exclusive jobs measure time on real kernels, and run one at a time after the shared jobs.
	exclusive
)

// A rule applies to the packages that match a pattern. As in the go command, "x/..." matches x and
// every package below it.
type rule struct {
	pattern string
	tier    testenv.Tier
	lane    lane
	noRace  bool
}

// rules are tried in order. They place a package's second run, after the base tier. Without a rule, it is
// shared, belongs to the cluster tier, and has the race detector if the package is concurrent.
var rules = []rule{
	// The detector would make the searches several times slower.
	{"cmd/clusterlab/...", testenv.Cluster, shared, true},
	{"config/...", testenv.Cluster, shared, true},
	{"internal/harness/compat/...", testenv.Cluster, shared, true},
	{"internal/harness/testenv/runner", testenv.Cluster, shared, true},
	{"sim", testenv.Cluster, shared, true},
	{"sim/internal/...", testenv.Cluster, shared, true},
	{"sim/rehearsal/...", testenv.Cluster, shared, true},
	{"sim/swarm/...", testenv.Cluster, shared, true},

	// These test separately built programs, or run in User Mode Linux, where the detector cannot start.
	{"deploy", testenv.Release, shared, true},
	{"netns-tests", testenv.Kernel, exclusive, true},
	{"node/host/speaker", testenv.Kernel, shared, true},
	{"sim/demo/...", testenv.Kernel, exclusive, true},
	{"sim/netns/...", testenv.Kernel, exclusive, true},
	{"sim/real/...", testenv.Kernel, exclusive, true},
	{"sim/uml/...", testenv.Kernel, exclusive, true},

	{"agent", testenv.Cluster, wide, false},
	{"cluster/etcdstore", testenv.Cluster, wide, false},
	{"cluster/raftstore", testenv.Cluster, wide, false},
	{"cmd/clusterctl", testenv.Cluster, wide, false},

	{"ipvs/kernel", testenv.Kernel, shared, false},
	{"internal/harness/lab", testenv.Kernel, shared, false},
	{"checker/probe", testenv.Kernel, exclusive, false},
	{"node/host", testenv.Kernel, exclusive, false},
	{"node/host/internal/vrrpworker", testenv.Kernel, exclusive, false},
	{"node/host/notify", testenv.Kernel, exclusive, false},
	{"node/host/numbers", testenv.Kernel, exclusive, false},
	{"node/host/supervisor", testenv.Kernel, exclusive, false},
	{"checker/probe/...", testenv.Kernel, shared, false},
	{"node/host/...", testenv.Kernel, shared, false},
}

// allTiers are the tiers of make test-all.
var allTiers = []testenv.Tier{testenv.Base, testenv.Cluster, testenv.Release, testenv.Kernel}

// scripts are the tests that go test ./... does not reach.
var scripts = []job{
	// A failover with IPVS and nftables in one kernel. The guest's clock counts instructions, so load does
	// not affect it.
	script(testenv.Kernel, "scripts/qemu-test 6.1 ./netns-tests TestKernelFailover/native"),
	script(testenv.Cluster, "scripts/planted"),
}

func script(tier testenv.Tier, command string) job {
	return job{path: command, script: true, tier: tier, lane: background}
}

// A timedTest asserts a speed that the race detector or the load of other jobs makes impossible. It is left
// out of its package's run, and runs in an exclusive job without the detector.
type timedTest struct {
	pattern string
	name    string // of a test, or a path to a subtest
}

var timedTests = []timedTest{
	{"agent/...", "TestFlood"},
	{"agent/...", "TestJoinIsQuiet"},
	// Parsing and storing 17 MiB must fit into the timeouts of a push.
	{"agent/...", "TestLargeConfiguration"},
	{"agent/...", "TestTooLargeChangesNothing"},
	// Sealing and writing 8 MiB must fit into the timeout of one request to etcd.
	{"cluster/etcdstore", "TestConformance/Oldest/LargestTxn"},
	{"cluster/etcdstore", "TestConformance/Current/LargestTxn"},
	{"cluster/etcdstore", "TestConformance/RootStatus/LargestTxn"},
	// Real daemons with adverts every 200 ms.
	{"cmd/clusterlab", "TestDecodeKeepalived"},
	// Bounds on CPU time and delays.
	{"node/host/...", "TestFlood"},
	{"node/host/...", "TestManyInstances"},
	{"node/host", "TestRepair"},
	{"node/host/...", "TestStatusOfManyServices"},
	// A killed worker must restart within a few adverts.
	{"node/host/...", "TestAHAfterKill"},
	{"node/host/...", "TestCrashLoop"},
	{"node/host/...", "TestNotifyAfterKill"},
}

// A pkg is a package of the module.
type pkg struct {
	path       string   // relative to the module
	concurrent bool     // it starts goroutines or uses locks
	defers     bool     // its tests can reach package testenv, and so leave the base tier
	tests      []string // Test, Fuzz and Example functions
}

// A job is one run of go test, or of a script.
type job struct {
	path      string
	script    bool // path is a shell command
	tier      testenv.Tier
	lane      lane
	race      bool
	timed     bool   // it runs the package's timedTests
	run, skip string // patterns for go test
}

// unitPath returns the job's name in the rotation: its package, or its script without arguments.
func (j job) unitPath() string {
	path, _, _ := strings.Cut(j.path, " ")
	return path
}

func (j job) String() string {
	switch {
	case j.race:
		return j.path + " (race)"
	case j.timed:
		return j.path + " (timed tests)"
	}
	return j.path
}

// exactly returns the pattern of go test for one test or subtest.
func exactly(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}

func matches(pattern, path string) bool {
	if root, ok := strings.CutSuffix(pattern, "/..."); ok {
		return path == root || strings.HasPrefix(path, root+"/")
	}
	return path == pattern
}

// plan returns the jobs of all tiers, the longest first. Every package runs in the base tier.
// It runs again in one other tier if that adds tests or the race detector. plan also returns the timed tests
// that no package has.
func plan(pkgs []pkg, costs map[string]time.Duration) (jobs []job, unused []timedTest) {
	unused = slices.Clone(timedTests)
	for _, p := range pkgs {
		r := rule{tier: testenv.Cluster}
		if i := slices.IndexFunc(rules, func(r rule) bool { return matches(r.pattern, p.path) }); i >= 0 {
			r = rules[i]
		}
		j := job{path: p.path, tier: r.tier, lane: r.lane, race: p.concurrent && !r.noRace}
		jobs = append(jobs, job{path: p.path, tier: testenv.Base})
		var timed []string
		for _, t := range timedTests {
			top, _, _ := strings.Cut(t.name, "/")
			if matches(t.pattern, p.path) && slices.Contains(p.tests, top) {
				unused = slices.DeleteFunc(unused, func(u timedTest) bool { return u == t })
				timed = append(timed, exactly(t.name))
			}
		}
		if len(timed) > 0 {
			j.skip = strings.Join(timed, "|")
			jobs = append(jobs, job{path: p.path, tier: r.tier, lane: exclusive, timed: true, run: j.skip})
		}
		if j.race || p.defers {
			jobs = append(jobs, j)
		}
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Compare(costs[b.path], costs[a.path]) })
	return jobs, unused
}
