package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/internal/program/console"
	"quorate/sim"
	"quorate/sim/rehearsal"
	"quorate/sim/report"
	"quorate/sim/scenario"
)

// simOptions are the flags of the commands below sim.
type simOptions struct {
	backend string
	nodes   []string // --node d2=keepalived
	conf    []string
	head    []string // of --conf: what must be known to read the results
	seed    uint64
	seedSet bool
	html    string
	svg     string
	pcap    string
	junit   string
	quiet   bool
	binDir  string
	jobs    int
	slack   time.Duration
	step    bool
	update  bool
	exact   bool
	// programs are the directors of --node NAME=PROGRAM
	programs map[string]string
}

// scenarioFile is a scenario to play and where it came from.
type scenarioFile struct {
	name string // without directory and .txt
	path string // for messages
	text string
	// onDisk is false for built-in and generated scenarios.
	onDisk bool
	// own, if not nil, is the case of --conf that this is.
	own *rehearsal.Case
}

func (c *cli) simCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "simulate failovers, split brain and VRRP conflicts",
		Long: `Run scenarios in virtual time or on real kernels. A scenario is a text file that
lists what happens to a cluster and the expected results.

FILE is a path, or the name of a built-in scenario (see "clusterctl sim list").
docs/reference/scenarios.md describes the scenario language.`,
	}
	cmd.AddCommand(c.simRunCmd(), c.simCompareCmd(), c.simVerifyCmd(), c.simListCmd(), c.simExplainCmd(),
		c.simShrinkCmd(),
		c.simSwarmCmd(), c.simReplayCmd(), c.simVerbsCmd())
	return cmd
}

func (c *cli) simRunCmd() *cobra.Command {
	var o simOptions
	cmd := &cobra.Command{
		Use:   "run FILE…",
		Short: "run scenarios; exit with 1 if any fails",
		Example: `  clusterctl sim run owner-crash              # one built-in scenario
  clusterctl sim run all -o json              # all, one JSON object per line
  clusterctl sim run my.txt --html my.html    # draw a timeline
  clusterctl sim run --update my.txt          # re-record its expected output
  clusterctl sim run --conf keepalived.conf   # test your own configuration
  clusterctl sim run --backend netns owner-crash --node d2=keepalived`,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.seedSet = cmd.Flags().Changed("seed")
			return c.simRun(cmd.Context(), o, args)
		},
	}
	o.flags(cmd)
	o.exactFlag(cmd)
	cmd.Flags().BoolVar(&o.update, "update", false,
		"record this run's output as the expected output, unless an assertion or invariant fails")
	return cmd
}

func (o *simOptions) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.backend, "backend", "sim",
		"`backend` to run on: sim (virtual time), netns (real daemons on this kernel) or uml (one guest per "+
			"director, with its own kernel, clocks and IPVS)")
	f.StringArrayVar(&o.nodes, "node", nil,
		"run keepalived or frr instead of clusterd on a director (`NODE=PROGRAM`, such as d2=frr); can be "+
			"repeated. With --conf, \"--node d3\" adds a director named d3")
	f.StringArrayVar(&o.conf, "conf", nil,
		"test the keepalived.conf `FILE` against simulated failures. For per-director files, repeat the "+
			"flag as NAME=FILE. To run only some failure cases, name them as arguments")
	f.Uint64Var(&o.seed, "seed", 0, "use seed `N` instead of the scenario's seed")
	f.StringVar(&o.html, "html", "", "write an HTML timeline to `PATH` (a directory for several scenarios)")
	f.StringVar(&o.svg, "svg", "", "write an SVG timeline to `PATH` (a directory for several scenarios)")
	f.StringVar(&o.pcap, "pcap", "",
		"write all frames as pcapng to `PATH` (a directory for several scenarios)")
	f.StringVar(&o.junit, "junit", "", "write the results as JUnit XML to `FILE`")
	f.BoolVar(&o.step, "step", false, "pause after each scenario step until you press Enter")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "print only results, without timelines")
	f.IntVarP(&o.jobs, "jobs", "j", 1,
		"number of scenarios to run in parallel (netns and uml backends); a high number can overload the "+
			"machine and delay failovers")
	console.DurationVar(f, &o.slack, "slack", 50*time.Millisecond,
		"with the netns or uml backend, extend each time limit by 20% plus this duration")
	f.StringVar(&o.binDir, "bin-dir", "",
		"with the netns or uml backend, look for clusterd in `DIR` (default: the one installed with "+
			"this program)")
}

// simRun plays every scenario and prints what came of it.
func (c *cli) simRun(ctx context.Context, o simOptions, args []string) error {
	if !slices.Contains([]string{"sim", "netns", "uml"}, o.backend) {
		return console.Usagef("--backend %s: must be sim, netns or uml", o.backend)
	}
	files, err := c.simFiles(&o, args)
	if err != nil {
		return err
	}
	if err := checkOutputFlags(o, files); err != nil {
		return err
	}
	for _, target := range []string{o.html, o.svg, o.pcap} {
		if err := checkTarget(target, len(files)); err != nil {
			return err
		}
	}
	if o.backend != "sim" {
		return c.simReal(ctx, o, files)
	}
	if _, o.programs, err = nodePrograms(o); err != nil {
		return err
	}
	results, errs := make([]report.Result, len(files)), make([]error, len(files))
	for i, f := range files {
		if err := ctx.Err(); err != nil {
			return err
		}
		results[i], errs[i] = c.simPlay(o, f, len(files))
	}
	return c.simConclude(o, files, results, errs)
}

// simConclude ends a run in which some scenarios may have been invalid. Those count as failed in the
// summary and the JUnit report, and decide the exit status.
func (c *cli) simConclude(o simOptions, files []scenarioFile, results []report.Result, errs []error) error {
	var invalid []string
	var first error
	for i, err := range errs {
		if err != nil {
			results[i] = report.Result{Scenario: files[i].name, Backend: o.backend, Result: report.Fail,
				Reason: err.Error()}
			invalid, first = append(invalid, err.Error()), cmp.Or(first, err)
		}
	}
	if first != nil && (len(o.conf) > 0 || errors.Is(first, context.Canceled)) {
		return first
	}
	err := c.simFinish(o, results)
	if len(invalid) > 1 {
		return &api.Error{Code: api.AsError(first).Code, Message: strings.Join(invalid, "\n")}
	}
	return cmp.Or(first, err)
}

// simPlay plays one scenario in virtual time.
func (c *cli) simPlay(o simOptions, f scenarioFile, of int) (report.Result, error) {
	if f.own != nil && f.own.Text == "" {
		return ownResult(f, report.Result{Scenario: f.name, Backend: "sim"}, &sim.Timeline{}, nil), nil
	}
	run := newSimRun(o, f)
	show := io.Discard
	if c.Output == "table" && !o.quiet && of == 1 {
		show = c.Out
	}
	r, err := run.play(show, o.pcap != "" || o.html != "", c.stepper(o))
	if err != nil {
		return r, err
	}
	if o.update && len(run.differing) > 0 {
		if r, err = c.simUpdate(run, r); err != nil {
			return r, err
		}
	}
	if f.own != nil {
		r = ownResult(f, r, &run.timeline, run.failed)
	}
	if err := writeFiles(o, run.pcap.Bytes(), run.timeline, f.name, of); err != nil {
		return r, err
	}
	if f.own == nil || c.Output != "table" {
		c.simSay(r)
	}
	return r, nil
}

// stepper waits for the reader's Enter, with --step.
func (c *cli) stepper(o simOptions) func() {
	if !o.step {
		return nil
	}
	lines := bufio.NewReader(c.In)
	return func() {
		console.Say(c.Out, "-- press Enter to continue")
		_, _ = lines.ReadSlice('\n') // at its end the rest is played without stopping
		console.Say(c.Out, "\n")
	}
}

// simSay prints a result: a line, or a JSON object on a line.
func (c *cli) simSay(r report.Result) {
	if c.Output != "table" {
		if b, err := json.Marshal(r); err == nil {
			console.Say(c.Out, "%s\n", b)
		}
		return
	}
	line := fmt.Sprintf("%-4s %-26s %s", strings.ToUpper(string(r.Result)), r.Scenario, simFigures(r))
	detail := r.Reason
	if r.Result == report.Pass {
		if r.Warning == "" {
			console.Say(c.Out, "%s\n", line)
			return
		}
		detail = "warning: " + r.Warning
	}
	console.Say(c.Out, "%s\n     %s\n", line, strings.ReplaceAll(console.Clean(detail), "\n", "\n     "))
}

func simFigures(r report.Result) string {
	text := fmt.Sprintf("%9.3fs", r.Simulated)
	if r.Backend == "sim" {
		text += fmt.Sprintf(" simulated in %.3fs", r.Wall)
		if r.Trace != "" {
			text += "  trace " + r.Trace
		}
	}
	for _, n := range slices.Sorted(maps.Keys(r.OutageMS)) {
		text += fmt.Sprintf("  %s without service %.3fs", n, float64(r.OutageMS[n])/1000)
	}
	return text
}

// simFinish writes the JUnit file, sums up and sets the exit status.
func (c *cli) simFinish(o simOptions, results []report.Result) error {
	if o.junit != "" {
		var b bytes.Buffer
		if err := report.JUnit(&b, results); err != nil {
			return err
		}
		if err := os.WriteFile(o.junit, b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	count, warned := map[report.Outcome]int{}, 0
	for _, r := range results {
		count[r.Result]++
		if r.Warning != "" {
			warned++
		}
	}
	switch {
	case c.Output != "table":
	case len(o.conf) > 0:
		c.ownSummary(o, results)
	case len(results) > 1:
		console.Say(c.Out, "%d passed, %d failed, %d skipped\n", count[report.Pass], count[report.Fail],
			count[report.Skip])
		if warned > 0 {
			console.Say(c.Out, "warning: the output differs in %d of those that passed\n", warned)
		}
	}
	if count[report.Fail] > 0 {
		return console.ExitCode(1)
	}
	return nil
}

// simRunner is one play of one scenario.
type simRunner struct {
	o        simOptions
	f        scenarioFile
	s        *sim.Session
	pcap     bytes.Buffer
	failed   error // an expectation that did not hold
	timeline sim.Timeline
	// differing are the steps whose output is not the expected one, in a run that reached its end.
	differing []sim.Mismatch
}

func newSimRun(o simOptions, f scenarioFile) *simRunner {
	return &simRunner{o: o, f: f, s: o.session()}
}

// session returns a new session. It discards what a scenario's own pcap verb writes.
func (o simOptions) session() *sim.Session {
	s := &sim.Session{Programs: o.programs, Create: func(string) (io.Writer, error) { return io.Discard, nil }}
	if o.seedSet {
		s.Seed = &o.seed
	}
	return s
}

// playText runs a scenario in a new session, without comparing its output.
func (o simOptions) playText(path, text string) (*sim.Session, error) {
	s := o.session()
	sc, err := scenario.Parse(path, text)
	if err == nil {
		_, err = s.Play(sc, nil)
	}
	return s, err
}

// play returns an error only for what is no result: a scenario that cannot be carried out.
// pause, if not nil, is called after each directive.
func (run *simRunner) play(show io.Writer, record bool, pause func()) (report.Result, error) {
	r := report.Result{Scenario: run.f.name, Backend: "sim", Result: report.Pass,
		OutageMS: map[string]int64{}}
	sc, err := scenario.Parse(run.f.path, run.f.text)
	if err != nil {
		return r, console.Usagef("%v", err)
	}
	if record {
		run.s.Record = &run.pcap
	}
	if run.o.html != "" || run.o.svg != "" {
		run.s.RecordFrames()
	}
	start := time.Now()
	wrong, err := run.s.Play(sc, func(d scenario.Directive, out string) {
		console.Say(show, "> %s\n%s", d.Text, out)
		if pause != nil {
			pause()
		}
	})
	r.Wall = time.Since(start).Seconds()
	var failed *scenario.FailedError
	var cannot *scenario.CannotError
	switch {
	case errors.As(err, &cannot):
		r.Result, r.Reason, run.failed = report.Skip, cannot.Error(), cannot
	case errors.As(err, &failed):
		run.failed = failed
		r.Result, r.Reason = report.Fail, err.Error()
		console.Say(show, "> %s\n%s", failed.Directive.Text, run.s.Fresh())
	case err != nil:
		return r, console.Usagef("%v", err)
	case !run.o.seedSet && len(run.o.programs) == 0:
		run.compareOutput(&r, sc, wrong)
	}
	w := run.s.World()
	if w == nil {
		return r, console.Usagef("%s: the scenario has no \"world\" line to create its hosts, so nothing "+
			"was run", run.f.path)
	}
	hash, _, _ := w.Trace()
	r.Trace, r.Seed = fmt.Sprintf("%016x", hash), w.Seed()
	r.Simulated = w.Now().Seconds()
	r.OutageMS = report.Outages(run.s.ClientOutages())
	run.timeline = run.s.Timeline()
	run.timeline.Scenario, run.timeline.Comment, run.timeline.Trace = run.f.name, sc.Comment, r.Trace
	return r, nil
}

// writeFiles writes the capture and the pictures that the flags ask for.
func writeFiles(o simOptions, pcap []byte, t sim.Timeline, name string, of int) error {
	for _, p := range []struct {
		to, ext string
		draw    func(io.Writer, sim.Timeline) error
	}{{o.html, ".html", report.HTML}, {o.svg, ".svg", report.SVG},
		{o.pcap, ".pcapng", func(w io.Writer, _ sim.Timeline) error { _, err := w.Write(pcap); return err }}} {
		if p.to == "" {
			continue
		}
		var b bytes.Buffer
		if err := p.draw(&b, t); err != nil {
			return err
		}
		if err := os.WriteFile(target(p.to, name, p.ext, of), b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (c *cli) simVerifyCmd() *cobra.Command {
	o := simOptions{backend: "sim"}
	cmd := &cobra.Command{
		Use:   "verify FILE…",
		Short: "run scenarios twice to check that they are deterministic",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.seedSet = cmd.Flags().Changed("seed")
			files, err := c.simFiles(&o, args)
			if err != nil {
				return err
			}
			if err := checkOutputFlags(o, files); err != nil {
				return err
			}
			var results []report.Result
			for _, f := range files {
				if err := cmd.Context().Err(); err != nil {
					return err
				}
				if f.own != nil && f.own.Text == "" {
					continue
				}
				r, err := newSimRun(o, f).play(io.Discard, false, nil)
				if err != nil {
					return err
				}
				again, err := newSimRun(o, f).play(io.Discard, false, nil)
				if err != nil {
					return err
				}
				if r.Trace != again.Trace {
					r.Result, r.Reason = report.Fail,
						fmt.Sprintf("this build of the simulator is not deterministic: the first run gave "+
							"trace %s and the second gave %s",
							r.Trace, again.Trace)
				}
				results = append(results, r)
				c.simSay(r)
			}
			return c.simFinish(o, results)
		},
	}
	f := cmd.Flags()
	f.Uint64Var(&o.seed, "seed", 0, "use seed `N` instead of the scenario's seed")
	f.StringArrayVar(&o.conf, "conf", nil,
		"verify the failure cases generated for the keepalived.conf in `FILE`")
	f.StringVar(&o.junit, "junit", "", "write the results as JUnit XML to `FILE`")
	o.exactFlag(cmd)
	return cmd
}
