package push

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// end is what the pusher hears last.
func (p *push) end(ctx context.Context, e rollout.End) (api.PushEvent, error) {
	done := api.PushEvent{Step: "done", OK: true, Base: p.baseNumber()}
	switch e.Outcome {
	case rollout.Unchanged:
		p.refusals.settle(p.file())
		done.Result, done.Generation = "unchanged", done.Base
		return done, nil
	case rollout.Checked:
		done.Result = "checked"
		return done, nil
	case rollout.Active:
		p.tellLater()
		found := newProblems(p.Fleet.Self().Name, p.before, p.after)
		if done.Base == 0 && (p.req.Watch == nil || *p.req.Watch > 0) {
			found = p.foreignRouters(ctx)
			p.awaitElection(ctx)
		}
		for _, x := range found {
			p.emit(api.PushEvent{Step: "found", Detail: x, Generation: p.gen.Number})
		}
		done.Result, done.Generation = "active", p.gen.Number
		if d := p.req.Confirm; d > 0 && p.tried {
			done.Detail = fmt.Sprintf("run clusterctl confirm within %v, or the cluster rolls back "+
				"automatically", d)
		}
		return done, nil
	case rollout.NoQuorum:
		return api.PushEvent{}, nothingChanged(e.Err)
	case rollout.Invalid:
		return api.PushEvent{}, api.Errorf(api.CodeInvalid, "%v", e.Err).WithHint("nothing was changed")
	case rollout.TooLarge:
		if errors.Is(e.Err, cluster.ErrFull) {
			return api.PushEvent{}, nothingChanged(e.Err)
		}
		return api.PushEvent{},
			api.Errorf(api.CodeInvalid, "%v",
				e.Err).WithHint("nothing was changed; reduce the size or the number of the configuration files")
	case rollout.Raced:
		return api.PushEvent{}, api.Errorf(api.CodeConflict, "the push gave up after %d conflicts "+
			"with concurrent pushes",
			rollout.MaxRaces).WithHint("nothing was changed; push again")
	case rollout.Unsure:
		return api.PushEvent{}, p.unsure(e.Err)
	case rollout.Failed:
		return api.PushEvent{}, p.rolloutFailed(e.Failed)
	case rollout.TimedOut:
		return api.PushEvent{},
			api.Errorf(api.CodeTimeout,
				"generation %d is committed, but these directors did not apply it within %s: %s",
				p.gen.Number,
				p.req.Wait, list(e.Late, " (", ")", ", ")).
				WithHint("follow the progress with clusterctl status; these directors apply the "+
					"generation as soon as they can%s", p.orRollBack())
	case rollout.Missed:
		return api.PushEvent{}, p.notReached(e.Missed)
	case rollout.Returned:
		return api.PushEvent{}, p.returned(e)
	case rollout.Abandoned:
		return api.PushEvent{}, p.abandoned(e.Err)
	}
	return api.PushEvent{}, e.Err
}

// foreignRouters listens for one advert interval after the first push, and returns the problems that
// involve other VRRP routers. A director hears nothing until it has a configuration, so CheckVRIDs could
// not find them. Other problems are left out, because the first election is still in progress.
func (p *push) foreignRouters(ctx context.Context) []string {
	const longest, margin = 3 * time.Second, 300 * time.Millisecond
	var interval time.Duration
	for _, c := range p.configs {
		for _, in := range c.Instances {
			interval = max(interval, in.AdvertInt.V, time.Second)
		}
	}
	if interval == 0 || !pulse.Sleep(ctx, min(interval, longest)+margin) {
		return nil
	}
	after := p.Fleet.Reports(ctx)
	return foundLines(slices.DeleteFunc(problems(p.Fleet.Self().Name, after), func(x health.Problem) bool {
		return !slices.Contains([]node.EventKind{node.EventVRRPConflict, node.EventVRRPClaimed, node.EventVRRPDuplicate,
			node.EventVRRPMoved}, x.Kind) && x.Code != problem.ForeignOwner
	}))
}

// awaitElection waits until each instance of the first generation has an owner, if any director can become
// one. Later pushes wait for that while they watch for regressions.
func (p *push) awaitElection(ctx context.Context) {
	var limit time.Duration
	for _, c := range p.configs {
		settle, _, _ := node.CompareVRRP(&config.Config{}, c)
		limit = max(limit, settle)
	}
	electing := func(v health.VIPLine) bool {
		return len(v.Owners) == 0 && (v.Heard == "" || !v.OfStranger()) && v.Beside == "" &&
			slices.ContainsFunc(v.Next, func(c health.Candidate) bool { return c.State == "BACKUP" || c.State == "INIT" })
	}
	for end := time.Now().Add(min(limit, p.req.Wait)); time.Now().Before(end); {
		st := health.Merge(p.Fleet.Self().Name, p.Fleet.Reports(ctx), p.Fleet.Now())
		if !slices.ContainsFunc(st.VIPs, electing) || !pulse.Sleep(ctx, 200*time.Millisecond) {
			return
		}
	}
}

// newProblems are those that clusterctl status has named only since the push. They were no reason
// to take it back.
func newProblems(self string, before, after []health.Report) []string {
	if len(before) == 0 || len(after) == 0 {
		return nil // nobody has watched
	}
	old := map[health.Key]bool{}
	for _, x := range problems(self, before) {
		for _, k := range x.Keys() {
			old[k] = true
		}
	}
	return foundLines(slices.DeleteFunc(problems(self, after), func(x health.Problem) bool {
		return x.Kind == node.EventClusterLocal || // a remark before, if quorum was missing
			!slices.ContainsFunc(x.Keys(), func(k health.Key) bool { return !old[k] })
	}))
}

// problems returns what clusterctl status on self would report, without the remarks.
func problems(self string, reports []health.Report) (list []health.Problem) {
	for _, r := range reports {
		if r.Member.Name == self && r.Status != nil {
			list = health.Merge(self, reports, r.Status.Time).Problems
		}
	}
	return slices.DeleteFunc(list, func(x health.Problem) bool { return x.Verdict == health.Healthy })
}

func foundLines(list []health.Problem) (out []string) {
	for _, x := range health.Grouped(list) {
		out = append(out, x.Text+"   -> "+x.Todo)
	}
	return out[:min(len(out), 5)]
}

// tellLater names the addresses that move when nobody watches any more.
func (p *push) tellLater() {
	for _, m := range p.coming {
		delay := time.Duration(0)
		if c := p.configs[m.To]; c != nil {
			for _, i := range c.Instances {
				if i.Name == m.Instance {
					delay = i.PreemptDelay.V
				}
			}
		}
		if delay > 0 {
			p.emit(api.PushEvent{Step: "later", OK: true, Node: m.To, Detail: fmt.Sprintf(
				"%s will move to %s after the preempt_delay of %v. To make future pushes wait for the "+
					"move, add --watch %v", m.Instance, m.To,
				delay, (delay + time.Minute).Truncate(time.Minute))})
		}
	}
}

func list(directors []rollout.Progress, before, after, between string) string {
	var all []string
	for _, d := range directors {
		all = append(all, d.Member+before+d.Detail+after)
	}
	return strings.Join(all, between)
}

// unsure is the error of a push that may have been committed.
func (p *push) unsure(err error) error {
	e := *api.AsError(err)
	if e.Code == api.CodeTimeout {
		e.Code = api.CodeNoQuorum
	}
	e.Cause, e.Message = problem.Uncertain, "the push may or may not have been committed: "+e.Message
	why, once := "cluster quorum was lost", "clusterctl status shows that quorum is restored"
	if e.Code == api.CodeStore {
		why, once = "the store of this director failed", "clusterctl status no longer reports a store problem"
	}
	e.Hint = fmt.Sprintf("%s during the push. Wait until %s. Then repeat the push with --id %s. The ID "+
		"ensures that the push is applied only once", why, once, p.req.ID)
	if p.edit {
		e.Hint = fmt.Sprintf("%s during the change. Wait until %s, then repeat the command", why, once)
	}
	return &e
}

// rolloutFailed is the error of a push that a director cannot run, or not even save.
func (p *push) rolloutFailed(bad []rollout.Progress) error {
	e := api.Errorf(api.CodeRollout, "generation %d is committed, but cannot be run on %s", p.gen.Number,
		list(bad, ": ", "", "; "))
	if slices.ContainsFunc(bad, func(d rollout.Progress) bool { return d.Unsaved }) {
		return e.WithHint("the generation could not be saved to that director's disk. Fix the disk; "+
			"clusterd retries automatically%s", p.orRollBack())
	}
	return e.WithHint("%s", p.wayBack())
}

// wayBack is how to undo a push that is committed.
func (p *push) wayBack() string {
	if p.gen.Number == 1 {
		return "There is no earlier generation to roll back to: push a corrected file"
	}
	return "The generation was not rolled back; to roll back: clusterctl rollback"
}

// orRollBack ends the hint of a failure that a corrected file would not fix.
func (p *push) orRollBack() string {
	if p.gen.Number == 1 {
		return ""
	}
	return ". " + p.wayBack()
}

// returned is the error of a push after which something got worse.
func (p *push) returned(e rollout.End) error {
	text := strings.Join(e.Worse[:min(len(e.Worse), 3)], "; ")
	if more := len(e.Worse) - 3; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	state := "the cluster runs the previous configuration"
	if late := append(e.Late, e.Failed...); len(late) > 0 {
		state = "the previous configuration is not yet running on " + list(late, " (", ")", ", ")
	}
	return api.Errorf(api.CodeRollout, "generation %d was rolled back: %s", p.gen.Number, text).
		WithHint("%s; fix the reported problem and push again. To push without automatic rollback, "+
			"add --watch 0", state)
}

// abandoned is the error of a push that cannot end its trial.
func (p *push) abandoned(err error) error {
	e := *api.AsError(err)
	e.Message = fmt.Sprintf("the push of generation %d was interrupted, and directors may already be "+
		"running that generation. It cannot be rolled back yet: %s", p.gen.Number,
		e.Message)
	e.Hint = "the cluster rolls back automatically when its quorum returns; after that, push again"
	return &e
}
