package push

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/base/pulse"
)

// Edit is a change to the active files that is made on the director.
type Edit struct {
	// Request supplies Author, Message, DryRun and Wait, which here limits the wait for other changes.
	Request api.PushRequest
	Cache   cluster.Cache
	// Apply returns the edited files, or nil if there is nothing to change. It is called again
	// whenever another change is committed first. It may pass the files to draft early, so that they
	// are compressed while it verifies them.
	Apply func(active cluster.Generation, directors []string, draft func(config.Files)) (config.Files, error)
}

const (
	// editPath stands for the file's path in the Source of a generation that an Edit made.
	editPath = "(rs)"
	// editHandover is how long the next edit waits for the rollout of a committed one. The pause
	// gives edits on other directors their turn.
	editHandover = 300 * time.Millisecond
	trialPoll    = 100 * time.Millisecond
)

func isEdit(g cluster.Generation) bool { return strings.HasSuffix(g.Source, ":"+editPath) }

// errOvertaken means that another change was committed first.
var errOvertaken = errors.New("another change was committed first")

// Edit pushes an edited copy of the active generation. Edits on one director take turns, and an edit
// that loses the race against another director starts over.
//
// An edit never builds on a provisional generation and is never provisional itself, so no automatic
// rollback can undo it.
func (d *Director) Edit(ctx context.Context, e Edit) (api.RealServerResult, error) {
	var none api.RealServerResult
	st, err := d.Store()
	if err != nil {
		return none, err
	}
	limit := min(cmp.Or(max(e.Request.Wait, 0), api.DefaultEditWait), maxWait)
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err := readActive(ctx, st); err != nil { // without quorum, fail before queueing
		return none, err
	}
	select {
	case d.editing <- struct{}{}:
	case <-waiting.Done():
		return none, editTimeout(st, limit)
	}
	release := sync.OnceFunc(func() { <-d.editing })
	defer release()
	for waiting.Err() == nil {
		active, err := readActive(ctx, st)
		if err != nil {
			return none, err
		}
		if active.Trial != nil {
			pulse.Sleep(waiting, trialPoll)
			continue
		}
		base, err := cluster.LocalGenerations(st).With(e.Cache).Read(active.Number)
		if err != nil {
			return none, err
		}
		res, err := d.editOnce(ctx, e, base, func() { time.AfterFunc(editHandover, release) })
		if !errors.Is(err, errOvertaken) {
			return res, err
		}
	}
	return none, editTimeout(st, limit)
}

func readActive(ctx context.Context, st cluster.Store) (cluster.Active, error) {
	ctx, cancel := context.WithTimeout(ctx, commitBudget)
	defer cancel()
	kv, err := st.Get(ctx, cluster.KeyActive)
	if errors.Is(err, cluster.ErrNotFound) {
		return cluster.Active{}, api.Errorf(api.CodeNotFound, "no configuration has been pushed yet").
			WithHint("clusterctl push keepalived.conf")
	}
	if err != nil {
		return cluster.Active{}, nothingChanged(err)
	}
	return cluster.DecodeActive(kv.Value)
}

func editTimeout(st cluster.Store, limit time.Duration) error {
	kv, _ := cluster.LocalKey(st, cluster.KeyActive)
	if on, _ := cluster.DecodeActive(kv.Value); on.Trial != nil && on.Trial.Confirm {
		return api.Errorf(api.CodeTimeout, "generation %d is still waiting for confirmation after %v", on.Number,
			limit).WithHint("nothing was changed; run clusterctl confirm or clusterctl rollback, then try again")
	}
	return api.Errorf(api.CodeTimeout, "other changes are still in progress after %v", limit).
		WithHint("nothing was changed; try again, or allow more time with --timeout")
}

// editOnce edits base, and pushes the result if base is still active.
func (d *Director) editOnce(ctx context.Context, e Edit, base cluster.Generation,
	committed func()) (api.RealServerResult, error) {
	res := api.RealServerResult{Result: "unchanged", Generation: base.Number}
	names := d.runnerNames()
	q := e.Request
	var packing sync.WaitGroup
	files, err := e.Apply(base, names, func(draft config.Files) {
		q.Known = cluster.Generation{Number: 1, Main: base.Main, Files: draft}
		packing.Go(func() { _ = q.Known.Compress() }) // the commit reports invalid files
	})
	packing.Wait()
	if err != nil || files == nil {
		return res, err
	}
	_, old := d.Renderer.Render(base.Main, base.Files, names)
	q.ID, q.Path, q.Main, q.Files = rand.Text(), editPath, base.Main, files
	q.IfRev, q.Watch, q.Wait = &base.Number, new(time.Duration), defaultWait
	p := &push{Director: d, req: q, cache: e.Cache, edit: true}
	if err := p.begin(ctx); err != nil {
		return res, err
	}
	p.emit = func(ev api.PushEvent) {
		switch {
		case ev.Step == "commit":
			committed()
		case ev.Step == "apply" && ev.OK:
			res.Directors = append(res.Directors, ev.Node)
		case ev.Step == "ask" && ev.Detail != "":
			res.Notes = append(res.Notes, ev.Node+": "+ev.Detail)
		}
	}
	done, err := p.run(ctx)
	res.Result, res.Generation = done.Result, cmp.Or(done.Generation, base.Number)
	res.Directors = slices.Compact(slices.Sorted(slices.Values(res.Directors)))
	known := map[string]bool{}
	for _, w := range old {
		known[w.Code+w.Message] = true
	}
	res.Diagnostics = slices.DeleteFunc(p.warns, func(w config.Diagnostic) bool { return known[w.Code+w.Message] })
	return res, err
}

// tellUndone names the edits that a rollback undoes. Its user may not know of them, because scripts
// make them.
func (p *push) tellUndone() {
	if p.req.Again == 0 {
		return
	}
	for _, g := range cluster.LocalGenerations(p.st).Heads() {
		if g.Number <= p.req.Again || g.Hash == p.hash {
			return
		}
		if isEdit(g) {
			p.emit(api.PushEvent{Step: "undo", OK: true, Generation: g.Number,
				Detail: fmt.Sprintf("generation %d by %s: %s", g.Number, g.Author, g.Message)})
		}
	}
}
