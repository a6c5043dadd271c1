package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/console"
	"quorate/internal/textdiff"
)

// playTime bounds how long failures are played. An ordinary file takes a second.
const playTime = time.Minute

// effect is a change with the directors that it is for.
type effect struct {
	diff.Change
	Nodes []string `json:"nodes"`
}

// plan is what a push would do.
type plan struct {
	Base    int64            `json:"base"` // the generation that runs
	Text    string           `json:"text"`
	Changes []effect         `json:"changes"`
	Timings []instanceTiming `json:"timings"`           // of every instance after the push
	Played  json.RawMessage  `json:"played,omitempty"`  // what "sim compare -o json" prints
	Unknown string           `json:"unknown,omitempty"` // why nothing was played
}

// plan shows what the push of these files, which the directors have agreed to, would do. Exit code
// 1: a failure would end worse than now.
func (c *cli) plan(ctx context.Context, cl *api.Client, req api.PushRequest,
	steps []api.PushEvent) error {
	var nodes []string
	for _, e := range steps {
		if e.Step == "render" {
			nodes = e.Nodes
		}
	}
	g, err := cl.Generation(ctx, 0)
	if err != nil && api.AsError(err).Code != api.CodeNotFound {
		return err
	}
	g.Files = config.Unmask(g.Files, req.Files) // only an admin gets the passwords
	p := plan{Base: g.Number, Changes: []effect{}}
	running, pushed := map[string]*config.Config{}, map[string]*config.Config{}
	for _, n := range nodes {
		opt := config.Options{ConfigID: n}
		running[n] = &config.Config{}
		if g.Main != "" {
			running[n], _ = config.Parse(g.Main, config.Files(g.Files), opt)
		}
		pushed[n], _ = config.Parse(req.Main, config.Files(req.Files), opt)
		p.compare(n, running[n], pushed[n])
	}
	p.Timings = timingsOf(pushed, running)
	st, err := health.Of(ctx, cl)
	if err != nil {
		return err
	}
	was, wasOne := config.Inline(g.Main, g.Files)
	is, isOne := config.Inline(req.Main, req.Files)
	p.Text = textdiff.Unified(fmt.Sprintf("generation %d", g.Number), req.Main, shown(g.Main, g.Files),
		shown(req.Main, req.Files))
	table := c.Output == "table"
	if table {
		p.show(c, len(nodes))
	}
	worse := false
	if !wasOne || !isOne {
		p.Unknown = "the path of an \"include\" line depends on the director or on a variable; to simulate " +
			"each director's file, run clusterctl sim run --conf d1=FILE --conf d2=FILE"
	} else {
		var out []byte
		if out, worse, err = play(ctx, was, is, nodes, owners(st), c.Output); err != nil {
			p.Unknown = err.Error()
		} else if table {
			console.Say(c.Out, "%s", out)
		} else {
			p.Played = out
		}
	}
	if table && p.Unknown != "" {
		console.Say(c.Out, "failures   not simulated: %s\n", console.Clean(p.Unknown))
	}
	if err := c.Print(p, func(w io.Writer) {
		console.Say(w, "planned    nothing was changed; push without --plan to apply\n")
	}); err != nil {
		return err
	}
	if worse {
		return console.ExitCode(1)
	}
	return nil
}

// shown is a configuration as one text without passwords.
func shown(main string, files config.Files) string {
	text, _ := config.Inline(main, config.MaskSecrets(files))
	return text
}

// compare adds what changes for a director.
func (p *plan) compare(node string, was, is *config.Config) {
	for _, ch := range diff.Of(was, is) {
		i := slices.IndexFunc(p.Changes, func(e effect) bool { return e.Change == ch })
		if i < 0 {
			i = len(p.Changes)
			p.Changes = append(p.Changes, effect{Change: ch})
		}
		p.Changes[i].Nodes = append(p.Changes[i].Nodes, node)
	}
}

func (p *plan) show(c *cli, nodes int) {
	if p.Text != "" && p.Base > 0 {
		console.Say(c.Out, "\n%s\n", console.Clean(p.Text))
	}
	for _, e := range p.Changes {
		on := ""
		if len(e.Nodes) < nodes {
			on = "on " + strings.Join(e.Nodes, " ") + ": "
		}
		console.Say(c.Out, "effect     %s%s\n", on, console.Clean(e.String()))
	}
	if len(p.Changes) == 0 {
		console.Say(c.Out, "effect     none on any director\n")
	}
	if showTimings(c.Out, p.Timings, c.TTY); len(p.Timings) > 0 {
		console.Say(c.Out, "\n")
	}
}

// owners tells who has each instance, as "sim compare" takes it.
func owners(st *health.Status) (list []string) {
	for _, v := range st.VIPs {
		one := v.Instance + "=" + strings.Join(v.Owners, "")
		if len(v.Owners) == 1 && !strings.ContainsAny(one, " \t,\"") && !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}

// play has clusterlab push the one text after the other in a simulated cluster, and everything fail
// that can.
func play(ctx context.Context, was, is string, nodes, owners []string,
	output string) (out []byte, worse bool, err error) {
	lab, err := findLab()
	if err != nil {
		return nil, false, err
	}
	dir, err := os.MkdirTemp("", "plan")
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // it can be read by this user only
	args := []string{"sim", "compare", "-o", output}
	for _, n := range nodes {
		args = append(args, "--node", n)
	}
	for _, o := range owners {
		args = append(args, "--owner", o)
	}
	for name, text := range map[string]string{"running.conf": was, "pushed.conf": is} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, false, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, playTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, lab, append(args, filepath.Join(dir, "running.conf"),
		filepath.Join(dir, "pushed.conf"))...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err = cmd.Output()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return nil, false, fmt.Errorf("the simulation timed out after %v", playTime)
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		return out, true, nil
	case err != nil:
		return nil, false, fmt.Errorf("%w: %s", err, strings.TrimSpace(said.String()))
	}
	return out, false, nil
}
