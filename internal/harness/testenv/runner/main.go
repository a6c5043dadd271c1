package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/internal/harness/testenv"
)

const (
	logPath      = "build/test.log"
	measuredPath = "build/rotation"
)

var (
	timeout   = flag.Duration("timeout", 40*time.Minute, "time limit of each package")
	tierList  = flag.String("tier", "base,cluster,release,kernel", "the tiers to run")
	shareList = flag.String("shares", "core,1,2,3,4", "the shares of "+rotationPath+" to run, or turn for those of "+turnPath)
	dryRun    = flag.Bool("n", false, "print the jobs, and run nothing")
	complete  = flag.Bool("complete", false, "fail if a test of the shares has run neither now nor in the last make test")
	beside    = flag.String("beside", "", "a shell `command` that must succeed too, and gets the idle CPU time")
	width     = flag.Int("p", runtime.GOMAXPROCS(0), "how many shared packages run at once")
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
	if !ok || err != nil {
		os.Exit(1)
	}
}

// run tests the packages that match the patterns. Without patterns it tests everything.
func run(patterns []string) (ok bool, err error) {
	everything := len(patterns) == 0
	if everything {
		patterns = []string{"./..."}
	}
	pkgs, err := listPackages(patterns)
	if err != nil {
		return false, err
	}
	s, err := selectShares(pkgs, everything)
	if err != nil {
		return false, err
	}
	jobs, err := selectJobs(pkgs, s, everything)
	if err != nil {
		return false, err
	}
	if *dryRun {
		for _, j := range jobs {
			fmt.Printf("%s: %v\n", j.tier, strings.TrimSpace(j.String()+" "+j.run))
		}
		return true, nil
	}
	results, phases, err := runJobs(jobs)
	if err == nil {
		err = os.WriteFile(measuredPath, []byte(s.measured(results, *width).String()), 0o644)
	}
	if err != nil {
		return false, err
	}
	ok = report(os.Stdout, results, phases, testenv.CI())
	switch {
	case *complete:
		err = checkCoverage(pkgs, results, s)
	case everything && testenv.Tier(*tierList) == testenv.Base:
		err = saveBase(results)
	}
	return ok, err
}

// runJobs runs the jobs lane by lane, and writes their output to the log.
func runJobs(jobs []job) ([]*result, []phase, error) {
	// Property tests get the same inputs in every run.
	if os.Getenv("RAPID_SEED") == "" {
		if err := os.Setenv("RAPID_SEED", "1"); err != nil {
			return nil, nil, err
		}
	}
	if err := os.MkdirAll(filepath.Dir(logPath), 0o755); err != nil {
		return nil, nil, err
	}
	log, err := os.Create(logPath)
	if err != nil {
		return nil, nil, err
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

	var phases []phase
	last := start
	endPhase := func(name string) {
		if took := time.Since(last); took > 100*time.Millisecond { // not empty
			phases = append(phases, phase{name, took})
		}
		last = time.Now()
	}
	if err := compile(jobs); err != nil {
		return nil, nil, err
	}
	endPhase("compile")
	var idle sync.WaitGroup
	idle.Go(func() { runAll(tasks[background], max(1, runtime.GOMAXPROCS(0)/2)) })
	runAll(tasks[wide], 1)
	endPhase("wide")
	runAll(tasks[shared], *width)
	endPhase("shared")
	runAll(tasks[exclusive], 1)
	endPhase("exclusive")
	idle.Wait()
	endPhase("rest of background")
	return results, phases, nil
}

// selectShares returns the shares that the flags ask for. Packages that are named run in full.
func selectShares(pkgs []pkg, everything bool) (selection, error) {
	r, err := readRotation()
	switch {
	case err != nil:
		return selection{}, err
	case !everything:
		return selection{rotation: r, shares: allShares}, nil
	case *shareList == "turn":
		return selectTurn(os.Stdout, r, pkgs)
	}
	s := selection{rotation: r}
	for name := range strings.SplitSeq(*shareList, ",") {
		if !slices.Contains(allShares, share(name)) {
			return s, fmt.Errorf("-shares %q: want turn, or one or more of %v, separated by commas", name, allShares)
		}
		s.shares = append(s.shares, share(name))
	}
	return s, nil
}

// selectJobs returns the jobs that the flags ask for.
func selectJobs(pkgs []pkg, s selection, withScripts bool) ([]job, error) {
	tiers := strings.Split(*tierList, ",")
	for _, tier := range tiers {
		if !slices.Contains(allTiers, testenv.Tier(tier)) {
			return nil, fmt.Errorf("-tier %q: want one or more of %v, separated by commas", tier, allTiers)
		}
	}
	jobs, _ := plan(pkgs, s.packageCosts())
	if withScripts {
		jobs = append(jobs, scripts...)
	}
	jobs = slices.DeleteFunc(s.narrow(jobs, pkgs), func(j job) bool { return !slices.Contains(tiers, string(j.tier)) })
	if len(jobs) == 0 {
		return nil, fmt.Errorf("these packages have no tests in -tier %s: leave out the flag", *tierList)
	}
	if *beside != "" {
		jobs = append(jobs, script("", *beside))
	}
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
