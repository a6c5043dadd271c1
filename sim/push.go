package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/cluster"
	"quorate/cluster/replica"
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
		h.feed(node.Stage{Config: withoutVMAC(confs[i])})
	}
	return nil
}

// Push is "clusterctl push": the directors in reach stage the configuration, then it is committed
// through the replicated store, and each member activates it at a moment of its own once it has
// been applied there. What becomes of it is told in the time line.
func (b backend) Push(c scenario.Push) error {
	w := b.w
	p := &push{w: w, spread: c.Spread}
	if c.Once {
		p.tries = pushTries
	}
	var at *Host
	if c.At != "" {
		var err error
		if at, err = b.host(c.At); err != nil {
			return err
		}
	}
	w.form()
	if len(w.members) == 0 {
		return errors.New("no director has a store: they all run keepalived or FRR")
	}
	for _, h := range w.members {
		if _, err := b.readConf(h.Name, c.Text); err != nil {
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
	if w.spread == nil {
		w.spread = map[string]time.Duration{}
	}
	w.spread[p.gen.ID] = p.spread
	w.after(0, func() { p.begin(at) })
	return nil
}

// push is an operator with a new configuration, and the machine of that push on the director that
// he talks to.
type push struct {
	w       *World
	gen     cluster.Generation
	spread  time.Duration
	m       *storeMember // that director
	machine *rollout.Push
	tries   int
	unsure  bool // a transaction may have been committed
	tried   bool // the generation is on trial
	refuses string
	was     []directors.Health // before the push
}

// begin talks to a director: the one named, or the first that reaches a majority, or the first.
func (p *push) begin(at *Host) {
	p.m = nil
	if at != nil {
		p.m = at.store
	} else {
		for _, h := range p.w.members {
			if h.store != nil && !h.store.paused() && (p.m == nil || !p.m.electing() && h.store.electing()) {
				p.m = h.store
			}
		}
	}
	if p.tries++; p.m == nil {
		p.again("no director answers")
		return
	}
	p.watch(p.m)
	var names []string
	for _, h := range p.w.members {
		names = append(names, h.Name)
	}
	p.machine = rollout.NewPush(p.w.now, rollout.Request{Generation: p.gen, Members: names, Wait: pushWait,
		Trial: &rollout.Terms{By: p.m.h.Name, Most: checksWithin}, Packed: true}, p.m)
	p.work()
}

// watch notices that the director or its store is gone, whose answer then never comes.
func (p *push) watch(m *storeMember) {
	p.w.after(pushPause, func() {
		switch {
		case p.m != m:
		case m.h.store != m:
			p.again(m.h.Name + " does not answer any more")
		default:
			p.watch(m)
		}
	})
}

// end tells what became of the push.
func (p *push) end(format string, args ...any) {
	host := ""
	if p.m != nil {
		host = p.m.h.Name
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
		p.end("the other directors must confirm it or roll it back: %s", why)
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
	p.machine.Step(p.w.now, ev)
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
		p.w.after(max(at-p.w.now, 0), func() {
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
		m.ask(func(id cluster.RequestID) replica.Event { return replica.Read{ID: id} },
			func(a replica.Answer) {
				kv, _ := m.keys().Get(cluster.KeyActive)
				answer(rollout.BaseRead{Active: kv, Err: a.Err})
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
		for _, h := range p.w.members {
			if slices.Contains(a.Members, h.Name) && h.store != nil && (h == m.h || linked(m.h, h)) {
				h.store.follow(rollout.Withdrawn{Hash: a.Hash})
			}
		}
	case rollout.Accepted:
		if a.How == rollout.Earlier {
			p.w.found++
		}
		p.unsure, p.tried = false, true
		p.w.judge.acknowledged(m, cluster.GenerationKey(a.Generation.Number), a.Generation.ID)
		p.w.note(m.h.Name, EventStore, fmt.Sprintf("%s: generation %d committed", p.gen.ID,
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
	for _, h := range p.w.members {
		took := when.Between(wire.Range{Max: stageWithin})
		if h != m.h && (!h.on || h.store == nil && !h.works() || h.store != nil && h.store.paused() ||
			!linked(m.h, h)) {
			continue
		}
		var err error
		if h.disk.full && h.works() {
			if err = errors.New("its disk is full"); owner(h) {
				p.refuses = h.Name
			}
		}
		p.w.after(took, func() {
			if h.store != nil && h.works() {
				h.store.follow(rollout.Offered{Generation: g})
			}
		})
		p.w.after(stageWithin, func() { answer(rollout.Answered{Member: h.Name, Err: err}) })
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
		p.end("unchanged: generation %d has these files", p.machine.Base().Number)
	case rollout.Raced:
		p.end("refused: %d other pushes were faster", rollout.MaxRaces)
	case rollout.Refused:
		p.w.refused++
		p.end("refused, nothing was changed: %v", a.Err)
	case rollout.Invalid, rollout.TooLarge:
		p.end("refused: %v", a.Err)
	default:
		p.m = nil
	}
}

// LocalRange is what this member has applied.
func (m *storeMember) LocalRange(prefix string) ([]cluster.KV, int64) {
	return m.keys().Range(prefix), m.keys().Rev()
}

// follow hands an event to the machine that brings generations to this director.
func (m *storeMember) follow(ev rollout.Event) {
	m.follower.Step(m.h.mono(), ev)
	for _, a := range m.follower.Ready() {
		m.carryOut(a)
	}
	if at, ok := m.follower.Deadline(); ok {
		m.h.w.after(max(at-m.h.mono(), 0), func() {
			if m.h.store == m {
				m.follow(rollout.Tick{})
			}
		})
	}
}

func (m *storeMember) carryOut(a rollout.Action) {
	h := m.h
	switch a := a.(type) {
	case rollout.CatchUp:
		m.ask(func(id cluster.RequestID) replica.Event { return replica.Read{ID: id} },
			func(a replica.Answer) { m.follow(rollout.CaughtUp{Err: a.Err}) })
	case rollout.Save:
		when := wire.NewStream(h.w.opt.Seed, fmt.Sprintf("activate/%s/%d/%d", h.Name, a.Generation.Number,
			h.stores))
		h.w.after(when.Between(wire.Range{Max: h.w.spread[a.Generation.ID]}), m.save)
	case rollout.Activate:
		m.activate(a.Generation)
	case rollout.Stage:
		if a.Generation.Number == 0 {
			h.feed(node.Stage{})
		} else if conf := h.w.render(h, a.Generation); conf != nil && h.works() {
			h.feed(node.Stage{Config: withoutVMAC(conf)})
		}
	}
}

// save is the moment at which a generation is on the disk. One whose process is paused gets there
// when it goes on.
func (m *storeMember) save() {
	switch {
	case m.h.store != m:
	case m.paused():
		m.h.w.after(stageWithin, m.save)
	default:
		m.follow(rollout.Saved{})
	}
}

// activate is the moment at which a director switches.
func (m *storeMember) activate(g cluster.Generation) {
	h := m.h
	conf := h.w.render(h, g)
	if conf == nil {
		return
	}
	h.w.judge.activates(m, g)
	h.keepFormer()
	h.w.activations = append(h.w.activations, activation{h.w.now, h.Name, conf})
	h.conf, h.generation, h.saved = conf, g.Number, g
	h.w.tellLater(stageWithin)
	h.w.judge.learn()
	if h.proc == nil {
		h.start()
	} else {
		h.w.ran(h)
		h.reload()
	}
}

// render is what a generation means to a host; nil if it cannot be read, which the pusher has seen
// to.
func (w *World) render(h *Host, g cluster.Generation) *config.Config {
	c, err := ReadConf(h.Name, g.Files[g.Main], len(w.opt.Nets6) > 0)
	if err != nil {
		w.note(h.Name, EventViolation, "S3 VIOLATED: a committed generation cannot be read: "+err.Error())
		return nil
	}
	return c
}

// rendered reads a configuration for several directors.
func (s *Session) rendered(c scenario.Conf) ([]*Host, []*config.Config, error) {
	hosts, err := s.hosts(c.Nodes)
	if err != nil {
		return nil, nil, err
	}
	confs := make([]*config.Config, len(hosts))
	for i, h := range hosts {
		if !h.director {
			return nil, nil, fmt.Errorf("%s is not a director", h.Name)
		}
		if confs[i], err = s.readConf(h.Name, c.Text); err != nil {
			return nil, nil, err
		}
	}
	return hosts, confs, nil
}

// ConfError says what is wrong in the configuration that a directive has as input. Lines count from
// the first line of the input.
type ConfError struct {
	Node        string
	Diagnostics []config.Diagnostic // errors only, at least one
}

func (e *ConfError) Error() string {
	var all []string
	for _, d := range e.Diagnostics {
		text := fmt.Sprintf("line %d of the configuration, column %d: %s: %s",
			d.Line, d.Column, d.Keyword, d.Message)
		if d.Hint != "" {
			text += " (" + d.Hint + ")"
		}
		all = append(all, text)
	}
	return fmt.Sprintf("%s is not valid on %s: %s", ConfName, e.Node, strings.Join(all, "; "))
}

// InputAt is where the input is wrong: an unknown keyword first, since what is missing is missing
// because of it.
func (e *ConfError) InputAt() (line, column int) {
	i := slices.IndexFunc(e.Diagnostics, func(d config.Diagnostic) bool {
		return d.Code == "unknown-keyword"
	})
	d := e.Diagnostics[max(i, 0)]
	return int(d.Line), int(d.Column)
}

// ConfName is what a scenario's configuration is called in diagnostics.
const ConfName = "keepalived.conf"

func (s *Session) readConf(node, input string) (*config.Config, error) {
	return ReadConf(node, input, len(s.w.opt.Nets6) > 0)
}

// ReadConf reads a configuration as a node does; v6 says whether its world has IPv6.
func ReadConf(node, input string, v6 bool) (*config.Config, error) {
	c, diags := config.Parse(ConfName, config.Files{ConfName: input}, config.Options{ConfigID: node})
	bad := &ConfError{Node: node}
	for _, d := range diags {
		if d.Severity == config.Error && !playable(d) {
			bad.Diagnostics = append(bad.Diagnostics, d)
		}
	}
	switch {
	case len(bad.Diagnostics) > 0:
		return nil, bad
	case len(c.Instances) == 0:
		return nil, fmt.Errorf("there is no vrrp_instance for %s, so there is no VIP to simulate", node)
	}
	for _, i := range c.Instances {
		if k := slices.IndexFunc(i.Addresses(),
			func(a config.Address) bool { return a.Prefix.Addr().Is6() }); k >= 0 && !v6 {
			a := i.Addresses()[k]
			return nil, &ConfError{Node: node,
				Diagnostics: []config.Diagnostic{{Severity: config.Error, Pos: a.Pos,
					Keyword: "virtual_ipaddress",
					Message: fmt.Sprintf("%v: the simulated network has no IPv6",
						a.Prefix),
					Hint: "add nets6=(2001:db8::/64) to the world verb"}}}
		}
	}
	for _, v := range c.VirtualServers {
		if v.Addr.V.Is6() {
			return nil, &ConfError{Node: node,
				Diagnostics: []config.Diagnostic{{Severity: config.Error, Pos: v.Addr.Pos,
					Keyword: "virtual_server", Message: fmt.Sprintf("%v: the simulator balances IPv4 only",
						v.Addr.V)}}}
		}
	}
	return c, nil
}

// playable reports whether the simulator can play what the daemon refuses: checks that it does not
// have yet.
func playable(d config.Diagnostic) bool {
	return d.Code == "not-supported-yet" &&
		slices.Contains([]string{"HTTP_GET", "SSL_GET", "SMTP_CHECK", "MISC_CHECK", "DNS_CHECK", "UDP_CHECK",
			"PING_CHECK", "FILE_CHECK"}, d.Keyword)
}

// works reports whether a director's daemon runs.
func (h *Host) works() bool { return h.on && h.proc != nil && !h.proc.paused }

// linked reports whether the stores of two directors exchange messages, both ways.
func linked(a, b *Host) bool {
	n, m := a.nics[0], b.nics[0]
	return n.lan.Reaches(n.port, m.port, wire.ClassRaft) && n.lan.Reaches(m.port, n.port, wire.ClassRaft)
}
