package loop

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// Every thread of a worker gets the place its configuration asks for and loses it again; scripts
// start in the ordinary one.
func TestScheduling(t *testing.T) {
	testenv.NeedRoot(t)
	spawner := spawn.New()
	defer spawner.Close()
	val := func(n int) config.Value[int] { return config.Value[int]{V: n, Set: true} }
	var s scheduling
	if _, err := s.apply(config.Scheduling{CPUs: config.Value[[]int]{V: []int{1023}}}); err == nil ||
		!strings.Contains(err.Error(), "CPU affinity") {
		t.Errorf("a CPU that is not there: %v", err)
	}
	text, err := s.apply(config.Scheduling{RTPriority: val(5), CPUs: config.Value[[]int]{V: []int{0}}},
		spawner.Tid)
	defer func() { _, _ = s.apply(config.Scheduling{}) }()
	if err != nil || text != "real-time priority 5 (SCHED_RR), CPUs 0" {
		t.Fatalf("%q %v", text, err)
	}
	places := func() (rr, other, pinned int) {
		tids, err := threads()
		hosttest.Must(t, err)
		for _, tid := range tids {
			attr, err := unix.SchedGetAttr(tid, 0)
			if err != nil {
				continue // it ended meanwhile
			}
			var cpus unix.CPUSet
			hosttest.Must(t, unix.SchedGetaffinity(tid, &cpus))
			if attr.Policy == unix.SCHED_RR && attr.Priority == 5 {
				rr++
			} else {
				other++
			}
			if cpus.Count() == 1 {
				pinned++
			}
		}
		return rr, other, pinned
	}
	if rr, other, pinned := places(); rr < 2 || other != 1 || pinned < rr {
		t.Errorf("%d real-time threads, %d ordinary ones (want the spawner only), %d on CPU 0", rr, other,
			pinned)
	}
	if again, err := s.apply(config.Scheduling{RTPriority: val(5), CPUs: config.Value[[]int]{V: []int{0}}},
		spawner.Tid); again != "" || err != nil {
		t.Errorf("the same again: %q %v", again, err)
	}

	out := make(chan node.ScriptResult, 1)
	scripts := notify.NewScripts((&hosttest.LogBuffer{}).Logger(), func(r node.ScriptResult) { out <- r })
	defer scripts.Close()
	// newScripts made a thread of its own after the others had been placed: it is placed as every
	// Loop does it.
	hosttest.Must(t, unix.SchedSetAttr(scripts.Spawn.Tid, &unix.SchedAttr{Size: unix.SizeofSchedAttr}, 0))
	file := t.TempDir() + "/policy"
	scripts.Track(node.RunScript{Script: "s", Timeout: 10 * time.Second,
		Command: config.Command{Argv: []string{"/bin/sh", "-c", "cut -d' ' -f41 /proc/self/stat > " + file}}})
	if r := <-out; r.ExitCode != 0 || hosttest.ReadAll(file) != "0\n" {
		t.Errorf("a script runs with policy %q: %+v", hosttest.ReadAll(file), r)
	}

	// A thread that never sleeps: the kernel warns, and the worker gives up its place.
	limited := config.Scheduling{RTPriority: val(5),
		RTTime: config.Value[time.Duration]{V: 20 * time.Millisecond,
			Set: true}}
	log := &hosttest.LogBuffer{}
	l := New(Config{Log: log.Logger(), Name: "vrrp"}, nil, nil)
	defer l.cancel()
	l.Schedule(limited, spawner.Tid)
	defer func() { _ = limitRealTime(0) }()
	// The limit counts CPU time, and so does this loop: CPU 0 may be busy with other real-time work.
	for end := testenv.CPUTime(t) + 5*time.Second; len(l.inbox) == 0 && testenv.CPUTime(t) < end; {
		runtime.Gosched()
	}
	if len(l.inbox) == 0 {
		var limit unix.Rlimit
		hosttest.Must(t, unix.Getrlimit(unix.RLIMIT_RTTIME, &limit))
		// The kernel adds a second to the limit with each signal.
		t.Fatalf("no warning, and the kernel has sent SIGXCPU %d times\n%s", limit.Cur/1e6, log)
	}
	l.input(<-l.inbox)
	if rr, _, _ := places(); rr != 0 ||
		!strings.Contains(log.String(), "it used the CPU for 20ms without a pause (limit: vrrp_rlimit_rttime") {
		t.Errorf("%d threads are real-time still\n%s", rr, log)
	}
	hosttest.Must(t, limitRealTime(0))

	if text, err := s.apply(config.Scheduling{Nice: val(-3)}, spawner.Tid); err != nil || text != "nice -3" {
		t.Errorf("%q %v", text, err)
	}
	if rr, _, _ := places(); rr != 0 {
		t.Errorf("%d threads are real-time still", rr)
	}
	if text, err := s.apply(config.Scheduling{}, spawner.Tid); err != nil || text != "normal priority" {
		t.Errorf("%q %v", text, err)
	}
}

func threads() ([]int, error) {
	list, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return nil, fmt.Errorf("cannot list this process's threads: %w", err)
	}
	var tids []int
	for _, e := range list {
		if n, err := strconv.Atoi(e.Name()); err == nil {
			tids = append(tids, n)
		}
	}
	return tids, nil
}
