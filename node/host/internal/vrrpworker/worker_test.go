package vrrpworker

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/advert"
	"quorate/node/host/internal/fencing"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/rtnetlink"
	"quorate/vrrp"
)

// acting is a handler that only performs actions.
type acting struct {
	loop.Handler
	do func(node.Action)
}

func (h acting) Act(a node.Action) { h.do(a) }
func (acting) AfterStep()          {}

// testWorker returns a worker whose loop drives m and passes the actions to do.
func testWorker(m loop.Machine, do func(node.Action)) *worker {
	w := &worker{buf: make([]byte, 2000), ifaces: map[string]*iface{}, fence: &fencing.Fencer{}}
	w.loop = loop.New(loop.Config{}, m, acting{do: do})
	return w
}

// listenOnCable gives a worker a socket on v0, and returns a function that sends it a packet.
func listenOnCable(t *testing.T, w *worker) (put func(payload string)) {
	v0, v1 := hosttest.Cable(t)
	wire := hosttest.OpenTap(t, v1)
	kind := node.Socket{Group: vrrp.Group(false)}
	s, err := advert.Open("v0", v0.Attrs().Index, kind)
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	w.iface("v0").vrrp[kind] = s
	return func(payload string) { wire.Put("10.9.0.2", "224.0.0.18", 255, vrrp.ProtocolNumber, payload) }
}

// echoing is a machine that answers each advert from one buffer, as an instance with auth_type AH
// does.
type echoing struct {
	buf     [1]byte
	actions []node.Action
}

func (m *echoing) Step(_ time.Duration, ev node.Event) {
	if r, ok := ev.(node.Received); ok {
		m.buf[0] = r.Packet.Payload[0]
		m.actions = append(m.actions, node.SendAdvert{Packet: vrrp.Packet{Payload: m.buf[:]}})
	}
}

func (m *echoing) Ready() []node.Action {
	out := m.actions
	m.actions = nil
	return out
}

func (m *echoing) Deadline() (time.Duration, bool) { return 0, false }

// Packets that are queued together are answered one by one. If the machine were given both first,
// both replies would carry the bytes of the second.
func TestActAfterEachPacket(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	var sent []string
	w := testWorker(&echoing{}, func(a node.Action) {
		sent = append(sent, string(a.(node.SendAdvert).Packet.Payload))
	})
	put := listenOnCable(t, w)
	put("a")
	put("b")
	hosttest.Eventually(t, 5*time.Second, func() bool { w.fetchAll(); return len(sent) >= 2 },
		func() string { return fmt.Sprint(sent) })
	if want := []string{"a", "b"}; !slices.Equal(sent, want) {
		t.Errorf("answers %q, want %q", sent, want)
	}
}

// tape is a machine that keeps what it is told.
type tape struct{ events []node.Event }

func (m *tape) Step(_ time.Duration, ev node.Event) { m.events = append(m.events, ev) }

func (m *tape) Ready() []node.Action { return nil }

func (m *tape) Deadline() (time.Duration, bool) { return 0, false }

// The worker reads its sockets itself before a timeout. No poller runs here.
func TestReadBeforeTimeout(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	m, waiting := &tape{}, false
	w := testWorker(m, nil)
	w.waited = func(time.Duration) bool { return waiting }
	listenOnCable(t, w)("unread")
	if w.BeforeTick(); len(m.events) > 0 {
		t.Errorf("no timer is due, but it read %v", m.events)
	}
	waiting = true
	hosttest.Eventually(t, 5*time.Second, func() bool { w.BeforeTick(); return len(m.events) > 0 },
		func() string { return "the packet was not read" })
	if got, ok := m.events[0].(node.Received); len(m.events) != 1 || !ok || got.Interface != "v0" ||
		string(got.Packet.Payload) != "unread" {
		t.Errorf("read %+v", m.events)
	}
}

// stepLog is a machine that notes what it is told of an interface.
type stepLog []string

func (s *stepLog) Step(_ time.Duration, ev node.Event) {
	if l, ok := ev.(node.Link); ok {
		*s = append(*s, fmt.Sprint(l.Addrs, l.Deleted))
	}
}

func (s *stepLog) Ready() []node.Action { return nil }

func (s *stepLog) Deadline() (time.Duration, bool) { return 0, false }

// TestDeletedUnseen: while addresses are being added, a reading does not say what others did, so
// that the machine is not told of it. An address that such a reading saw, and that was deleted
// before the next one, is missed all the same.
func TestDeletedUnseen(t *testing.T) {
	links, err := rtnetlink.NewLinks(slog.Default(), func(rtnetlink.LinkNews) {})
	hosttest.Must(t, err)
	told := &stepLog{}
	w := testWorker(told, nil)
	w.links = links
	at := func(busy bool, gone []netip.Prefix, addrs ...string) {
		n := rtnetlink.LinkNews{Link: node.Link{Name: "eth0", Exists: true, Up: true}, Index: 7,
			Settled: func() bool { return !busy }, Gone: gone}
		for _, a := range addrs {
			n.Link.Addrs = append(n.Link.Addrs, netip.MustParsePrefix(a))
		}
		w.Input(n)
	}
	const own, vip = "10.9.0.1/24", "10.9.0.100/32"
	deleted := []netip.Prefix{netip.MustParsePrefix(vip)}
	at(false, nil, own)
	at(true, nil, own, vip)
	at(true, deleted, own)
	at(false, nil, own)
	at(false, nil, own)
	const unchanged, missed = "[" + own + "] []", "[" + own + "] [" + vip + "]"
	if want := (stepLog{unchanged, unchanged, unchanged, missed, unchanged}); !slices.Equal(*told, want) {
		t.Errorf("told %q, want %q", *told, want)
	}
}

func TestRefuseInterfaces(t *testing.T) {
	var next config.Config
	next.Instances = []*config.Instance{{Interface: config.Value[string]{V: "nosuch0"}}}
	if err := checkInterfaces(nil, &next); err == nil ||
		!strings.Contains(err.Error(), `this host has no interface "nosuch0"`) {
		t.Error(err)
	}
	if err := checkInterfaces(&next, &next); err != nil { // it was used before
		t.Error(err)
	}
	next.Global.DynamicInterfaces.V = true
	if err := checkInterfaces(nil, &next); err != nil {
		t.Error(err)
	}
}

// Adverts more frequent than four a second are sent in real time, unless the file says otherwise.
func TestHurried(t *testing.T) {
	val := func(n int) config.Value[int] { return config.Value[int]{V: n, Set: true} }
	for _, tt := range []struct {
		said      config.Scheduling
		intervals []time.Duration
		want      string
	}{
		{config.Scheduling{}, []time.Duration{250 * time.Millisecond}, "normal priority"},
		{config.Scheduling{}, []time.Duration{200 * time.Millisecond}, "real-time priority 10 (SCHED_RR)"},
		{config.Scheduling{}, []time.Duration{time.Second, 50 * time.Millisecond}, "real-time priority 10 (SCHED_RR)"},
		{config.Scheduling{RTPriority: val(3)}, []time.Duration{50 * time.Millisecond}, "real-time priority 3 (SCHED_RR)"},
		{config.Scheduling{Nice: val(0)}, []time.Duration{50 * time.Millisecond}, "normal priority"},
	} {
		c := &config.Config{Global: config.Global{VRRPSched: tt.said}}
		for _, d := range tt.intervals {
			c.Instances = append(c.Instances, &config.Instance{AdvertInt: config.Value[time.Duration]{V: d}})
		}
		if got := loop.SchedulingText(schedulingFor(c, false)); got != tt.want {
			t.Errorf("%+v, adverts every %v: %s, want %s", tt.said, tt.intervals, got, tt.want)
		}
	}
	session := &config.BFD{MinTX: config.Value[time.Duration]{V: 100 * time.Millisecond}, Multiplier: val(3)}
	c := &config.Config{BFDs: []*config.BFD{session}}
	if got := loop.SchedulingText(schedulingFor(c, false)); got != "normal priority" {
		t.Errorf("a BFD session that 0.3 s of silence end: %s", got)
	}
	if session.Multiplier.V = 2; loop.SchedulingText(schedulingFor(c, false)) == "normal priority" {
		t.Error("a BFD session that 0.2 s of silence end has no real-time priority")
	}
	for interval, want := range map[string]bool{"auto": false, "0.3": true, "1": false} {
		c, _ := config.Parse("k", config.Files{"k": "cluster {\n dead_interval " + interval + "\n}\nvrrp_instance V {\n" +
			" interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n 10.0.0.100\n }\n}\n"}, config.Options{})
		if got := schedulingFor(c, true).RTPriority.V > 0; got != want || schedulingFor(c, false).RTPriority.V > 0 {
			t.Errorf("dead_interval %s: real-time priority %t, want %t, and none outside a cluster", interval, got, want)
		}
	}
}

// quiet is a worker that handles messages and performs no actions.
type quiet struct{ *worker }

func (quiet) Act(node.Action)     {}
func (quiet) Reported(node.Entry) {}
func (quiet) AfterStep()          {}

func FuzzClusterWorker(f *testing.F) {
	workertest.FuzzMessages(f, func(env workertest.Env) (workertest.Loop, func()) {
		w := newWorker(Config{Config: loop.Config{Name: "vrrp", Node: "lb1", Log: env.Log, Conn: env.Conn,
			Generations: env.Generations, Parse: env.Parse}})
		w.loop = loop.New(w.cfg.Config, w.machine, quiet{w})
		w.peers.post = w.loop.Post
		w.loop.Step(node.Configure{Config: env.Config})
		return w.loop, func() { w.machine.Step(clock.Instant()+time.Minute, node.Tick{}) }
	})
}
