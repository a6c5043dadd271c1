package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"quorate/internal/program/console"
	"quorate/sim"
	"quorate/sim/corpus"
	"quorate/sim/report"
	"quorate/sim/scenario"
	"quorate/sim/swarm"
)

// swarmOptions are the flags of swarm. A worker gets them on its command line.
type swarmOptions struct {
	seed         uint64
	seeds        int
	minutes      float64
	jobs         int
	step         int // of a worker: seed, seed+step, …
	worker       bool
	corpus       bool
	leases       bool // only swarm.Leases
	differential bool // only swarm.Differential
	bgp          bool // only swarm.BGP
	sample       int
	out          string
	junit        string
	goOn         bool
}

// scenario writes that of a seed.
func (o swarmOptions) scenario(seed uint64) string {
	switch {
	case o.bgp:
		return swarm.BGP(seed)
	case o.leases:
		return swarm.Leases(seed)
	case o.differential:
		return swarm.Differential(seed)
	}
	return swarm.Random(seed)
}

// coverFrom is how many seeds make a search large: from then on every one of sim.Sometimes must
// have happened.
const coverFrom = 2000

// swarmNote is a line that a worker prints: a failure, or how far it is.
type swarmNote struct {
	Seed     uint64         `json:"seed"`
	Done     int            `json:"done"` // seeds since the last note
	Virtual  float64        `json:"virtual_s"`
	Failed   string         `json:"failed,omitempty"`
	Coverage map[string]int `json:"coverage,omitempty"`
}

func (c *cli) simSwarmCmd() *cobra.Command {
	o := swarmOptions{corpus: true}
	cmd := &cobra.Command{
		Use:   "swarm",
		Short: "search for failures with random scenarios",
		Long: `Run the scenarios that failed in earlier searches, then random ones. Each random
scenario has a random cluster with random faults, pushes and forged adverts. At
the end, the working directors must agree on one owner, even if other directors
are still broken.

The search uses several processes, and runs every twentieth seed twice to check
determinism. It stops at the first failure and prints it as a minimal scenario.
The exit code is 1 if it finds a failure, or if a large search has gaps in its
coverage.

With --differential, each seed is a short scenario that runs twice: with
quorate's default settings, and with plain VRRP as in keepalived. A seed fails
if quorate adds over 100 ms of downtime, breaks a connection that plain VRRP
keeps, or runs an extra notify script.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.worker {
				return c.swarmWork(cmd.Context(), o)
			}
			switch {
			case o.seeds < 1:
				return console.Usagef("--seeds %d: expected at least 1", o.seeds)
			case o.minutes < 0:
				return console.Usagef("--minutes %v: expected a positive number of minutes", o.minutes)
			case o.sample < 0:
				return console.Usagef("--sample %d: expected a positive number, or 0 to disable the "+
					"determinism check", o.sample)
			case o.leases && o.differential:
				return console.Usagef("--leases and --differential are separate searches: give one of them")
			case o.bgp && (o.leases || o.differential):
				return console.Usagef("--bgp cannot be combined with --leases or --differential")
			case o.minutes > 0 && !cmd.Flags().Changed("seeds"):
				o.seeds = 0 // as many as there is time for
			}
			return c.swarm(cmd.Context(), o)
		},
	}
	f := cmd.Flags()
	f.Uint64Var(&o.seed, "seed", 1, "first seed")
	f.IntVar(&o.seeds, "seeds", 500, "number of seeds to run")
	f.Float64Var(&o.minutes, "minutes", 0,
		"search for this many minutes; with --seeds, stop at whichever limit comes first")
	f.IntVarP(&o.jobs, "jobs", "j", 0, "number of processes (default: one per CPU)")
	f.BoolVar(&o.goOn, "keep-going", false, "continue after a failure")
	f.StringVar(&o.out, "out", "", "write failing scenarios to `DIR`")
	f.StringVar(&o.junit, "junit", "", "write the result as JUnit XML to `FILE`")
	f.BoolVar(&o.corpus, "corpus", true, "first rerun the scenarios that failed in earlier searches")
	f.BoolVar(&o.leases, "leases", false,
		"search only for split brain on VIPs configured with \"takeover quorum\"")
	f.BoolVar(&o.differential, "differential", false,
		"search only for scenarios in which clusterd does worse than plain VRRP: longer outages, more lost "+
			"connections or more notify script runs")
	f.BoolVar(&o.bgp, "bgp", false, "search only for wrong routes and broken connections on VIPs announced by BGP")
	f.IntVar(&o.sample, "sample", 20, "run every `N`th seed twice to check that the simulation is "+
		"deterministic; 0 disables this check")
	f.BoolVar(&o.worker, "worker", false, "")
	f.IntVar(&o.step, "step", 1, "")
	for _, hidden := range []string{"worker", "step"} {
		_ = f.MarkHidden(hidden)
	}
	return cmd
}

// swarmWork is one process of a search: its share of the seeds, one after the other.
func (c *cli) swarmWork(ctx context.Context, o swarmOptions) error {
	debug.SetGCPercent(400) // worlds are small, and gone soon
	enc := json.NewEncoder(c.Out)
	note := swarmNote{Coverage: map[string]int{}}
	last := time.Now()
	for i := 0; i < o.seeds && ctx.Err() == nil; i++ {
		note.Seed = o.seed + uint64(i*o.step)
		text := o.scenario(note.Seed)
		s, trace, err := swarmPlay(text)
		if err == nil && o.sample > 0 && note.Seed%uint64(o.sample) == 0 {
			if _, again, _ := swarmPlay(text); again != trace {
				err = fmt.Errorf("the same seed gave two different runs (trace hashes %016x and %016x)", trace, again)
			}
		}
		note.Done++
		if w := s.World(); w != nil {
			note.Virtual += w.Now().Seconds()
		}
		sim.AddCoverage(note.Coverage, s.Coverage())
		if err != nil {
			note.Failed = err.Error()
		}
		if err != nil || time.Since(last) > 200*time.Millisecond || i == o.seeds-1 {
			if e := enc.Encode(note); e != nil {
				return e // nobody listens any more
			}
			note = swarmNote{Coverage: map[string]int{}}
			last = time.Now()
		}
		if err != nil && !o.goOn {
			return nil
		}
	}
	return nil
}

func swarmPlay(text string) (s *sim.Session, trace uint64, err error) {
	s, err = simOptions{}.playText("random", text)
	if w := s.World(); w != nil {
		trace, _, _ = w.Trace()
	}
	return s, trace, err
}

// search is what the processes have found together.
type search struct {
	mu       sync.Mutex
	done     int
	virtual  float64
	coverage map[string]int
	failed   []swarmNote
}

// swarm shares the seeds out, collects and reports.
func (c *cli) swarm(ctx context.Context, o swarmOptions) error {
	begin := time.Now()
	if o.corpus {
		n, err := c.swarmCorpus()
		if err != nil {
			return err
		}
		if c.Output == "table" {
			console.Say(c.Out, "reran %d scenarios that failed in earlier searches; all pass now\n", n)
		}
	}
	jobs := cmp.Or(o.jobs, runtime.NumCPU())
	if o.seeds > 0 {
		jobs = min(jobs, o.seeds)
	}
	found := &search{coverage: map[string]int{}}
	whole := ctx
	if o.minutes > 0 {
		var stop func()
		ctx, stop = context.WithTimeout(ctx, time.Duration(o.minutes*float64(time.Minute)))
		defer stop()
	}
	if err := c.swarmFork(ctx, o, jobs, found); err != nil {
		return err
	}
	wall := time.Since(begin)
	slices.SortFunc(found.failed, func(a, b swarmNote) int { return int(int64(a.Seed) - int64(b.Seed)) })
	r := report.Result{Scenario: "swarm", Backend: "sim", Seed: o.seed, Result: report.Pass,
		Simulated: found.virtual, Wall: wall.Seconds(), OutageMS: map[string]int64{}}
	never := sim.Never(found.coverage)
	if o.leases || o.differential || o.bgp {
		never = nil
	}
	switch {
	case len(found.failed) > 0:
		r.Result, r.Seed = report.Fail, found.failed[0].Seed
		r.Reason = fmt.Sprintf("seed %d: %s", r.Seed, found.failed[0].Failed)
	case found.done >= coverFrom && len(never) > 0:
		r.Result = report.Fail
		r.Reason = "the search is incomplete, because no scenario tested these cases: " +
			strings.Join(never, "; ")
	case whole.Err() != nil || found.done == 0:
		r.Result = report.Fail
		r.Reason = fmt.Sprintf("the search did not finish: it was interrupted after %d seeds, with no "+
			"failure so far", found.done)
	}
	if c.Output == "table" {
		console.Say(c.Out, "%d seeds in %.1fs (--jobs %d): %.0f seeds/s, "+
			"%.0f virtual seconds per second\n", found.done, wall.Seconds(), jobs,
			float64(found.done)/wall.Seconds(), found.virtual/wall.Seconds())
		for _, k := range slices.Sorted(maps.Keys(found.coverage)) {
			console.Say(c.Out, "  %8d  %s\n", found.coverage[k], k)
		}
		if len(never) > 0 && found.done < coverFrom {
			console.Say(c.Out, "  not covered (too few seeds): %s\n", strings.Join(never, "; "))
		}
	}
	for _, f := range found.failed {
		if err := c.swarmShow(o, f); err != nil {
			return err
		}
	}
	if c.Output != "table" || r.Result != report.Pass {
		c.simSay(r)
	}
	return c.simFinish(simOptions{junit: o.junit}, []report.Result{r})
}

// swarmCorpus replays what past searches have found.
func (c *cli) swarmCorpus() (int, error) {
	names, err := fs.Glob(corpus.FS, "*.txt")
	if err != nil {
		return 0, err
	}
	for _, n := range names {
		b, err := corpus.FS.ReadFile(n)
		if err != nil {
			return 0, err
		}
		if _, _, err := swarmPlay(string(b)); err != nil {
			return 0, fmt.Errorf("regression in corpus/%s: %w", n, err)
		}
	}
	return len(names), nil
}

// swarmFork runs the processes until all are through, or one has found something.
func (c *cli) swarmFork(ctx context.Context, o swarmOptions, jobs int, found *search) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	errs := make([]error, jobs)
	for k := range jobs {
		share := 1 << 40
		if o.seeds > 0 {
			share = (o.seeds - k + jobs - 1) / jobs
		}
		args := []string{"sim", "swarm", "--worker", fmt.Sprintf("--seed=%d", o.seed+uint64(k)),
			fmt.Sprintf("--seeds=%d", share),
			fmt.Sprintf("--step=%d", jobs), fmt.Sprintf("--sample=%d", o.sample),
			fmt.Sprintf("--keep-going=%v", o.goOn), fmt.Sprintf("--leases=%v", o.leases),
			fmt.Sprintf("--differential=%v", o.differential), fmt.Sprintf("--bgp=%v", o.bgp)}
		wg.Go(func() {
			errs[k] = found.listen(ctx, exec.CommandContext(ctx, self, args...), func() {
				if !o.goOn {
					cancel()
				}
			})
		})
	}
	wg.Wait()
	if len(found.failed) > 0 || ctx.Err() != nil {
		return nil
	}
	return errors.Join(errs...)
}

// listen reads the notes of one process.
func (s *search) listen(ctx context.Context, cmd *exec.Cmd, failed func()) error {
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var n swarmNote
		if err := json.Unmarshal(lines.Bytes(), &n); err != nil {
			continue // cut off when the time was over
		}
		s.mu.Lock()
		s.done += n.Done
		s.virtual += n.Virtual
		sim.AddCoverage(s.coverage, n.Coverage)
		if n.Failed != "" {
			s.failed = append(s.failed, n)
		}
		s.mu.Unlock()
		if n.Failed != "" {
			failed()
		}
	}
	if err := cmd.Wait(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("a search process exited: %w\n%s", err, complaint.String())
	}
	return nil
}

// swarmShow cuts a failing seed down and shows it, or leaves it in a directory.
func (c *cli) swarmShow(o swarmOptions, f swarmNote) error {
	if o.out == "" && c.Output != "table" {
		return nil // nobody would see it
	}
	text := o.scenario(f.Seed)
	fails := func(text string) error { _, _, err := swarmPlay(text); return err }
	if errors.Is(fails(text), scenario.ErrExpect) {
		// The line number would be wrong in the minimized scenario.
		failure := strings.TrimLeft(strings.TrimPrefix(f.Failed, "random:"), "0123456789: ")
		text = fmt.Sprintf("# A random search found this failure with seed %d:\n# %s\n", f.Seed,
			strings.ReplaceAll(failure, "\n", "\n# ")) + scenario.Shrink(text, fails)
	}
	if o.out != "" {
		if err := os.MkdirAll(o.out, 0o755); err != nil {
			return err
		}
		path := filepath.Join(o.out, fmt.Sprintf("seed-%d.txt", f.Seed))
		console.Say(c.Err, "seed %d fails; writing its scenario to %s\n", f.Seed, path)
		return os.WriteFile(path, []byte(text), 0o644)
	}
	console.Say(console.Verbatim(c.Out),
		"\n---- seed %d, minimized; save it and run it with clusterctl sim run FILE\n%s----\n",
		f.Seed, text)
	return nil
}
