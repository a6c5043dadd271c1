package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/node"
	"quorate/node/directors"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// How long at most a director takes to judge and stage a configuration, and to write a generation
// to its disk. What matters to VRRP is that members do so at different moments.
const (
	stageWithin    = 50 * time.Millisecond
	activateWithin = 200 * time.Millisecond
)

// pushTries is how many directors an operator tries with one push, pushPause how long he waits
// between them, and pushWait for them to run it.
const (
	pushTries = 4
	pushPause = time.Second
	pushWait  = 30 * time.Second
)

// Stage tells running directors of a configuration that is about to come.
func (b backend) Stage(c scenario.Conf) error {
	hosts, confs, err := b.rendered(c)
	if err != nil {
		return err
	}
	for i, h := range hosts {
		h.d.feed(node.Stage{Config: withoutVMAC(confs[i])})
	}
	return nil
}

// Push is "clusterctl push": the directors in reach stage the configuration, then it is committed
// through the replicated store, and each member activates it at a moment of its own once it has
// been applied there. What becomes of it is told in the time line.
func (b backend) Push(c scenario.Push) error {
	w := b.w
	p := &push{w: w}
	if c.Once {
		p.tries = pushTries
	}
	var at *daemon
	if c.At != "" {
		h, err := b.host(c.At)
		if err != nil {
			return err
		}
		at = h.d
	}
	w.form()
	if len(w.members) == 0 {
		return errors.New("this step needs a director that runs clusterd, but all run keepalived or FRR")
	}
	for _, h := range w.members {
		if _, err := w.readConf(h.Name, c.Text); err != nil {
			return err
		}
	}
	if at != nil && at.disk == nil {
		return fmt.Errorf("%s is not a member of the cluster", at.Name)
	}
	w.pushes++
	p.gen = cluster.Generation{
		ID: fmt.Sprintf("push-%d", w.pushes), Author: "operator", Time: time.Unix(0, 0).UTC(),
		Main: ConfName, Files: map[string]string{ConfName: c.Text},
	}
	w.spread[p.gen.ID] = c.Spread
	w.after(0, func() { p.begin(at) })
	return nil
}

// push is an operator with a new configuration, and the machine of that push on the director that
// he talks to.
type push struct {
	w       *World
	gen     cluster.Generation
	m       *storeMember // that director
	machine *rollout.Push
	tries   int
	unsure  bool // a transaction may have been committed
	tried   bool // the generation is on trial
	refuses string
	was     []directors.Health // before the push
}

// begin talks to a director: the one named, or the first that reaches a majority, or the first.
func (p *push) begin(at *daemon) {
	p.m = p.w.anyStore()
	if at != nil {
		p.m = at.store
	}
	if p.tries++; p.m == nil {
		p.again("no director answers")
		return
	}
	p.watch(p.m)
	var names []string
	for _, d := range p.w.members {
		names = append(names, d.Name)
	}
	p.machine = rollout.NewPush(p.w.Now(), rollout.Request{Generation: p.gen, Members: names, Wait: pushWait,
		Trial: &rollout.Terms{By: p.m.d.Name, Most: checksWithin}, Packed: true}, p.m)
	p.work()
}

// anyStore returns the first running member that reaches a majority, or else the first, or nil.
func (w *World) anyStore() (m *storeMember) {
	for _, d := range w.members {
		if d.storeRuns() && (m == nil || !m.Electing() && d.store.Electing()) {
			m = d.store
		}
	}
	return m
}

// watch notices that the director or its store is gone, whose answer then never comes.
func (p *push) watch(m *storeMember) {
	p.w.after(pushPause, func() {
		switch {
		case p.m != m:
		case m.d.store != m:
			p.again(m.d.Name + " stopped answering")
		default:
			p.watch(m)
		}
	})
}

// end tells what became of the push.
func (p *push) end(format string, args ...any) {
	host := ""
	if p.m != nil {
		host = p.m.d.Name
	}
	p.m = nil
	p.w.note(host, EventStore, p.gen.ID+": "+fmt.Sprintf(format, args...))
}

// again tries another director, with the same id.
func (p *push) again(why string) {
	if p.tries < pushTries {
		p.m = nil
		p.w.after(pushPause, func() { p.begin(nil) })
		return
	}
	if p.tried {
		p.end("interrupted (%s); the other directors will confirm or roll back the push", why)
		return
	}
	p.w.refused++
	if p.unsure {
		p.end("not confirmed: %s", why)
		return
	}
	p.end("refused, nothing was changed: %s", why)
}

func (p *push) step(ev rollout.Event) {
	p.machine.Step(p.w.Now(), ev)
	p.work()
}

// work does what the machine wants.
func (p *push) work() {
	m := p.m
	for _, a := range p.machine.Ready() {
		if p.act(a); p.m != m {
			return
		}
	}
	if at, ok := p.machine.Deadline(); ok {
		p.w.after(max(at-p.w.Now(), 0), func() {
			if due, still := p.machine.Deadline(); p.m == m && still && due == at {
				p.step(rollout.Tick{})
			}
		})
	}
}

func (p *push) act(a rollout.Action) {
	m := p.m
	answer := func(ev rollout.Event) {
		if p.m == m {
			p.step(ev)
		}
	}
	switch a := a.(type) {
	case rollout.Read:
		m.Read(func(err error) {
			kv, _ := m.keys().Get(cluster.KeyActive)
			answer(rollout.BaseRead{Active: kv, Err: err})
		})
	case rollout.Compare:
		same := a.Active.Number > 0 && a.Active.Hash == p.gen.ComputeHash()
		p.w.after(0, func() { answer(rollout.Compared{Unchanged: same}) })
	case rollout.Ask:
		p.ask(a, answer)
	case rollout.Judge:
		ev := rollout.Judged{}
		ev.Settle, ev.Together = p.compare(m)
		if p.refuses != "" {
			ev.Err = fmt.Errorf("%s cannot save a configuration: its disk is full", p.refuses)
		}
		p.w.after(0, func() { answer(ev) })
	case rollout.Commit:
		m.txn(a.Txn, func(res cluster.TxnResult, err error) {
			p.unsure = err != nil
			answer(rollout.Committed{Succeeded: res.Succeeded, Rev: res.Rev, Err: err})
		})
	case rollout.Withdraw:
		for _, d := range p.w.members {
			if slices.Contains(a.Members, d.Name) && d.store != nil && m.d.reaches(d) {
				d.store.follow(rollout.Withdrawn{Hash: a.Hash})
			}
		}
	case rollout.Accepted:
		if a.How == rollout.Earlier {
			p.w.found++
		}
		p.unsure, p.tried = false, true
		p.w.check.Acknowledged(m.d.view, cluster.GenerationKey(a.Generation.Number), a.Generation.ID)
		p.w.note(m.d.Name, EventStore, fmt.Sprintf("%s: generation %d committed", p.gen.ID,
			a.Generation.Number))
	case rollout.GoingBack:
		p.wentBack(a)
	case rollout.Look:
		p.w.after(0, func() { answer(p.look(m, a.Number)) })
	case rollout.End:
		p.ended(a)
	}
}

// ask has the directors in reach stage what is about to come, each at a moment of its own.
func (p *push) ask(a rollout.Ask, answer func(rollout.Event)) {
	m, when := p.m, wire.NewStream(p.w.opt.Seed, "stage/"+p.gen.ID)
	g := p.gen
	g.Number, g.Hash = a.Number, p.gen.ComputeHash()
	for _, d := range p.w.members {
		took := when.Between(wire.Range{Max: stageWithin})
		if d != m.d && (!d.k.On() || d.store == nil && !d.works() || d.store != nil && d.store.Paused() ||
			!m.d.k.Linked(d.k.View)) {
			continue
		}
		var err error
		if d.disk.Full && d.works() {
			if err = errors.New("its disk is full"); owner(d) {
				p.refuses = d.Name
			}
		}
		p.w.after(took, func() {
			if d.store != nil && d.works() {
				d.store.follow(rollout.Offered{Generation: g})
			}
		})
		p.w.after(stageWithin, func() { answer(rollout.Answered{Member: d.Name, Err: err}) })
	}
}

// ended: what is committed was told when it was, and who is away gets it later.
func (p *push) ended(a rollout.End) {
	switch a.Outcome {
	case rollout.NoQuorum, rollout.Unsure:
		if errors.Is(a.Err, cluster.ErrNoQuorum) && !p.unsure {
			p.tries = pushTries // clusterctl says so at once
		}
		p.again(a.Err.Error())
	case rollout.Unchanged:
		p.end("unchanged: generation %d has the same content", p.machine.Base().Number)
	case rollout.Raced:
		p.end("refused: %d other pushes were committed first", rollout.MaxRaces)
	case rollout.Refused:
		p.w.refused++
		p.end("refused, nothing was changed: %v", a.Err)
	case rollout.Invalid, rollout.TooLarge:
		p.end("refused: %v", a.Err)
	default:
		p.m = nil
	}
}

// checksWithin is how long a push waits for the health checks that it has changed.
const checksWithin = 30 * time.Second

// compare is what the new configuration does to elections, of all directors.
func (p *push) compare(m *storeMember) (settle time.Duration, apart bool) {
	was, err := cluster.Generations(m.keys().Range(cluster.PrefixGenerations)).Read(p.machine.Base().Number)
	if err != nil {
		return 0, false
	}
	for _, d := range p.w.members {
		read := func(g cluster.Generation) *config.Config {
			c, _ := p.w.readConf(d.Name, g.Files[g.Main])
			return c
		}
		s, _, deaf := node.CompareVRRP(read(was), read(p.gen))
		settle, apart = max(settle, s), apart || deaf
	}
	return settle, apart
}

// look is how far the directors are with generation n, as far as m can see, and how they are.
func (p *push) look(m *storeMember, n int64) (ev rollout.Seen) {
	var now []directors.Health
	for _, d := range p.w.members {
		prog := rollout.Progress{Member: d.Name, State: rollout.Waiting}
		if !d.storeRuns() || !m.d.reaches(d) {
			prog.State = rollout.Silent
			ev.Directors = append(ev.Directors, prog)
			continue
		}
		switch {
		case d.generation >= n:
			prog.State = rollout.Running
		case d.disk.Full:
			prog.State, prog.Unsaved = rollout.Refusing, true
		}
		is := directors.Health{Director: d.Name, BGP: d.routing()}
		if d.proc != nil {
			is.Instances, is.Trackers = d.proc.m.Status(), d.proc.m.Trackers()
		}
		if d.checks != nil {
			is.Services, is.Counts = d.checks.m.Status(d.k.Local)
		}
		for _, in := range is.Instances {
			if in.State == "MASTER" {
				prog.Owns += len(in.VIPs)
			}
		}
		ev.Directors, now, ev.Pending = append(ev.Directors, prog), append(now, is), ev.Pending+is.Pending()
	}
	if n == 0 {
		p.was = now
		for i := range ev.Directors {
			prog := &ev.Directors[i]
			c, _ := p.w.readConf(prog.Member, p.gen.Files[p.gen.Main])
			_, _, prog.Takes = directors.Takes(now, prog.Member, c)
		}
		return ev
	}
	ev.Unrouted = directors.Unrouted(p.was, now)
	ev.Worse, ev.Unowned = directors.Worse(p.was, now, n)
	for _, m := range directors.Coming(p.was, now) {
		ev.Moving = append(ev.Moving, m.Instance)
	}
	return ev
}

// wentBack tells that a generation has failed.
func (p *push) wentBack(a rollout.GoingBack) {
	p.w.note(p.m.d.Name, EventStore, p.gen.ID+": worse: "+strings.Join(a.Worse, "; "))
	p.w.note(p.m.d.Name, EventStore, p.gen.ID+": "+a.Generation.Message)
}

func owner(d *daemon) bool {
	return d.proc != nil && slices.ContainsFunc(d.proc.m.Status(),
		func(in node.InstanceStatus) bool { return in.State == "MASTER" })
}
