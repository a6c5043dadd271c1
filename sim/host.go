package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/holder"
	"quorate/internal/rules/pathcheck"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Host is a virtual machine: a kernel and the programs that run on it. On a director that is the
// daemon, and on a client its loads. What a killed daemon put into the kernel stays there, as on Linux.
type Host struct {
	Name             string
	w                *World
	director, server bool
	k                *kernel.Kernel
	d                *daemon // never started on clients and real servers
	loads            []*load
	reconnect        time.Duration // see scenario.Reconnect; 0: never
	pauseEnd         sched.Alarm   // of a host pause
	faults           string        // a real server's last recorded condition
}

func (w *World) addHost(name string, nics []kernel.Interface, director, server bool) {
	h := &Host{Name: name, w: w, director: director, server: server}
	h.k = w.net.Attach(kernel.Config{Name: name, NICs: nics, Server: server,
		NoNftables: slices.Contains(w.opt.Unfenced, name)}, userspace{h})
	d := &daemon{Name: name, w: w, k: h.k, ours: director && w.opt.Programs[name] == ""}
	d.view = &invariant.Host{View: h.k.View, Daemon: daemonView{d}, Director: director, Server: server}
	d.timer = sched.Timer{Kind: sched.DaemonTimer, Host: name, Fire: func() { d.feed(node.Tick{}) }}
	h.d, w.hosts = d, append(w.hosts, h)
	for _, n := range nics {
		w.cards = append(w.cards, name+" "+n.Name)
	}
}

// Status is the state of a director's instances, or nil if no daemon runs.
func (h *Host) Status() []node.InstanceStatus { return h.d.view.Status() }

// boot starts a crashed host. Its run directory is empty.
func (h *Host) boot() {
	h.k.Boot()
	h.recordFaults()
	h.d.held, h.d.signed, h.d.kept, h.d.announced = nil, nil, node.RememberServices{}, nil
	h.d.leased = holder.Holding{}
	h.d.applied, h.d.pathMemory = announce.Apply{}, pathcheck.Memory{}
	h.w.check.Rebooted(h.d.view)
	h.w.check.Look()
}

// crash cuts the power.
func (h *Host) crash() {
	h.k.Crash(func() {
		h.thaw()
		h.d.endProcess()
		if h.director {
			h.w.history.SetCondition(h.Name, "crashed")
		}
		h.w.history.SetTable(h.Name, nil)
		h.recordFaults()
	})
}

// freeze pauses the whole host for d, as a hypervisor does.
func (h *Host) freeze(d time.Duration, stopClock bool) {
	if h.d.resumeOnThaw = h.d.works(); h.d.resumeOnThaw {
		h.d.pause()
	}
	h.w.history.SetCondition(h.Name, "host paused")
	if stopClock {
		h.k.Freeze(d)
	} else {
		h.k.Freeze(0)
	}
	h.w.sched.SetAlarm(&h.pauseEnd, h.w.Now()+d, h.thaw)
}

// thaw ends a host pause. The kernel processes its queues before the daemon runs.
func (h *Host) thaw() {
	if !h.k.Frozen() {
		return
	}
	h.k.Thaw(func() {
		h.d.clockChanged()
		switch {
		case !h.k.On():
		case h.d.proc != nil:
			h.w.history.SetCondition(h.Name, "paused")
		case h.d.ran:
			h.w.history.SetCondition(h.Name, "stopped")
		default:
			h.w.history.SetCondition(h.Name, "")
		}
	})
	if h.k.On() && h.d.resumeOnThaw {
		h.d.resume()
	}
}

// scheduled returns an error if the host is paused and therefore cannot run a command.
func (h *Host) scheduled() error {
	if h.k.Frozen() {
		return fmt.Errorf("%s is paused by host-pause: add a \"run\" line to wait until the pause ends, "+
			"or a \"recover\" line to end it now", h.Name)
	}
	return nil
}

// daemon reports why there is none that could be told something.
func (h *Host) daemon() error {
	switch {
	case h.server:
		return fmt.Errorf("%s is a real server and runs no daemon", h.Name)
	case !h.director:
		return fmt.Errorf("%s is a client and runs no daemon", h.Name)
	case h.k.On() && h.d.proc == nil:
		return fmt.Errorf("no daemon is running on %s: add the line \"start %s\" first", h.Name, h.Name)
	}
	return h.running()
}

// running returns an error if the host has crashed or is paused.
func (h *Host) running() error {
	if !h.k.On() {
		return fmt.Errorf("%s has crashed: start it first", h.Name)
	}
	return h.scheduled()
}

// setCarrier connects or disconnects the cable of a NIC.
func (h *Host) setCarrier(n *kernel.NIC, up bool) {
	if n.Up() == up {
		return
	}
	h.k.SetCarrier(n, up)
	h.recordFaults()
	if h.d.proc != nil {
		what := ""
		if !up && h.k.Segments() > 1 {
			what = n.Name + " down"
		} else if !up {
			what = "link down"
		}
		h.w.history.SetCondition(h.Name, what)
	}
	h.d.tellLink(n)
	if c := h.d.checks; c != nil && len(c.uplinks) > 0 {
		h.d.feedWorker(h.d.waysOf(c))
	}
}

// recordFaults adds a change of a real server's condition to the timeline.
func (h *Host) recordFaults() {
	if now := h.k.ServerFaults(); h.server && now != h.faults {
		h.faults = now
		h.w.history.SetCondition(h.Name, now)
	}
}

// userspace passes a kernel's events to the programs of its host.
type userspace struct{ *Host }

func (h userspace) SawAdvert(n *kernel.NIC, f wire.Frame)    { h.d.hearsOf(n, f) }
func (h userspace) ClusterData(from netip.Addr, data []byte) { h.d.inputCluster(from, data) }
func (h userspace) SyncMessage(entries []byte, count int) {
	h.d.heard(entries, count)
	h.d.multicastSync(entries, count)
}

func (h userspace) SawSegment(f *wire.Frame) {
	if p := h.d.paths(); p != nil {
		p.capture(f)
	}
	h.d.releaser().capture(f)
}

func (h userspace) SawTest(n *kernel.NIC, f *wire.Frame) { h.d.releaser().captureTest(n, f) }
func (h userspace) SentARP(addr netip.Addr)              { h.w.judgeARP(h.d, addr) }

func (h userspace) PassedOn(from wire.MAC, s kernel.Socket, t wire.TCP) {
	h.w.judgePassing(h.d, from, s, t)
}

func (h userspace) Advert(n *kernel.NIC, p vrrp.Packet) {
	h.d.feed(node.Received{Interface: n.Name, Packet: p})
}

func (h userspace) EchoReply(n *kernel.NIC, from netip.Addr, mac wire.MAC, e wire.Echo) {
	switch e.ID {
	case pingID:
		h.d.ponged(e.Seq)
	case probeID:
		h.d.probeAnswered(n, from)
	}
	for _, l := range h.loads {
		if l.id == e.ID && l.vip == from {
			l.answered(e.Seq, mac)
		}
	}
}

func (h userspace) IgnoresProbeReplies() bool {
	return h.d.works() && (h.d.proc.sought == 0 || h.w.Now()-h.d.proc.sought > seekSpan)
}

func (h userspace) Announced(vip netip.Addr) {
	if d := h.d; d.ours && !d.works() && d.conf != nil && h.k.Mono()-d.alive >= node.HeartbeatLife(d.conf) &&
		!slices.Contains(d.announced, vip) {
		d.announced = append(d.announced, vip)
	}
}

func (h userspace) Claimed(n *kernel.NIC, addr netip.Addr, mac wire.MAC, packet string) {
	h.d.claimed(n, claim{packet, addr, mac})
	h.d.releaser().claimed(addr, mac)
}

// NeighbourChanged logs a client's entries for VIPs.
func (h userspace) NeighbourChanged(n *kernel.NIC, e kernel.Neighbour) {
	switch {
	case h.director || h.server || !slices.Contains(h.w.check.VIPs(), e.Addr):
	case e.Valid:
		h.w.note(h.Name, EventClient, fmt.Sprintf("ip neigh replace %v lladdr %v dev %s (%s)", e.Addr, e.MAC, n.Name,
			h.w.net.HostOf(e.MAC)))
	case e.Addr.Is6():
		h.w.note(h.Name, EventClient, fmt.Sprintf("no reply to neighbour solicitations for %v", e.Addr))
	default:
		h.w.note(h.Name, EventClient, fmt.Sprintf("no reply to ARP requests for %v", e.Addr))
	}
}

func (h userspace) AddressesChanged(n *kernel.NIC, routesDropped bool) {
	h.d.tellLink(n)
	if routesDropped {
		h.d.feed(node.PathsChanged{})
	}
	h.w.check.Look()
	h.w.watchWaiters()
	h.d.tellMoving(false, false)
	h.d.tellPresent()
}

func (h userspace) Balanced(e ipvs.Entry, f kernel.Flow, t wire.TCP) {
	h.w.check.Balanced(h.d.view, e, f, t)
}

func (h userspace) Overwriting(old kernel.Flow, established bool) {
	h.w.check.Overwriting(h.d.view, old, established)
}
