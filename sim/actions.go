package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// act carries out one action.
func (d *daemon) act(p *process, a node.Action) {
	if _, arp := a.(node.SendARP); !arp {
		d.flushARP(p)
	}
	switch a := a.(type) {
	case node.Listen:
		if n := d.k.NIC(a.Interface); n != nil {
			d.k.Listen(n, !a.Close, a.Sockets)
		}
	case node.Watch:
		p.watched = append(slices.DeleteFunc(p.watched,
			func(w node.Watch) bool { return w.Interface == a.Interface }), a)
		p.pending = append(p.pending, d.linkEvent(a))
	case node.SendAdvert:
		d.sendAdvert(a)
	case node.Outbid:
		if n := d.k.NIC(a.Interface); n != nil {
			d.k.SendAdvertTo(n, wire.MAC(a.MAC), a.Packet)
		}
	case node.Change:
		d.bridge(a.Op)
		if added, ok := d.k.Apply(a.Op); !ok {
			p.pending = append(p.pending, node.ChangeFailed{Change: node.Change{Op: a.Op}})
		} else if added && a.Op.Look {
			p.pending = append(p.pending, node.Missing{Change: node.Change{Op: a.Op}})
		}
	case node.SendARP:
		d.sendARP(p, a)
	case node.SuppressResets:
		if !a.Drains || d.k.HasNftables() {
			d.k.SuppressResets(a.VIPs, a.For)
		}
	case node.Remember:
		d.held, d.signed = p.m.Held(), p.m.Signed()
	case node.RememberLeases:
		d.leased = a.Holding
	case node.Refuse:
		d.k.Refuse(a.Addrs)
	case node.Fence:
		d.k.SetLeases(a)
	case node.ArmFence:
		d.announced = nil
		d.k.ArmFence(a.VIPs)
	case node.Heartbeat:
		d.k.Heartbeat(node.HeartbeatLife(d.conf))
	case node.RefreshHeard:
		clear(p.lookout.heard)
	case node.SyncDaemons:
		d.runSyncDaemons(a)
	case node.WatchOwners:
		d.lookOut(p, a)
	case node.PeerQuery:
		d.askWitnesses(a)
	case node.WantLeases:
		d.wantLeases(a)
	case node.AskSegment:
		if n := d.k.NIC(a.Interface); n != nil {
			p.sought = d.w.Now()
			d.k.Probe(n, a.Addr)
		}
	case node.AskGateway:
		d.askGateway(p, a)
	case node.AskNeighbour:
		d.askNeighbour(p, a)
	case node.RunScript:
		d.runScript(p, a)
	case node.WatchTrackers:
		p.trackers = a
		p.pending = append(p.pending, d.trackerNews()...)
	case node.ScriptVerdicts:
		d.verdicts = a.List
		d.feedRouting(announce.Verdicts(a))
	case node.Notify:
		d.w.check.Notified(d.view, a)
		d.w.log.Record(Event{Host: d.Name, Kind: EventNotify, Entry: node.Entry{Instance: a.Name, To: a.State},
			Text: fmt.Sprintf("notify %s %s %s %d", a.Kind, a.Name, a.State, a.Priority)})
	case node.AskCaught:
		if d.sharing != nil { // else it is asked again when there is something to wait for
			d.sharing.electorAsked = a.ID
			d.sharing.confirm(a.ID)
		}
	case node.Report:
		if e, ours := p.m.(*node.Elector); ours {
			d.passing = e.Scripts()
		}
		d.report(a.Entry)
	default:
		// A configuration may ask for what this kernel has not: mail, virtual MAC addresses.
		d.notSimulated(fmt.Sprintf("%T", a), "")
	}
}

func (d *daemon) report(en node.Entry) {
	if en.From == vrrp.Master.String() {
		for i := range d.adverts {
			d.adverts[i].active = false
		}
	}
	d.w.check.Transition(d.view, en)
	d.w.log.Report(d.Name, en)
}

// scriptTime is how long a virtual vrrp_script runs.
const scriptTime = time.Millisecond

func (d *daemon) runScript(p *process, a node.RunScript) {
	d.w.after(scriptTime, func() {
		if d.proc != p {
			return // the process that wanted to know is gone
		}
		res := node.ScriptResult{Script: a.Script, ExitCode: d.exitCode(a.Script), Question: a.Question}
		if res.ExitCode != 0 && a.Check != nil {
			res.Detail = (&config.Script{Check: a.Check}).Describe() + ": failed"
		} else if res.ExitCode != 0 {
			res.Detail = fmt.Sprintf("exit %d", res.ExitCode)
		}
		d.feed(res)
	})
}

// exitCode is what a script returns now. Until the scenario says otherwise, a "primary" script passes only on the
// first director that has it, and any other script everywhere.
func (d *daemon) exitCode(script string) int {
	if state, set := d.scripts[script]; set {
		return state.now(d.w.Now())
	}
	marks := func(o *daemon) bool { return o.conf != nil && o.conf.MarksPrimary(script) }
	if marks(d) && d.w.hosts[slices.IndexFunc(d.w.hosts, func(h *Host) bool { return marks(h.d) })].d != d {
		return 1
	}
	return 0
}

// scriptState is what a vrrp_script returns: exit, or with flap exit and 0 in turn, each for that
// long.
type scriptState struct {
	exit  int
	flap  time.Duration
	since time.Duration
}

func (st scriptState) now(t time.Duration) int {
	if st.flap > 0 && (t-st.since)/st.flap%2 == 1 {
		return 0
	}
	return st.exit
}

// trackerNews says what files and processes there are. As long as no scenario says otherwise files
// have 0, and as many processes run as are wanted.
func (d *daemon) trackerNews() (news []node.Event) {
	for _, f := range d.proc.trackers.Files {
		news = append(news, node.FileNumber{File: f.Name, Number: d.tracked["track_file "+f.Name]})
	}
	for _, r := range d.reached {
		news = append(news, r)
	}
	for _, c := range d.proc.trackers.Processes {
		n, set := d.tracked["vrrp_track_process "+c.Name]
		if !set {
			if n = c.Quorum.V; c.QuorumMax.Set {
				n = min(n, c.QuorumMax.V)
			}
		}
		news = append(news, node.ProcessCount{Process: c.Name, Running: n})
	}
	for _, b := range d.proc.trackers.BFDs { // neighbours are not simulated
		news = append(news, node.BFDSession{Name: b.Name, Up: true, Why: "up"})
	}
	return news
}

// tellTrackers passes a change of the tracked files and processes to a running daemon.
func (d *daemon) tellTrackers() {
	if d.proc != nil {
		for _, ev := range d.trackerNews() {
			d.feed(ev)
		}
	}
}

func (d *daemon) hasScript(name string) bool {
	return d.conf != nil && slices.ContainsFunc(d.conf.Scripts,
		func(c *config.Script) bool { return c.Name == name })
}

// tellLink tells of a card, and of those whose instances may send from an address of it.
func (d *daemon) tellLink(n *kernel.NIC) {
	if d.proc == nil {
		return
	}
	for _, w := range slices.Clone(d.proc.watched) {
		if w.Interface == n.Name || len(w.Sources) > 0 {
			d.feed(d.linkEvent(w))
		}
	}
}

func (d *daemon) linkEvent(w node.Watch) node.Link {
	n := d.k.NIC(w.Interface)
	if n == nil {
		return node.Link{Name: w.Interface}
	}
	l := node.Link{Name: n.Name, Exists: true, Up: n.Up(), MAC: n.MAC}
	for _, a := range w.Sources {
		if !d.k.Local(a) {
			l.Lacks = append(l.Lacks, a)
		}
	}
	for _, p := range d.k.Addrs(n.Segment) {
		if p.Addr().Is4() {
			l.Addrs = append(l.Addrs, p)
		} else {
			l.Addrs6 = append(l.Addrs6, p)
		}
	}
	return l
}

// claim is a host that says by ARP or neighbour discovery that it has an address.
type claim struct {
	what string // an announcement must not hide the reply that follows it
	addr netip.Addr
	mac  wire.MAC
}

// claimPause is how often the driver tells of the same claim.
const claimPause = 200 * time.Millisecond

// claimed tells the process that somebody else says it has one of our VIPs, as the driver's packet
// socket does.
func (d *daemon) claimed(n *kernel.NIC, key claim) {
	p := d.proc
	if p == nil || !n.Listening() || key.mac == n.MAC || d.conf == nil ||
		!slices.ContainsFunc(d.conf.Instances, func(i *config.Instance) bool { return i.Has(key.addr) }) {
		return
	}
	if last, known := p.claims[key]; known && d.w.Now()-last < claimPause {
		return
	}
	if p.claims == nil {
		p.claims = map[claim]time.Duration{}
	}
	p.claims[key] = d.w.Now()
	d.feed(node.Claimed{Interface: n.Name, Addr: key.addr, MAC: key.mac, What: key.what})
}

// sendAdvert sends an advert unless the packet filter drops it.
func (d *daemon) sendAdvert(a node.SendAdvert) {
	n := d.k.NIC(a.Interface)
	if n == nil || !d.letOut(a) {
		return
	}
	p := a.Packet
	p.Payload = message(p)
	d.countAdvert(p.Payload, p.Src.Is6())
	unblocked := d.proc != nil && len(d.proc.pending) > 0 &&
		slices.Contains(d.proc.pending, node.Event(muteOf(n.Name, a.Packet)))
	d.w.check.Advert(d.view, n.Name, p, unblocked)
	d.k.SendAdvert(n, a.Packet)
}

// letOut asks the packet filter about an advert. The kernel refuses to send one that it drops,
// which the process is told, as it is when one gets out again.
func (d *daemon) letOut(a node.SendAdvert) bool {
	p, drops := d.proc, d.k.DropsAdverts()
	if p == nil || !drops && len(p.mute) == 0 {
		return true
	}
	m := muteOf(a.Interface, a.Packet)
	switch at := slices.Index(p.mute, m); {
	case drops:
		if at < 0 {
			p.mute = append(p.mute, m)
		}
		m.Why, m.Blocked = "operation not permitted", true
	case at < 0:
		return true
	default:
		p.mute = slices.Delete(p.mute, at, at+1)
	}
	p.pending = append(p.pending, m)
	return !drops
}

func muteOf(iface string, p vrrp.Packet) node.Mute {
	vrid, _, _ := p.VRID()
	return node.Mute{Interface: iface, VRID: vrid, IPv6: p.Src.Is6()}
}

// advertStat is kept per VRID and family about adverts that left this host.
type advertStat struct {
	vrid   uint8
	ipv6   bool
	last   time.Duration
	maxGap time.Duration // between two adverts of one mastership, since the last fault verb
	active bool          // last belongs to the present mastership
	second time.Duration // when the present second of the budget began
	inIt   int           // adverts in it
}

// advertBudget is how many adverts of one VRID a host may send in a second: ten times what the
// shortest interval keepalived's users have (10 ms) needs.
const advertBudget = 1000

// message is the VRRP message of a packet, behind the authentication header if it has one.
func message(p vrrp.Packet) []byte {
	if p.Proto == vrrp.ProtocolAH && len(p.Payload) >= vrrp.AHLen {
		return p.Payload[vrrp.AHLen:]
	}
	return p.Payload
}

func (d *daemon) countAdvert(payload []byte, ipv6 bool) {
	if len(payload) < 2 {
		return
	}
	i := slices.IndexFunc(d.adverts, func(s advertStat) bool {
		return s.vrid == payload[1] && s.ipv6 == ipv6
	})
	if i < 0 {
		d.adverts = append(d.adverts, advertStat{vrid: payload[1], ipv6: ipv6})
		i = len(d.adverts) - 1
	}
	s := &d.adverts[i]
	if s.active {
		s.maxGap = max(s.maxGap, d.w.Now()-s.last)
	}
	s.last, s.active = d.w.Now(), true
	if d.w.Now()-s.second > time.Second {
		s.second, s.inIt = d.w.Now(), 0
	}
	if s.inIt++; s.inIt > advertBudget {
		d.w.sched.RaiseStorm("%s has sent %d adverts of VRID %d within %s", d.Name, s.inIt, s.vrid,
			sched.Seconds(d.w.Now()-s.second))
	}
}

// arpBurst counts the gratuitous ARPs of one feed, so that five show as one command.
type arpBurst struct {
	nic  *kernel.NIC
	addr netip.Addr
	n    int
}

func (d *daemon) sendARP(p *process, a node.SendARP) {
	n := d.k.NIC(a.Interface)
	if n == nil {
		return
	}
	i := slices.IndexFunc(p.arps, func(b arpBurst) bool { return b.nic == n && b.addr == a.Addr })
	if i < 0 {
		p.arps = append(p.arps, arpBurst{nic: n, addr: a.Addr})
		i = len(p.arps) - 1
	}
	p.arps[i].n++
	d.k.Announce(n, a.Addr)
}

// flushARP writes the commands for a burst that has ended.
func (d *daemon) flushARP(p *process) {
	for _, b := range p.arps {
		text := fmt.Sprintf("arping -U -c %d -I %s %v", b.n, b.nic.Name, b.addr)
		if b.addr.Is6() {
			text = fmt.Sprintf("ndsend %v %s x%d", b.addr, b.nic.Name, b.n)
		}
		d.w.note(d.Name, EventKernel, text)
	}
	p.arps = p.arps[:0]
}
