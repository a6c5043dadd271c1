package push

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node/directors"
)

const (
	commitBudget = 10 * time.Second
	defaultWait  = 30 * time.Second
	maxWait      = 10 * time.Minute
)

// push drives a rollout.Push: it asks the directors and the store, and tells the pusher.
type push struct {
	*Director
	st       cluster.Store
	cache    cluster.Cache // may be nil
	edit     bool          // see Director.Edit
	m        *rollout.Push
	began    time.Time
	events   chan rollout.Event
	req      api.PushRequest
	gen      cluster.Generation
	hash     string                       // of its files
	known    map[int64]cluster.Generation // see generation
	lost     bool                         // the active generation cannot be read
	emit     func(api.PushEvent)
	opinions []opinion
	must     map[string]bool // directors that answered and so must run it
	warns    config.Diagnostics
	// configs is what each member makes of the files.
	configs map[string]*config.Config
	hosts   map[string]map[string][]netip.Addr // addresses of the members that answered, by interface
	heard   map[string]time.Time               // see unreached
	active  cluster.Active                     // as read last
	was     []directors.Health                 // before the push
	before  []health.Report                    // the same
	after   []health.Report                    // as seen last
	coming  []directors.Move                   // that it causes later, as seen last
	wording map[problem.Key]string             // of the regressions that were seen last
	early   []api.PushEvent                    // to tell after the first one
	bgp     map[string]bgpChange               // of the directors whose bgp block changes
	tried   bool                               // the generation was on trial
}

// refused is the error of a push with findings; those that the pusher has been told before are
// counted as well. repair is what their remedies change.
func refused(told, ds config.Diagnostics, repair string) *api.Error {
	e := &api.Error{Code: api.CodeInvalid, Diagnostics: ds, Message: "the configuration is refused: " +
		api.Findings(slices.Concat(told, ds))}
	if !ds.HasErrors() {
		e.Hint = "nothing was changed; fix " + repair + " or push without --strict"
		return e
	}
	var full []string // directors that could not save it
	for _, d := range ds {
		if d.Severity == config.Error && d.Code == CannotSave {
			full = append(full, d.Nodes...)
		}
	}
	e.Hint = "nothing was changed; fix " + repair + " and push again"
	if len(full) == ds.Count(config.Error) {
		on := strings.Join(full, ", ")
		e.Code, e.Message = api.CodeStore, "the configuration was not pushed: it cannot be saved on "+on
		e.Hint = fmt.Sprintf("nothing was changed, and the file is not at fault: fix the disk of %s and push again", on)
	}
	return e
}

// nothingChanged adds to an error from before the commit what the pusher most wants to know.
func nothingChanged(err error) error {
	e := *api.AsError(err)
	if e.Code == api.CodeNoQuorum || e.Code == api.CodeTimeout || e.Code == api.CodeStore {
		if e.Code == api.CodeTimeout {
			e.Code = api.CodeNoQuorum // a read that timed out: no majority answered
		}
		if errors.Is(err, cluster.ErrTimeout) { // whose text is that of a write, with an unknown outcome
			e.Message = strings.Replace(err.Error(), cluster.ErrTimeout.Error(), "timed out", 1)
		}
		e.Message = "nothing was changed: " + e.Message
		if !errors.As(err, new(*cluster.StoreError)) && e.Code == api.CodeNoQuorum {
			e.Hint = "a push needs a majority of the members; to see which members are missing, run " +
				"clusterctl status"
		}
	}
	return &e
}

// read answers the machine's Read. What is read counts also if the pusher has gone away meanwhile.
func (p *push) read(ctx context.Context) rollout.BaseRead {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitBudget)
	defer cancel()
	kv, err := p.st.Get(ctx, cluster.KeyActive)
	if errors.Is(err, cluster.ErrNotFound) {
		kv, err = cluster.KV{}, nil
	}
	p.active, _ = cluster.DecodeActive(kv.Value)
	return rollout.BaseRead{Active: kv, Err: err}
}

// pointer is the generation that was active when the push last looked.
func (p *push) pointer() cluster.Pointer { return p.m.Base() }

func (p *push) baseNumber() int64 { return p.pointer().Number }

// run carries out what the machine wants, until the push has ended.
func (p *push) run(ctx context.Context) (api.PushEvent, error) {
	p.events = make(chan rollout.Event, len(p.configs)+2) // nobody waits for a push that has ended
	for {
		for _, a := range p.m.Ready() {
			if end, ok := a.(rollout.End); ok {
				return p.end(ctx, end)
			}
			if ev := p.act(ctx, a); ev != nil {
				p.events <- ev
			}
		}
		var deadline <-chan time.Time
		if at, ok := p.m.Deadline(); ok {
			deadline = time.After(at - p.elapsed())
		}
		var ev rollout.Event = rollout.Tick{}
		select {
		case <-ctx.Done():
			if p.gen.Number == 0 || p.Life.Err() != nil {
				return api.PushEvent{}, ctx.Err()
			}
			ctx = p.Life // the pusher has gone away, and a trial that has begun goes on
			continue
		case ev = <-p.events:
		case <-deadline:
		}
		p.step(ev)
	}
}

func (p *push) elapsed() time.Duration { return time.Since(p.began) }

func (p *push) step(ev rollout.Event) {
	if a, ok := ev.(answered); ok {
		p.opinions = append(p.opinions, a.opinion)
		ev = a.Answered
	}
	p.m.Step(p.elapsed(), ev)
}

// answered is a director's answer with what it says.
type answered struct {
	rollout.Answered
	opinion opinion
}

// act does what the machine wants. It returns the answer, or nil if there is none or it comes
// later.
func (p *push) act(ctx context.Context, a rollout.Action) rollout.Event {
	switch a := a.(type) {
	case rollout.Read:
		return p.read(ctx)
	case rollout.Compare:
		if p.edit && a.Active.Number != *p.req.IfRev {
			return rollout.Compared{Err: errOvertaken}
		}
		if p.edit { // it differs from its base, which is final
			return rollout.Compared{}
		}
		p.lost = a.Lost
		err := p.onTrial()
		if err == nil {
			err = p.checkBase()
		}
		return rollout.Compared{Unchanged: err == nil && p.unchanged(), Err: err}
	case rollout.Ask:
		req := api.CheckRequest{Main: p.req.Main, Files: p.req.Files, Known: p.req.Known,
			ForceVRID: p.req.ForceVRID, Try: slices.DeleteFunc(p.changedPrimaries(), p.spares)}
		if a.Number > 0 {
			req.Stage, req.Author, req.Message = a.Number, p.gen.Author, p.gen.Message
		}
		members := slices.DeleteFunc(slices.Clone(p.runners()),
			func(m cluster.Member) bool { return !slices.Contains(a.Members, m.Name) })
		p.consult(ctx, members, req, func(o opinion) {
			err := o.err
			if o.full() {
				err = errFull
			}
			p.events <- answered{rollout.Answered{Member: o.name, Err: err}, o}
		})
	case rollout.Judge:
		members, err := p.judge(a.Agreed)
		ev := rollout.Judged{Members: members, Err: err}
		if err == nil && p.req.Canary != "" && !slices.Contains(a.Agreed, p.req.Canary) {
			ev.Err = api.Errorf(api.CodeConflict,
				"%s cannot be the canary: it is unreachable or its disk is full",
				p.req.Canary).
				WithHint("nothing was changed")
		}
		if ev.Err == nil {
			ev.Err = p.checkPrimaries(ctx)
		}
		if ev.Err == nil {
			ev.Settle, ev.Together, ev.Err = p.compare()
			if len(p.bgp) > 0 {
				ev.Soak = bgpSoak
			}
			if ev.Err == nil && ev.Together && p.req.Canary != "" {
				ev.Err = api.Errorf(api.CodeConflict,
					"%s cannot be the canary: the file changes VRRP settings that must match "+
						"on all directors", p.req.Canary).
					WithHint("nothing was changed; push it without --canary")
			}
		}
		if ev.Err == nil {
			p.tellUndone()
		}
		return ev
	case rollout.Commit:
		tctx, cancel := context.WithTimeout(ctx, commitBudget)
		defer cancel()
		res, err := p.st.Txn(tctx, a.Txn)
		on, _ := cluster.DecodeActive(a.Txn.Then[len(a.Txn.Then)-1].Value)
		p.tried = p.tried || on.Trial != nil
		return rollout.Committed{Succeeded: res.Succeeded, Rev: res.Rev, Err: err}
	case rollout.Withdraw:
		p.withdraw(a.Hash, a.Members)
	case rollout.Accepted:
		e := api.PushEvent{Step: "commit", OK: true, Generation: a.Generation.Number, Base: p.baseNumber()}
		switch a.How {
		case rollout.Earlier:
			e.Detail = "committed by an earlier attempt of the same push"
		case rollout.Other:
			e.Detail = a.Generation.Author + " has already committed the same configuration"
		}
		p.gen = a.Generation
		p.refusals.settle(p.file())
		p.emit(e)
	case rollout.Look:
		return p.look(ctx, a.Number)
	case rollout.Queue, rollout.Watch, rollout.GoingBack:
		p.tell(a)
	case rollout.Moved:
		p.emit(api.PushEvent{Step: "apply", Node: a.Member, OK: a.State == rollout.Running, Detail: a.Detail,
			Generation: p.gen.Number})
	}
	return nil
}

// judge puts together what the directors have said, and tells. The generation is made for the
// members that it returns.
func (p *push) judge(agreed []string) ([]string, error) {
	var silent []netip.Addr
	p.hosts = map[string]map[string][]netip.Addr{}
	for _, m := range p.runners() {
		i := slices.IndexFunc(p.opinions, func(o opinion) bool { return o.name == m.Name })
		if i < 0 {
			i = len(p.opinions)
			p.opinions = append(p.opinions,
				opinion{name: m.Name, err: api.Errorf(api.CodeTimeout, "timed out")})
		}
		if p.opinions[i].err == nil {
			p.must[m.Name] = true
		}
		if p.opinions[i].result != nil {
			p.hosts[m.Name] = p.opinions[i].result.Addresses
		} else {
			silent = append(silent, api.HostOf(m))
		}
	}
	slices.SortFunc(p.opinions, func(a, b opinion) int { return strings.Compare(a.name, b.name) })
	p.pastFull(len(agreed) > 0)
	strangers, missing := checkPeers(p.configs, p.hosts, silent)
	found := slices.Concat(mergeDiagnostics(p.warns, p.opinions), strangers, p.compareScripts(), p.fewJudges())
	found.Sort()
	for _, o := range p.opinions {
		e := api.PushEvent{Step: "ask", Node: o.name, OK: o.err == nil}
		if o.err != nil {
			e.Detail = fmt.Sprintf("does not answer; will receive the push when back online (%s)",
				api.AsError(o.err).Message)
		} else {
			mine := config.Diagnostics{}
			for _, d := range found {
				if len(d.Nodes) == 0 || slices.Contains(d.Nodes, o.name) {
					mine = append(mine, d)
				}
			}
			e.OK, e.Diagnostics = !mine.HasErrors() && !o.full(), mine
			if mine.HasErrors() {
				e.Detail = "rejected: " + api.Plural(mine.Count(config.Error), "error")
			} else if o.full() {
				e.Detail = errFull.Error()
			}
		}
		p.emit(e)
	}
	if found.HasErrors() || p.req.Strict && found.Count(config.Warning) > 0 {
		return nil, refused(p.warns, found, "the reported problems (in the file or on the director)")
	}
	p.gen.Members = p.sentTo(missing)
	for _, name := range p.passive() {
		p.emit(api.PushEvent{Step: "ask", Node: name,
			Detail: "this director is offline and is missing from unicast_peer, so its instances will be " +
				"in FAULT (not-a-peer) when it returns. To prevent that, add its address to unicast_peer " +
				"and push again"})
	}
	return p.gen.Members, nil
}

// look asks every director how far it is with generation n.
func (p *push) look(ctx context.Context, n int64) rollout.Seen {
	reports := slices.DeleteFunc(p.Fleet.Reports(ctx),
		func(r health.Report) bool { return r.Member.Witness })
	var ev rollout.Seen
	for _, r := range reports {
		d := progress(r, n, !p.edit) // no health gate reads the status after an edit
		if n == 0 && p.isFull(r.Member.Name) {
			d.State, d.Detail = rollout.Silent, errFull.Error()
		}
		ev.Directors = append(ev.Directors, d)
	}
	p.watch(reports, n, &ev)
	if n == 0 {
		ev.Err = p.order(ev.Directors)
		return ev
	}
	ev.Missed, ev.Alive = unreached(reports, p.configs, p.hosts, p.heard)
	return ev
}

// progress is how far a director is with generation n; 0: before there is one. With needStatus, the
// workers must also have sent a status since they applied it.
func progress(r health.Report, n int64, needStatus bool) rollout.Progress {
	serves := directors.Serves(r.Status.Routing())
	owns := serves
	is := func(state rollout.State, detail string) rollout.Progress {
		return rollout.Progress{Member: r.Member.Name, State: state, Detail: detail, Owns: owns, Active: serves > 0}
	}
	switch {
	case r.Status == nil:
		return is(rollout.Silent, "does not answer: "+r.Err)
	case n == 0 || r.Status.Generation.Saved < n:
		if why := cutOff(r.Status); why != "" {
			return is(rollout.Silent, why+"; will receive the push when back in sync with the cluster")
		}
	}
	for _, in := range r.Status.Instances {
		if in.State == "MASTER" {
			owns += len(in.VIPs)
		}
	}
	if g := r.Status.Generation; g.Failed >= n && g.Saved < n {
		failed := is(rollout.Refusing, g.Error)
		failed.Unsaved = true
		return failed
	}
	if r.Status.Generation.Saved < n {
		return is(rollout.Waiting, "has not received it yet")
	}
	var late, silent []string
	for _, w := range r.Status.Workers {
		if w.Failed >= n && !w.Runs(n) {
			return is(rollout.Refusing, fmt.Sprintf("%s worker: %s", w.Worker, w.Error))
		}
		switch {
		case !w.Runs(n):
			late = append(late, w.Worker+" worker")
		case needStatus && w.Reported < n && rules.VersionOfMember(r.Status) > 1: // older programs do not tell
			silent = append(silent, w.Worker+" worker")
		}
	}
	if len(late) > 0 {
		return is(rollout.Waiting, strings.Join(late, " and ")+" still applying it")
	}
	if len(silent) > 0 { // its status is the one of before
		return is(rollout.Waiting, "no new status yet from its "+strings.Join(silent, " and "))
	}
	return is(rollout.Running, "done")
}

// cutOff says why a director that answers gets nothing from the store.
func cutOff(st *api.NodeStatus) string {
	switch {
	case st.StoreError != "":
		return st.StoreError
	case !st.Store.HasQuorum:
		return "cannot reach the cluster leader"
	}
	// Only the leader sends the log. Late messages stay listed after the director is back in sync.
	for _, x := range st.Store.Refused {
		isLeader := func(m cluster.Member) bool { return m.ID == st.Store.Leader && m.Name == x.Member }
		if !x.Late && slices.ContainsFunc(st.Store.Members, isLeader) {
			return "rejects messages from " + x.Member + ": " + x.Reason
		}
	}
	return ""
}
