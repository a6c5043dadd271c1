package sim

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"quorate/node"
	"quorate/sim/wire"
)

// frameStream marks what members publish to each other, which in package cluster/stream has a
// connection of its own. Here it is one segment to the cluster's port, and a publisher repeats what
// gets lost on the wire. Only questions about owners and their answers are retransmitted.
const frameStream = 0xf0

// publish sends state of the checker worker to all other members.
func (h *Host) publish(a node.Publish) {
	if !slices.Contains(h.w.members, h) {
		return
	}
	for _, o := range h.w.members {
		if o != h {
			h.write(o, a.Topic, a.Data)
		}
	}
}

// write sends one member a message.
func (h *Host) write(o *Host, topic string, data []byte) {
	h.retransmit(o, topic, data, tcpFirstRTO)
	h.writeOnce(o, topic, data)
}

// maxStreamRTO ends retransmissions: by then the connection has been given up.
const maxStreamRTO = 2 * time.Second

// retransmit sends a question or an answer again with TCP's backoff for as long as the path is
// blocked. A message that was written during a port pause therefore arrives after it.
func (h *Host) retransmit(o *Host, topic string, data []byte, rto time.Duration) {
	n, p := h.nics[0], h.proc
	if topic != topicWitness && topic != topicTestimony || rto > maxStreamRTO || !o.on ||
		n.lan.Reaches(n.port, o.nics[0].port, wire.ClassRaft) {
		return
	}
	peer := o.proc
	h.kernelTimer(rto, func() {
		if h.proc == p && o.proc == peer {
			h.retransmit(o, topic, data, 2*rto)
			h.writeOnce(o, topic, data)
		}
	})
}

func (h *Host) writeOnce(o *Host, topic string, data []byte) {
	b := make([]byte, 4, 6+len(topic)+len(data))
	b = append(append(append(b, frameStream, byte(len(topic))), topic...), data...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	n, to := h.nics[0], o.nics[0]
	src, dst := n.base.Addr(), to.base.Addr()
	h.storeSeq += uint32(len(b))
	h.sendIP(n, to.mac, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: src, Dst: dst},
		wire.Segment(src, dst, wire.TCP{Src: storePort, Dst: storePort, Seq: h.storeSeq,
			Flags: wire.PSH | wire.ACK}, b))
}

// at returns the member of the cluster with an address.
func (w *World) at(a netip.Addr) *Host {
	i := slices.IndexFunc(w.members, func(o *Host) bool { return o.nics[0].base.Addr() == a })
	if i < 0 {
		return nil
	}
	return w.members[i]
}

// inputStream takes what another member publishes. Who that is, its address says: the real
// connection has proved it.
func (h *Host) inputStream(from netip.Addr, b []byte) {
	o := h.w.at(from)
	if o == nil || len(b) == 0 || len(b) < 1+int(b[0]) {
		h.drops["not a stream message"]++
		return
	}
	topic, data := string(b[1:1+b[0]]), b[1+b[0]:]
	switch {
	case topic == topicWitness:
		h.testify(o, data)
	case topic == topicTestimony:
		h.testified(o, data)
	case h.checks != nil:
		h.feedWorker(node.Published{Member: o.Name, Topic: topic, Data: slices.Clone(data)})
	}
}

// tellMembers tells the workers who belongs to the cluster.
func (h *Host) tellMembers() {
	if !slices.Contains(h.w.members, h) {
		return
	}
	h.feed(h.neighbours())
	if h.checks == nil {
		return
	}
	ev := node.Members{Self: h.Name}
	for _, o := range h.w.members {
		ev.Names = append(ev.Names, o.Name)
	}
	h.feedWorker(ev)
}

// neighbours are the other members: the vrrp worker knows their adverts by them.
func (h *Host) neighbours() (ev node.Neighbours) {
	for _, o := range h.w.members {
		if o == h {
			continue
		}
		n := node.Neighbour{Name: o.Name, Generation: h.runs[o.Name]}
		for _, nic := range o.nics {
			n.Sources = append(n.Sources, nic.base.Addr(), nic.mac.LinkLocal())
			n.MACs = append(n.MACs, node.MAC(nic.mac))
		}
		ev.List = append(ev.List, n)
	}
	return ev
}
