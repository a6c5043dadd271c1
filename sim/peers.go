package sim

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"time"

	"quorate/cluster"
	"quorate/internal/rules/isolation"
	"quorate/node"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// What directors that are a cluster ask each other about owners, and answer. The real ones do so in
// a request over the same connections.
const (
	topicWitness   = "witness"
	topicTestimony = "testimony"
)

// askWitnesses asks the other members whether they hear an owner, or one of them.
func (d *daemon) askWitnesses(a node.PeerQuery) {
	if a.Interface != "" && a.Owner.IsValid() {
		d.pinged++
		d.pings[d.pinged%uint16(len(d.pings))] = a.ID
		d.k.Ping(a.Owner, d.k.NIC(a.Interface), pingID, d.pinged)
	}
	for _, o := range d.w.members {
		if o != d && (a.Of == "" || a.Of == o.Name) {
			d.write(o, topicWitness, cluster.JSON(a))
		}
	}
}

// pingID marks pings of a director, which are not a client's.
const pingID = 0xffff

// ponged hands on that an owner has answered.
func (d *daemon) ponged(seq uint16) {
	if d.works() {
		d.feed(node.PingReply{ID: d.pings[seq%uint16(len(d.pings))]})
	}
}

// testify answers another member. A process that stands still does not, and who asks does not wait.
func (d *daemon) testify(to *daemon, data []byte) {
	var q node.PeerQuery
	if json.Unmarshal(data, &q) == nil && d.works() {
		reply := d.proc.m.Testify(d.k.Mono(), q)
		reply.Admits = reply.Mute // a simulated filter has no state
		d.write(to, topicTestimony, cluster.JSON(reply))
		if q.Priority > 0 || q.Yielded > 0 || reply.Owns && q.Of == "" {
			d.feed(node.Claims{PeerQuery: q})
		}
		if q.Seek {
			d.feed(node.Sought{PeerQuery: q})
		}
	}
}

// testified hands the answer on.
func (d *daemon) testified(from *daemon, data []byte) {
	var t node.PeerReply
	if json.Unmarshal(data, &t) == nil && d.works() {
		t.From = from.Name
		d.feed(t)
	}
}

// askNeighbour asks by ARP, because every simulated host has an IPv4 address.
func (d *daemon) askNeighbour(p *process, a node.AskNeighbour) {
	n := d.k.NIC(a.Interface)
	if n == nil {
		return
	}
	d.k.Await(n, a.VIPs, a.For, d.feedLater(p, node.Answered{Interface: a.Interface}))
	if to := cmp.Or(a.Addr, d.k.Gateway(n)); to.Is4() {
		d.k.Solicit(n, to, nil)
	}
}

func (d *daemon) askGateway(p *process, a node.AskGateway) {
	answered := d.feedLater(p, node.GatewayAnswered(a))
	if n := d.k.NIC(a.Interface); n != nil && d.k.Gateway(n).IsValid() {
		d.k.Solicit(n, d.k.Gateway(n), answered)
	} else {
		answered()
	}
}

// feedLater returns a function that gives an event to a process after the current step, if it still runs.
func (d *daemon) feedLater(p *process, ev node.Event) func() {
	return func() {
		d.w.after(0, func() {
			if d.proc == p && d.works() {
				d.feed(ev)
			}
		})
	}
}

// stances returns what the director has published about its elections.
func (d *daemon) stances() map[string]isolation.Stance {
	if d.conf == nil || !d.ours {
		return nil
	}
	stances := map[string]isolation.Stance{}
	for _, c := range d.conf.Instances {
		stances[c.Name] = isolation.StanceOf(c)
	}
	return stances
}

// seekSpan is for how long answers are looked for.
const seekSpan = time.Second

// lookout is a process's node.Lookout with its timer.
type lookout struct {
	m    node.Lookout
	wake sched.Alarm
	// heard is when the process was told of who sends adverts from an address.
	heard map[sender]heardSender
}

// sender is who sends adverts for a virtual router.
type sender struct {
	from netip.Addr
	vrid uint8
}

// probeID marks the echo requests of a Lookout.
const probeID = 0xfffe

// lookOut gives the Lookout an input and carries out its actions.
func (d *daemon) lookOut(p *process, ev node.Event) {
	l := &p.lookout
	l.m.Step(d.k.Mono(), ev)
	for _, a := range l.m.Ready() {
		switch a := a.(type) {
		case node.AskOwner:
			if n := d.k.NIC(a.Interface); n != nil {
				d.k.PingOn(n, a.Addr, probeID, a.Confirm)
			}
		case node.OwnerSilent:
			d.feed(a)
		}
	}
	if _, reply := ev.(node.Answered); reply {
		return // a reply does not move the deadline
	}
	d.setAlarm(&l.wake, l.m.Deadline, func() { d.lookAgain(p) })
}

// probeAnswered hands an echo reply to the Lookout.
func (d *daemon) probeAnswered(n *kernel.NIC, from netip.Addr) {
	if d.works() {
		d.lookOut(d.proc, node.Answered{Interface: n.Name, Addr: from})
	}
}

// lookAgain comes at its deadline. A process that is stopped asks nothing.
func (d *daemon) lookAgain(p *process) {
	switch {
	case d.proc != p || !d.k.On():
	case p.paused:
		d.w.sched.SetAlarm(&p.lookout.wake, d.w.Now()+10*time.Millisecond, func() { d.lookAgain(p) })
	default:
		d.lookOut(p, node.Tick{})
	}
}

// heardSender is when a sender was last reported, and the growing pause until the next report.
type heardSender struct{ at, pause time.Duration }

// hearsOf tells of the Ethernet address of whoever sends adverts, as the driver's monitor does.
func (d *daemon) hearsOf(n *kernel.NIC, f wire.Frame) {
	if d.proc == nil || d.proc.paused || !d.ours || d.store == nil {
		return
	}
	p := vrrp.Packet{Payload: f.Payload}
	vrid, version, _ := p.VRID()
	l, from := &d.proc.lookout, sender{f.IP.Src, vrid}
	last := l.heard[from]
	if d.w.Now()-last.at < last.pause {
		return
	}
	if l.heard == nil {
		l.heard = map[sender]heardSender{}
	}
	l.heard[from] = heardSender{d.w.Now(), min(max(2*last.pause, time.Second), node.HeardEvery)}
	priority, _ := p.Priority()
	d.feed(node.Heard{Interface: n.Name, MAC: f.Src, Src: f.IP.Src, Dst: f.IP.Dst, VRID: vrid,
		Version:  version,
		Priority: priority, Interval: time.Second, Packets: 1})
}
