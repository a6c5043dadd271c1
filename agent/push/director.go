package push

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
)

// Director is one on which pushes are made.
type Director struct {
	Fleet    *fleet.Members
	Renderer *Renderer
	Log      *slog.Logger
	Store    func() (cluster.Store, error)
	// Check is what this director itself says of a configuration.
	Check func(api.CheckRequest) *api.CheckResult
	// Follow tells it of a push that came to nothing.
	Follow func(rollout.Event)
	// Life ends with the director. A push whose pusher has gone away goes on until then.
	Life context.Context //nolint:containedctx // see above

	refusals refusals
}

// Open reads from the state directory which pushes were refused.
func (d *Director) Open(dir string) { d.refusals.open(dir, d.Log) }

// runners are those that run what is pushed: all but witnesses.
func (d *Director) runners() []cluster.Member {
	return slices.DeleteFunc(d.Fleet.All(), func(m cluster.Member) bool { return m.Witness })
}

// Begin reads, renders and checks the files of a push. What it returns does the rest, and tells.
func (d *Director) Begin(ctx context.Context, req api.PushRequest) (func(emit func(api.PushEvent)), error) {
	p := &push{Director: d, req: req, must: map[string]bool{}, heard: map[string]time.Time{},
		began: time.Now()}
	q := &p.req
	q.Wait = min(cmp.Or(max(q.Wait, 0), defaultWait), maxWait)
	var names []string
	for _, m := range d.runners() {
		names = append(names, m.Name)
	}
	p.configs, p.warns = d.Renderer.Render(q.Main, q.Files, names)
	if slices.ContainsFunc(p.warns, config.Diagnostic.MixesUnicast) {
		_, p.warns = config.RenderOn(q.Main, config.Files(q.Files), names, p.addresses(ctx))
	}
	if q.Again == 0 { // a rollback restores what was accepted before
		p.warns.RejectNew()
	}
	if p.warns.HasErrors() || q.Strict && p.warns.Count(config.Warning) > 0 {
		return nil, refused(nil, p.warns, "the file")
	}
	var err error
	if p.st, err = d.Store(); err != nil {
		return nil, err
	}
	p.gen = cluster.Generation{ID: q.ID, Author: q.Author, Time: d.Fleet.Now().UTC(),
		Message: api.OneLine(q.Message, rules.MaxMessage), Main: q.Main, Files: q.Files, Again: q.Again,
		Source: d.Fleet.Self().Name + ":" + q.Path}
	p.gen.Recall(q.Known)
	if err := p.allowSize(ctx); err != nil {
		return nil, err
	}
	terms, err := p.terms()
	if err != nil {
		return nil, err
	}
	p.hash, p.known = p.gen.ComputeHash(), map[int64]cluster.Generation{}
	p.m = rollout.NewPush(0, rollout.Request{Generation: p.gen, Members: names, DryRun: q.DryRun,
		Wait: q.Wait, Trial: terms, Packed: rules.Understood(p.st, 2, "") == nil}, p.st)
	// it wants to read, and nothing else: without quorum that fails here, before anything was
	// proposed
	_ = p.m.Ready()
	base := p.read(ctx)
	if base.Err != nil {
		return nil, nothingChanged(base.Err)
	}
	p.step(base)
	return func(emit func(api.PushEvent)) {
		p.emit = emit
		p.emit(api.PushEvent{Step: "render", OK: true, Nodes: names, Diagnostics: p.warns,
			Base: p.baseNumber()})
		for _, e := range p.early {
			p.emit(e)
		}
		if done, err := p.run(ctx); err != nil {
			p.emit(api.PushEvent{Step: "failed", Generation: p.gen.Number, Base: p.baseNumber(),
				Error: api.AsError(err)})
		} else {
			p.emit(done)
		}
	}, nil
}
