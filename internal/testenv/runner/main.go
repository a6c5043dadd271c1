package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"quorate/internal/testenv"
)

const (
	logPath    = "build/test.log"
	budgetPath = "scripts/budget"
	qemuBudget = 4 * time.Minute
)

var (
	timeout = flag.Duration("timeout", 40*time.Minute, "time limit of each package")
	width   = flag.Int("p", runtime.GOMAXPROCS(0), "how many shared packages run at once")
)

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: scripts/test [flags] [packages]")
		flag.PrintDefaults()
	}
	flag.Parse()
	ok, err := run(flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "scripts/test:", err)
	}
	if !ok {
		os.Exit(1)
	}
}

// run tests the packages that match the patterns. Without patterns it tests everything.
func run(patterns []string) (ok bool, err error) {
	everything := len(patterns) == 0
	if everything {
		patterns = []string{"./..."}
	}
	jobs, err := load(patterns)
	if err != nil {
		return false, err
	}
	// Property tests get the same inputs in every run.
	if os.Getenv("RAPID_SEED") == "" {
		if err := os.Setenv("RAPID_SEED", "1"); err != nil {
			return false, err
		}
	}
	if err := os.MkdirAll(filepath.Dir(logPath), 0o755); err != nil {
		return false, err
	}
	log, err := os.Create(logPath)
	if err != nil {
		return false, err
	}
	defer func() { _ = log.Close() }()

	var mu sync.Mutex
	var results []*result
	start := time.Now()
	task := func(j job, cmd *exec.Cmd) func() {
		return func() {
			r := execute(j, cmd)
			mu.Lock()
			defer mu.Unlock()
			results = append(results, r)
			r.writeLog(log)
			if !r.ok() || r.wall >= 30*time.Second {
				fmt.Printf("%5.0f s  %v: %s\n", time.Since(start).Seconds(), j,
					map[bool]string{true: "ok", false: "failed"}[r.ok()])
			}
		}
	}
	tasks := map[lane][]func(){}
	for _, j := range jobs {
		tasks[j.lane] = append(tasks[j.lane], task(j, j.command(*timeout)))
	}
	if everything {
		// A failover with IPVS and nftables in one kernel. The guest's clock counts instructions, so
		// load does not affect it.
		qemu := exec.Command("scripts/qemu-test", "6.1", "./netns-tests", "TestKernelFailover/native")
		j := job{path: "scripts/qemu-test", budget: qemuBudget}
		tasks[background] = append(tasks[background], task(j, atIdlePriority(qemu)))
	}

	var phases []phase
	last := start
	endPhase := func(name string) {
		phases = append(phases, phase{name, time.Since(last)})
		last = time.Now()
	}
	if err := compile(jobs); err != nil {
		return false, err
	}
	endPhase("compile")
	var idle sync.WaitGroup
	idle.Go(func() { runAll(tasks[background], runtime.GOMAXPROCS(0)) })
	runAll(tasks[wide], 1)
	endPhase("wide")
	runAll(tasks[shared], *width)
	endPhase("shared")
	idle.Wait()
	endPhase("rest of background")
	runAll(tasks[exclusive], 1)
	endPhase("exclusive")
	return report(os.Stdout, results, phases, testenv.CI()), nil
}

func load(patterns []string) ([]job, error) {
	text, err := os.ReadFile(budgetPath)
	if err != nil {
		return nil, err
	}
	budgets, err := parseBudgets(string(text))
	if err != nil {
		return nil, err
	}
	pkgs, err := listPackages(patterns)
	if err != nil {
		return nil, err
	}
	jobs, _ := plan(pkgs, budgets)
	return jobs, nil
}

// runAll runs the tasks in order, at most n at a time.
func runAll(tasks []func(), n int) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, max(n, 1))
	for _, task := range tasks {
		slots <- struct{}{}
		wg.Go(func() {
			task()
			<-slots
		})
	}
	wg.Wait()
}
