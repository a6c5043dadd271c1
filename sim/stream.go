package sim

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/replica"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/sim/internal/store"
	"quorate/sim/wire"
)

// frameStream marks what members publish to each other, which in package cluster/stream has a
// connection of its own. Here it is one segment to the cluster's port, and a publisher repeats what
// gets lost on the wire. Only questions about owners and their answers are retransmitted.
const frameStream = 0xf0

// publish sends state of the checker worker to all other members.
func (d *daemon) publish(a node.Publish) {
	if !slices.Contains(d.w.members, d) {
		return
	}
	for _, o := range d.w.members {
		if o != d {
			d.write(o, a.Topic, a.Data)
		}
	}
}

// write sends one member a message.
func (d *daemon) write(o *daemon, topic string, data []byte) {
	d.retransmit(o, topic, data, tcpFirstRTO)
	d.writeOnce(o, topic, data)
}

// maxStreamRTO ends retransmissions: by then the connection has been given up.
const maxStreamRTO = 2 * time.Second

// retransmit sends a question or an answer again with TCP's backoff for as long as the path is
// blocked. A message that was written during a port pause therefore arrives after it.
func (d *daemon) retransmit(o *daemon, topic string, data []byte, rto time.Duration) {
	p := d.proc
	if topic != topicWitness && topic != topicTestimony || rto > maxStreamRTO || !o.k.On() ||
		d.k.Reaches(o.k.View, 0, wire.ClassRaft) {
		return
	}
	peer := o.proc
	d.k.After(rto, func() {
		if d.proc == p && o.proc == peer {
			d.retransmit(o, topic, data, 2*rto)
			d.writeOnce(o, topic, data)
		}
	})
}

// at returns the member of the cluster with an address.
func (w *World) at(a netip.Addr) *daemon {
	i := slices.IndexFunc(w.members, func(o *daemon) bool { return o.k.NICs()[0].Base.Addr() == a })
	if i < 0 {
		return nil
	}
	return w.members[i]
}

// inputStream takes what another member publishes. Who that is, its address says: the real
// connection has proved it.
func (d *daemon) inputStream(from netip.Addr, b []byte) {
	o := d.w.at(from)
	if o == nil || len(b) == 0 || len(b) < 1+int(b[0]) {
		d.k.Drop("not a stream message")
		return
	}
	topic, data := string(b[1:1+b[0]]), b[1+b[0]:]
	switch {
	case topic == topicWitness:
		d.testify(o, data)
	case topic == topicTestimony:
		d.testified(o, data)
	case stranded.Owns(topic):
		d.releaser().post(0, stranded.Heard{Member: o.Name, Topic: topic, Data: slices.Clone(data)})
	case d.checks != nil:
		d.feedWorker(node.Published{Member: o.Name, Topic: topic, Data: slices.Clone(data)})
	}
}

// tellMembers tells the workers who belongs to the cluster.
func (d *daemon) tellMembers() {
	if !slices.Contains(d.w.members, d) {
		return
	}
	d.feed(d.neighbours())
	if d.checks == nil {
		return
	}
	ev := node.Members{Self: d.Name}
	for _, o := range d.w.members {
		ev.Names = append(ev.Names, o.Name)
	}
	d.feedWorker(ev)
}

// neighbours are the other members: the vrrp worker knows their adverts by them.
func (d *daemon) neighbours() (ev node.Neighbours) {
	for _, o := range d.w.members {
		if o == d {
			continue
		}
		n := node.Neighbour{Name: o.Name, Generation: d.runs[o.Name], Stances: o.stances()}
		for _, nic := range o.k.NICs() {
			n.Sources = append(n.Sources, nic.Base.Addr(), nic.MAC.LinkLocal())
			n.MACs = append(n.MACs, node.MAC(nic.MAC))
		}
		ev.List = append(ev.List, n)
	}
	return ev
}

func (d *daemon) writeOnce(o *daemon, topic string, data []byte) {
	b := make([]byte, 4, 6+len(topic)+len(data))
	b = append(append(append(b, frameStream, byte(len(topic))), topic...), data...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	d.k.SendCluster(o.k, b)
}

// inputCluster dispatches a frame that arrived on the cluster port.
func (d *daemon) inputCluster(from netip.Addr, b []byte) {
	var kind byte
	if len(b) >= 5 && int(binary.BigEndian.Uint32(b)) == len(b)-4 {
		kind, b = b[4], b[5:]
	}
	switch {
	case kind == frameStream && len(b) > 0:
		d.inputStream(from, b)
	case kind == store.FrameGroup && len(b) > 8:
		d.inputGroup(from, binary.BigEndian.Uint64(b), b[8:])
	case d.store == nil:
		d.k.Drop("no store")
	default:
		if msg := d.store.Decode(b); kind == store.FrameMessage && msg != nil {
			d.store.Feed(replica.Received{Message: msg})
		} else {
			d.k.Drop("not a store message")
		}
	}
}

// inputGroup takes a message of a group of connections.
func (d *daemon) inputGroup(from netip.Addr, group uint64, b []byte) {
	if d.sharing == nil || d.sharing.group == nil || d.sharing.group.Group != group {
		d.k.Drop("no such group")
		return
	}
	m := d.sharing.group
	if msg := m.Decode(b); msg != nil {
		m.met[msg.GetFrom()] = d.w.at(from)
		m.Feed(replica.Received{Message: msg})
	}
}

// saysAgain is how long a member waits until it repeats what somebody has not heard.
const saysAgain = time.Second

// keepFormer notes the configuration that is about to end, which is still on the disk.
func (d *daemon) keepFormer() {
	if d.generation > 0 {
		d.former = append(d.former, node.Former{Generation: d.generation, Config: d.simulated()})
	}
}

// tellGenerations has each member say which generation it runs, until all that live know.
func (w *World) tellGenerations() {
	w.telling = false
	owed := false
	for _, d := range w.members {
		news := false
		for _, o := range w.members {
			switch {
			case o == d || d.runs[o.Name] == o.generation:
			case !d.storeRuns() || !o.storeRuns() || !d.reaches(o):
				owed = true
			default:
				if d.runs == nil {
					d.runs = map[string]int64{}
				}
				d.runs[o.Name], news = o.generation, true
			}
		}
		if news && d.works() {
			d.feed(d.neighbours())
		}
	}
	if owed {
		w.tellLater(saysAgain)
	}
}

func (w *World) tellLater(delay time.Duration) {
	if !w.telling {
		w.telling = true
		w.after(delay, w.tellGenerations)
	}
}
