package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/internal/base/sibling"
	"quorate/internal/program/console"
	"quorate/sim"
	"quorate/sim/netns"
	"quorate/sim/real"
	"quorate/sim/report"
	"quorate/sim/scenario"
	"quorate/sim/uml"
)

// simGuest is set in a guest in which a whole scenario is played, see simInGuest.
const simGuest = "QUORATE_SIM_GUEST"

// simReal plays on real kernels: in private namespaces, with a guest for each director if the
// backend is uml.
func (c *cli) simReal(ctx context.Context, o simOptions, files []scenarioFile) error {
	if o.seedSet {
		return console.Usagef("--seed works only with --backend sim: runs on real kernels have no seed")
	}
	_, programs, err := nodePrograms(o)
	if err != nil {
		return err
	}
	clusterd, err := sibling.Find(o.binDir, sibling.Clusterd)
	if err != nil {
		return console.Usagef("%v: give its directory with --bin-dir", err)
	}
	inside, status, err := netns.Enter(ctx)
	if refused := (*netns.BlockedError)(nil); o.backend == "uml" && errors.As(err, &refused) {
		o.binDir = filepath.Dir(clusterd) // a guest has its own PATH
		return c.simInGuest(ctx, o, files)
	}
	if err != nil {
		return err
	}
	if !inside {
		if status != 0 {
			return console.ExitCode(status)
		}
		return nil
	}
	var guests uml.Pool
	defer guests.Close()
	return c.simAtOnce(ctx, o, files, func(f scenarioFile) (report.Result, error) {
		return c.realPlay(ctx, o, programs, &guests, f, len(files))
	})
}

// simAtOnce plays as many scenarios at once as --jobs says.
func (c *cli) simAtOnce(ctx context.Context, o simOptions, files []scenarioFile,
	play func(scenarioFile) (report.Result, error)) error {
	results := make([]report.Result, len(files))
	errs := make([]error, len(files))
	var wg sync.WaitGroup
	var mu sync.Mutex // of the output
	free := make(chan struct{}, max(1, o.jobs))
	for i, f := range files {
		wg.Go(func() {
			free <- struct{}{}
			defer func() { <-free }()
			if errs[i] = ctx.Err(); errs[i] != nil {
				return
			}
			if results[i], errs[i] = play(f); errs[i] == nil {
				mu.Lock()
				defer mu.Unlock()
				if f.own != nil && c.Output == "table" { // the verdict on all comes first
					console.Say(c.Err, "%s ran in %.0f s\n", f.name, results[i].Wall)
					return
				}
				c.simSay(results[i])
			}
		})
	}
	wg.Wait()
	return c.simConclude(o, files, results, errs)
}

// nodePrograms reads --node NODE=PROGRAM, and with --conf the names of directors.
func nodePrograms(o simOptions) (names []string, programs map[string]string, err error) {
	programs = map[string]string{}
	for _, n := range o.nodes {
		name, program, named := strings.Cut(n, "=")
		if len(o.conf) > 0 && !slices.Contains(names, name) {
			names = append(names, name)
			if !named {
				continue
			}
		}
		switch program {
		case sim.Keepalived, sim.FRR:
			programs[name] = program
		case "clusterd":
		default:
			return nil, nil, console.Usagef(
				"--node %s: must be NODE=keepalived, NODE=frr or NODE=clusterd", n)
		}
	}
	return names, programs, nil
}

// realPlay plays one scenario in a lab of its own.
func (c *cli) realPlay(ctx context.Context, o simOptions, programs map[string]string, guests *uml.Pool,
	f scenarioFile, of int) (report.Result, error) {
	r := report.Result{Scenario: f.name, Backend: o.backend, Result: report.Pass,
		OutageMS: map[string]int64{}}
	if f.own != nil && f.own.Text == "" {
		return ownResult(f, r, &sim.Timeline{}, nil), nil
	}
	sc, err := scenario.Parse(f.path, f.text)
	if err != nil {
		return r, console.Usagef("%v", err)
	}
	base := netns.Scratch // memory; paths of sockets must be short
	if _, err := os.Stat(base); err != nil {
		base = ""
	}
	dir, err := os.MkdirTemp(base, "s")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // below Scratch it goes with the namespace anyway
	var pcap bytes.Buffer
	p := real.Player{Dir: dir, BinDir: o.binDir, Programs: programs, Backend: o.backend, Slack: o.slack}
	if o.backend == "uml" && os.Getenv(simGuest) == "" {
		self, err := os.Executable()
		if err != nil {
			return r, err
		}
		p.Agent, p.Guests = []string{self}, guests
	}
	if o.pcap != "" {
		p.Record = &pcap
	}
	start := time.Now()
	out := p.Play(ctx, sc)
	r.Wall, r.Simulated, r.Seed = time.Since(start).Seconds(), out.Elapsed.Seconds(), out.Seed
	r.OutageMS = report.Outages(out.Outages)
	switch {
	case out.Err != nil:
		return r, out.Err
	case f.own != nil && out.Skipped == "":
		r = ownResult(f, r, &out.Timeline, out.Failed)
	case out.Failed != nil:
		r.Result, r.Reason = report.Fail, out.Failed.Error()+pushesSaid(out.Timeline)+realLogs(dir)
	case out.Skipped != "":
		r.Result, r.Reason = report.Skip, out.Skipped
		return r, nil
	}
	out.Timeline.Scenario = f.name
	return r, writeFiles(o, pcap.Bytes(), out.Timeline, f.name, of)
}

// pushesSaid is what operators were told, for the reader of a failure.
func pushesSaid(t sim.Timeline) (text string) {
	for _, m := range t.Events {
		if m.Kind == "store" && m.Host == "-" {
			text += fmt.Sprintf("\n+%.3f %s", m.At.Seconds(), m.Text)
		}
	}
	return text
}

// realLogs is the end of every daemon's log, for the reader of a failure.
func realLogs(dir string) string {
	var b strings.Builder
	names, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, n := range names {
		text, err := os.ReadFile(n)
		if err != nil {
			continue
		}
		fmt.Fprintf(&b, "\n---- %s\n%s", filepath.Base(n), lastLines(string(text), 12))
	}
	return b.String()
}

// simInGuest plays each scenario as a whole on a kernel of its own, which the next one finds new:
// for where this user may make no namespaces. Its directors share that kernel's clock then.
func (c *cli) simInGuest(ctx context.Context, o simOptions, files []scenarioFile) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "sim")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	return c.simAtOnce(ctx, o, files, func(f scenarioFile) (report.Result, error) {
		own, err := os.MkdirTemp(dir, "") // files of two directories may have one name
		if err != nil {
			return report.Result{}, err
		}
		file := filepath.Join(own, f.name+".txt")
		if err := os.WriteFile(file, []byte(f.text), 0o644); err != nil {
			return report.Result{}, err
		}
		argv := []string{self, "sim", "run", file, "--backend", "uml", "-o", "json", "--bin-dir", o.binDir,
			"--slack", o.slack.String()}
		for _, n := range o.nodes {
			argv = append(argv, "--node", n)
		}
		for _, t := range []struct{ flag, to, ext string }{{"--html", o.html, ".html"},
			{"--svg", o.svg, ".svg"}, {"--pcap", o.pcap, ".pcapng"}} {
			if t.to == "" {
				continue
			}
			to, err := filepath.Abs(target(t.to, f.name, t.ext, len(files)))
			if err != nil {
				return report.Result{}, err
			}
			argv = append(argv, t.flag, to)
		}
		r, err := c.guestPlay(ctx, argv, f)
		r.Reason = strings.ReplaceAll(r.Reason, file, f.path)
		return r, err
	})
}

// guestPlay has a guest play one scenario. A guest that dies is the failure of that scenario.
func (c *cli) guestPlay(ctx context.Context, argv []string, f scenarioFile) (report.Result, error) {
	r := report.Result{Scenario: f.name, Backend: "uml", OutageMS: map[string]int64{}}
	if f.own != nil {
		r.Result, r.Reason = report.Skip,
			"--conf with --backend uml needs network namespaces, which are not available: run as root, "+
				"or use --backend sim"
		return r, nil
	}
	sc, err := scenario.Parse(f.path, f.text)
	if err != nil {
		return r, console.Usagef("%v", err)
	}
	limit := 3 * time.Minute // for a boot, daemons that start, pushes
	steps, err := sc.Steps()
	if err != nil {
		return r, console.Usagef("%v", err)
	}
	for _, step := range steps {
		if run, ok := step.Args.(scenario.Run); ok {
			limit += 2 * run.For
		}
	}
	var out, screen bytes.Buffer
	code, err := uml.Run(ctx, uml.Job{Argv: argv, Env: []string{simGuest + "=1"},
		Timeout: cmp.Or(c.Timeout, limit), Stdout: &out, Console: &screen})
	switch {
	case errors.Is(err, uml.ErrUnavailable):
		r.Result, r.Reason = report.Skip, err.Error()
		return r, nil
	case ctx.Err() != nil:
		return r, ctx.Err()
	case err == nil && json.Unmarshal([]byte(lastLines(out.String(), 1)), &r) == nil:
		return r, nil
	case err == nil:
		err = fmt.Errorf("exited with status %d and printed %q", code, out.String())
	}
	r.Result, r.Reason = report.Fail, fmt.Sprintf("the guest failed: %v\n%s", err, lastLines(screen.String(), 20))
	return r, nil
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
