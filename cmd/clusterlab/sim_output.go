package main

import (
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
	"quorate/sim"
	"quorate/sim/report"
	"quorate/sim/scenario"
)

func (o *simOptions) exactFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.exact, "exact", false,
		"fail if a step's output differs from the expected output, even if all expect and check steps pass")
}

// checkOutputFlags refuses --exact and --update for a run whose output is not compared with a file.
func checkOutputFlags(o simOptions, files []scenarioFile) error {
	flag := "--exact"
	if o.update {
		flag = "--update"
	} else if !o.exact {
		return nil
	}
	if o.backend != "sim" || o.seedSet || len(o.nodes) > 0 || len(o.conf) > 0 {
		return console.Usagef("%s cannot be combined with --backend, --seed, --node or --conf", flag)
	}
	for _, f := range files {
		if o.update && !f.onDisk {
			return console.Usagef("--update: %s is a built-in scenario; give the path of a file", f.name)
		}
	}
	return nil
}

// compareOutput adds the steps whose output differs to the result of a run that reached its end. They
// are warnings if the file has claims, which all held. Otherwise the output is all that the file tests.
func (run *simRunner) compareOutput(r *report.Result, sc *scenario.File, wrong []sim.Mismatch) {
	run.differing = slices.DeleteFunc(wrong, func(m sim.Mismatch) bool { return m.Directive.Accepts(m.Got) })
	if len(run.differing) == 0 {
		return
	}
	differs := func(d scenario.Directive) string {
		return fmt.Sprintf("%s:%d: the output of %s differs", run.f.path, d.Line, d.Text)
	}
	advice := ""
	if _, refused := run.updated(); refused != nil {
		advice = refused.Error()
	} else if run.f.onDisk {
		advice = "if the new output is right, record it: clusterctl sim run --update " + shellescape.Quote(run.f.path)
	}
	first := run.differing[0]
	if run.o.exact || !sc.HasClaims() {
		r.Result = report.Fail
		r.Reason = fmt.Sprintf("%s\ngot:\n%sexpected:\n%s%s", differs(first.Directive), first.Got,
			first.Directive.Expected, advice)
		return
	}
	r.Warning = differs(first.Directive)
	if more := len(run.differing) - 1; more > 0 {
		r.Warning += ", as does that of " + api.Plural(more, "later step")
	}
	r.Warning += "\nto see the first difference: clusterctl sim run -q --exact " + shellescape.Quote(run.f.path)
	if advice != "" {
		r.Warning += "\n" + advice
	}
}

// updated returns the scenario's text with the output of this run.
func (run *simRunner) updated() (string, error) {
	outputs := map[int]string{}
	for _, m := range run.differing {
		outputs[m.Directive.Line] = m.Got
	}
	return scenario.Update(run.f.path, run.f.text, outputs)
}

// simUpdate writes the output of the differing steps into the scenario's file, and returns the
// result that the run has with the updated file.
func (c *cli) simUpdate(run *simRunner, r report.Result) (report.Result, error) {
	current, err := userfile.Scenario.Read(run.f.path)
	if err != nil {
		return r, err
	}
	r.Result, r.Warning = report.Fail, ""
	switch text, refused := run.updated(); {
	case refused != nil:
		r.Reason = "not updated: " + refused.Error()
	case string(current) != run.f.text && string(current) != text:
		r.Reason = "not updated: " + run.f.path + " was edited during the run: run the command again"
	default:
		if err := console.ReplaceFile(run.f.path, text); err != nil {
			return r, err
		}
		console.Say(c.Err, "%s: updated the expected output of %s\n", console.Clean(run.f.path),
			api.Plural(len(run.differing), "step"))
		r.Result, r.Reason = report.Pass, ""
	}
	return r, nil
}
