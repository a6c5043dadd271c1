package push

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/internal/rules/sharedfault"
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
	editing  chan struct{} // holds a token while an Edit has its turn
	silent   sync.Map      // by member ID: the member did not answer the last push
}

// Open reads from the state directory which pushes were refused.
func (d *Director) Open(dir string) {
	d.refusals.open(dir, d.Log)
	d.editing = make(chan struct{}, 1)
}

// runners are those that run what is pushed: all but witnesses.
func (d *Director) runners() []cluster.Member {
	return slices.DeleteFunc(d.Fleet.All(), func(m cluster.Member) bool { return m.Witness })
}

func (d *Director) runnerNames() (names []string) {
	for _, m := range d.runners() {
		names = append(names, m.Name)
	}
	return names
}

// BeginWith reads, renders and checks the files of a push. What it returns does the rest, and tells.
func (d *Director) BeginWith(ctx context.Context, req api.PushRequest,
	cache cluster.Cache) (func(emit func(api.PushEvent)), error) {
	p := &push{Director: d, req: req, cache: cache}
	if err := p.begin(ctx); err != nil {
		return nil, err
	}
	return func(emit func(api.PushEvent)) {
		p.emit = emit
		p.emit(api.PushEvent{Step: "render", OK: true, Nodes: p.m.Members, Diagnostics: p.warns,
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

// begin validates the request and starts the machine.
func (p *push) begin(ctx context.Context) error {
	p.must, p.heard, p.began = map[string]bool{}, map[string]time.Time{}, time.Now()
	q := &p.req
	q.Wait = min(cmp.Or(max(q.Wait, 0), defaultWait), maxWait)
	names := p.runnerNames()
	p.configs, p.warns = p.Renderer.Render(q.Main, q.Files, names)
	if slices.ContainsFunc(p.warns, config.Diagnostic.MixesUnicast) {
		_, p.warns = config.RenderOn(q.Main, config.Files(q.Files), names, p.addresses(ctx))
	}
	if q.Again == 0 && !p.edit { // a rollback or an edit keeps what was accepted before
		p.warns.RejectNew()
	}
	if p.warns.HasErrors() || q.Strict && p.warns.Count(config.Warning) > 0 {
		return refused(nil, p.warns, "the file")
	}
	if q.Again == 0 && !p.edit {
		p.warns = append(p.warns, sharedfault.Notes(p.configs)...)
	}
	var err error
	if p.st, err = p.Store(); err != nil {
		return err
	}
	p.gen = cluster.Generation{ID: q.ID, Author: q.Author, Time: p.Fleet.Now().UTC(),
		Message: api.OneLine(q.Message, rules.MaxMessage), Main: q.Main, Files: q.Files, Again: q.Again,
		Source: p.Fleet.Self().Name + ":" + q.Path}
	p.pack()
	p.gen.Recall(q.Known)
	if err := p.raiseSchema(ctx); err != nil {
		return err
	}
	terms, err := p.terms()
	if err != nil {
		return err
	}
	p.hash, p.known = p.gen.ComputeHash(), map[int64]cluster.Generation{}
	p.m = rollout.NewPush(0, rollout.Request{Generation: p.gen, Members: names, DryRun: q.DryRun,
		Wait: q.Wait, Trial: terms, Cache: p.cache, Packed: rules.Understood(p.st, 2, "") == nil}, p.st)
	// it wants to read, and nothing else: without quorum that fails here, before anything was
	// proposed
	_ = p.m.Ready()
	base := p.read(ctx)
	if base.Err != nil {
		return nothingChanged(base.Err)
	}
	p.step(base)
	return nil
}

// pack hashes and compresses the files once for all later steps. The commit reports invalid files.
func (p *push) pack() {
	g := cluster.Generation{Number: 1, Main: p.req.Main, Files: p.req.Files}
	if g.Recall(p.req.Known); g.Compress() != nil {
		return
	}
	if p.req.Known = g; p.cache != nil {
		p.cache.Put(g)
	}
}
