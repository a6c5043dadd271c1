package push

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
)

// CannotSave is the code of what a director says whose disk does not take a configuration.
const CannotSave = "cannot-save"

// silentBudget is how long an edit waits for a member that did not answer the previous push. With the
// full AskBudget, one dead director would make a queue of edits time out.
const silentBudget = 500 * time.Millisecond

// opinion is what one member said about a configuration.
type opinion struct {
	name   string
	result *api.CheckResult
	err    error
}

// consult has members check the configuration, side by side, and hands on what each says.
func (p *push) consult(ctx context.Context, members []cluster.Member, req api.CheckRequest,
	answer func(opinion)) {
	self, sent := p.Fleet.Self().ID, req
	if st, err := p.Store(); err == nil && rules.Understood(st, 2, "") == nil {
		g := cluster.Generation{Main: req.Main, Files: req.Files}
		g.Recall(req.Known)
		if sent.Packed = api.Bundle(g); sent.Packed != nil {
			sent.Files = nil
		}
	}
	for _, m := range members {
		go func() {
			o := opinion{name: m.Name}
			if m.ID == self {
				o.result = p.Check(req)
			} else {
				budget := rollout.AskBudget
				if _, silent := p.silent.Load(m.ID); silent && p.edit {
					budget = silentBudget
				}
				ctx, cancel := context.WithTimeout(ctx, budget)
				defer cancel()
				if o.result, o.err = p.Fleet.Client(m).Check(ctx, sent); o.err == nil {
					p.silent.Delete(m.ID)
				} else if !errors.Is(o.err, context.Canceled) {
					p.silent.Store(m.ID, true)
				}
			}
			answer(o)
		}()
	}
}

// mergeDiagnostics joins what several directors found: one finding with the names of all who have
// it, and what each is to do if that differs. Findings that are already in known are left out.
func mergeDiagnostics(known config.Diagnostics, ops []opinion) config.Diagnostics {
	same := func(a, b config.Diagnostic) bool {
		return a.Code == b.Code && a.Pos == b.Pos && a.Message == b.Message
	}
	var out config.Diagnostics
	var advice [][]hint
	for _, o := range ops {
		if o.result == nil {
			continue
		}
		for _, d := range o.result.Diagnostics {
			if slices.ContainsFunc(known, func(k config.Diagnostic) bool { return same(k, d) }) {
				continue
			}
			if i := slices.IndexFunc(out, func(k config.Diagnostic) bool { return same(k, d) }); i >= 0 {
				for _, n := range d.Nodes {
					if !slices.Contains(out[i].Nodes, n) {
						out[i].Nodes = append(out[i].Nodes, n)
					}
				}
				advice[i] = give(advice[i], d.Hint, o.name)
				continue
			}
			out, advice = append(out, d), append(advice, give(nil, d.Hint, o.name))
		}
	}
	for i, hints := range advice {
		if len(hints) < 2 {
			continue
		}
		var each []string
		for _, h := range hints {
			each = append(each, strings.Join(h.nodes, ", ")+": "+h.text)
		}
		out[i].Hint = strings.Join(each, "; ")
	}
	out.Sort()
	return out
}

// hint is what some directors say is to be done.
type hint struct {
	text  string
	nodes []string
}

func give(hints []hint, text, node string) []hint {
	for i := range hints {
		if hints[i].text == text {
			hints[i].nodes = append(hints[i].nodes, node)
			return hints
		}
	}
	return append(hints, hint{text, []string{node}})
}

// withdrawBudget is how long a member may take to hear that a push has failed. Nobody waits for it.
const withdrawBudget = 3 * time.Second

// WithdrawRequest is the body of POST /api/v1/withdraw: the push that staged these files has
// changed nothing.
type WithdrawRequest struct {
	Hash string `json:"hash"`
}

// withdraw takes back what members have staged.
func (d *Director) withdraw(hash string, names []string) {
	for _, m := range d.Fleet.All() {
		switch {
		case !slices.Contains(names, m.Name):
		case m.ID == d.Fleet.Self().ID:
			d.Follow(rollout.Withdrawn{Hash: hash})
		default:
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), withdrawBudget)
				defer cancel()
				if err := d.Fleet.Client(m).Call(ctx, http.MethodPost, "/api/v1/withdraw",
					WithdrawRequest{Hash: hash}, new(struct{})); err != nil {
					d.Log.Debug("cannot notify a member that the push was cancelled", "member", m.Name,
						"error", err)
				}
			}()
		}
	}
}
