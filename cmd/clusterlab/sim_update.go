package main

import (
	"quorate/internal/console"
	"quorate/sim/report"
	"quorate/sim/scenario"
)

// checkUpdate refuses --update for a run whose output is not compared with a user's file.
func checkUpdate(o simOptions, files []scenarioFile) error {
	if !o.update {
		return nil
	}
	if o.backend != "sim" || o.seedSet || len(o.nodes) > 0 || len(o.conf) > 0 {
		return console.Usagef("--update records a plain run in virtual time: " +
			"remove --backend, --seed, --node and --conf")
	}
	for _, f := range files {
		if !f.onDisk {
			return console.Usagef("--update: %s is a built-in scenario; give the path of a file", f.name)
		}
	}
	return nil
}

// simUpdate writes the output of the differing steps into the scenario's file, and returns the
// result that the run has with the updated file.
func (c *cli) simUpdate(run *simRunner, r report.Result) (report.Result, error) {
	outputs := map[int]string{}
	for _, m := range run.differing {
		outputs[m.Directive.Line] = m.Got
	}
	text, refused := scenario.Update(run.f.path, run.f.text, outputs)
	if refused != nil {
		r.Reason = "not updated: " + refused.Error()
	} else {
		if err := console.ReplaceFile(run.f.path, text); err != nil {
			return r, err
		}
		console.Say(c.Err, "%s: updated the expected output of %d step(s)\n", console.Clean(run.f.path),
			len(outputs))
		r.Result, r.Reason = report.Pass, ""
	}
	return r, nil
}
