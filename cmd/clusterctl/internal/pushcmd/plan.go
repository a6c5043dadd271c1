package pushcmd

import (
	"bytes"
	"cmp"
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
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/lab"
	"quorate/cmd/clusterctl/internal/takeover"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/base/textdiff"
	"quorate/internal/program/console"
)

// simulationTimeout limits the failure simulation. An ordinary file takes a second.
const simulationTimeout = time.Minute

// effect is a change and the directors that it affects.
type effect struct {
	diff.Change
	Nodes []string `json:"nodes"`
}

// plan describes what a push would do.
type plan struct {
	Base    int64             `json:"base"` // the active generation
	Text    string            `json:"text"`
	Changes []effect          `json:"changes"`
	Timings []takeover.Timing `json:"timings"`           // of every instance after the push
	Played  json.RawMessage   `json:"played,omitempty"`  // what "sim compare -o json" prints
	Unknown string            `json:"unknown,omitempty"` // why failures were not simulated

	hasServices bool
}

// showPlan prints the effects of a push that the directors have validated. The exit code is 1 if the new
// configuration handles a failure worse than the active one.
func showPlan(ctx context.Context, c *cli.Session, cl *api.Client, req api.PushRequest, steps []api.PushEvent) error {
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
	g.Files, req.Files = config.Comparable(g.Files, req.Files, cl.Vaults(ctx, req.Files))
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
	p.Timings, p.hasServices = takeover.FromConfigs(pushed, running), takeover.HasServices(pushed)
	st, err := health.Of(ctx, cl)
	if err != nil {
		return err
	}
	was, wasOne := config.Inline(g.Main, g.Files)
	is, isOne := config.Inline(req.Main, req.Files)
	p.Text = textdiff.Unified(fmt.Sprintf("generation %d", g.Number), req.Main, maskedText(g.Main, g.Files),
		maskedText(req.Main, req.Files))
	table := c.Output == "table"
	if table {
		p.show(c, len(nodes))
	}
	worse := false
	if !wasOne || !isOne {
		p.Unknown = "the included files may differ per director. To simulate each director's file, run " +
			"clusterctl sim run --conf d1=FILE --conf d2=FILE"
	} else if onlyActiveActive(pushed) {
		p.Unknown = "the failure simulations cover only VRRP, and this file has only active_active VIPs"
	} else {
		var out []byte
		if out, worse, err = simulate(ctx, was, is, nodes, ownerArgs(st), c.Output); err != nil {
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
	return cmp.Or(c.Print(p, func(w io.Writer) {
		console.Say(w, "planned    nothing was changed; push without --plan to apply\n")
	}), cli.FailIf(worse))
}

// maskedText returns a configuration as one text without passwords.
func maskedText(main string, files config.Files) string {
	text, _ := config.Inline(main, config.MaskSecrets(files))
	return text
}

// compare adds the changes for one director.
func (p *plan) compare(node string, was, is *config.Config) {
	index := make(map[diff.Change]int, len(p.Changes))
	for i, e := range p.Changes {
		index[e.Change] = i
	}
	for _, ch := range diff.Of(was, is) {
		i, known := index[ch]
		if !known {
			i = len(p.Changes)
			index[ch] = i
			p.Changes = append(p.Changes, effect{Change: ch})
		}
		p.Changes[i].Nodes = append(p.Changes[i].Nodes, node)
	}
}

func (p *plan) show(c *cli.Session, nodes int) {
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
	if takeover.Informative(p.Timings, p.hasServices) {
		takeover.Show(c.Out, p.Timings, c.TTY)
		console.Say(c.Out, "\n")
	}
}

// ownerArgs lists the owner of each instance, in the form that "sim compare" takes.
func ownerArgs(st *health.Status) (list []string) {
	for _, v := range st.VIPs {
		one := v.Instance + "=" + strings.Join(v.Owners, "")
		if len(v.Owners) == 1 && !strings.ContainsAny(one, " \t,\"") && !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}

// simulate makes clusterlab push one text after the other in a simulated cluster, and inject every
// failure.
func simulate(ctx context.Context, was, is string, nodes, owners []string,
	output string) (out []byte, worse bool, err error) {
	program, err := lab.Find()
	if err != nil {
		return nil, false, err
	}
	dir, err := os.MkdirTemp("", "plan")
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // only this user can read it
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
	ctx, cancel := context.WithTimeout(ctx, simulationTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append(args, filepath.Join(dir, "running.conf"),
		filepath.Join(dir, "pushed.conf"))...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err = cmd.Output()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return nil, false, fmt.Errorf("the simulation timed out after %v", simulationTimeout)
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		return out, true, nil
	case err != nil:
		return nil, false, fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return out, false, nil
}

func onlyActiveActive(configs map[string]*config.Config) bool {
	for _, c := range configs {
		if len(c.Instances) == 0 && c.Cluster.BGP != nil {
			return true
		}
	}
	return false
}
