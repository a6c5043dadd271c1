package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node/internal/event"
)

const holdConf = `global_defs {
%s
}
virtual_server 10.1.0.1 80 {
protocol TCP
lb_algo %s
lb_kind DR
delay_loop 6
connect_timeout 3
real_server 10.2.0.1 80 {
TCP_CHECK {
}
}
real_server 10.2.0.2 80 {
TCP_CHECK {
}
}
}
`

var suspectServer = netip.MustParseAddr("10.2.0.1")

// reply is what a director gets from a real server.
type reply int

const (
	accepts reply = iota
	refuses
	silence
)

// holdSite is some directors with their kernels, in steps of 100 ms. Every real server in a kernel has connections.
type holdSite struct {
	testing.TB
	now       time.Duration
	directors []*holdDirector
	replies   func(director string, server netip.Addr) reply
	pending   map[time.Duration][]func()
	conns     uint32
}

type holdDirector struct {
	name     string
	s        *Services
	kernel   ipvstest.Memory
	mute     bool // its messages are lost
	expires  bool // expire_nodest_conn
	failedAt time.Duration
	leftAt   time.Duration // when the suspect left the kernel's table
}

func newHoldSite(t testing.TB, setting, scheduler string, names ...string) *holdSite {
	h := &holdSite{TB: t, pending: map[time.Duration][]func(){}, conns: 5,
		replies: func(string, netip.Addr) reply { return accepts }}
	c, diags := config.Parse("k", config.Files{"k": fmt.Sprintf(holdConf, setting, scheduler)}, config.Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	for _, name := range names {
		h.directors = append(h.directors, &holdDirector{name: name, s: NewServices()})
	}
	for _, d := range h.directors {
		h.step(d, event.Members{Self: d.name, Names: names})
		h.step(d, event.Configure{Config: c})
	}
	h.run(20 * time.Second)
	return h
}

func (h *holdSite) after(d time.Duration, to *holdDirector, ev event.Event) {
	h.pending[h.now+d] = append(h.pending[h.now+d], func() { h.step(to, ev) })
}

func (h *holdSite) run(d time.Duration) {
	for end := h.now + d; h.now < end; {
		h.now += 100 * time.Millisecond
		for _, do := range h.pending[h.now] {
			do()
		}
		for _, d := range h.directors {
			h.step(d, event.Tick{})
		}
	}
}

func (h *holdSite) step(d *holdDirector, ev event.Event) {
	d.s.Step(h.now, ev)
	for _, a := range slices.Clone(d.s.Ready()) {
		h.act(d, a)
	}
}

func (h *holdSite) act(d *holdDirector, a event.Action) {
	const soon = 100 * time.Millisecond
	switch a := a.(type) {
	case event.ReadTable:
		table, _ := d.kernel.Table()
		for _, e := range table {
			for k := range e.Destinations {
				e.Destinations[k].ActiveConns = h.conns
			}
		}
		h.step(d, event.TableRead{Table: table})
	case event.ApplyOps:
		if err := d.kernel.Apply(a.Ops); err != nil {
			h.Fatal(err)
		}
		if slices.ContainsFunc(a.Ops, func(op ipvs.Op) bool {
			return op.Kind == ipvs.DeleteDestination && op.Destination.Addr == suspectServer
		}) {
			d.leftAt = h.now
		}
	case event.TuneIPVS:
		d.expires = slices.ContainsFunc(a.Sysctls, func(s event.Sysctl) bool { return s.Name == expireNoDest && s.Want == "1" })
	case event.Report:
		if a.Entry.Event == event.EventCheckDown && strings.HasPrefix(a.Entry.Detail, suspectServer.String()) {
			d.failedAt = h.now
		}
	case event.RunProbe:
		r, takes := h.replies(d.name, a.Check.For(a.Server).Target().Addr()), soon
		if r == silence {
			takes = 3 * time.Second
		}
		h.after(takes, d, event.ProbeResult{ID: a.ID, Result: checker.Result{OK: r == accepts, Rejected: r == refuses}})
	case event.Publish:
		for _, to := range h.directors {
			if !d.mute {
				h.after(soon, to, event.Published{Member: d.name, Topic: a.Topic, Data: a.Data})
			}
		}
	}
}

// fate is what the first director does with the suspect's connections.
func (h *holdSite) fate() string {
	switch d := h.directors[0]; {
	case d.failedAt == 0:
		return "up"
	case d.leftAt == 0:
		return "held"
	case !d.expires:
		return "left to time out"
	case d.leftAt <= d.failedAt+200*time.Millisecond:
		return "ended at once"
	default:
		return fmt.Sprint("ended after ", d.leftAt-d.failedAt)
	}
}

func only(r reply, directors ...string) func(string, netip.Addr) reply {
	return func(director string, server netip.Addr) reply {
		if server == suspectServer && (directors == nil || slices.Contains(directors, director)) {
			return r
		}
		return accepts
	}
}

func TestConnectionsEndOnlyOnEvidence(t *testing.T) {
	alone, pair, trio := []string{"d1"}, []string{"d1", "d2"}, []string{"d1", "d2", "d3"}
	wholePool := func(string, netip.Addr) reply { return silence }
	for _, c := range []struct {
		name, setting, scheduler string
		directors                []string
		peerIsMute               bool
		replies                  func(string, netip.Addr) reply
		want                     string
	}{
		{"it refuses", "", "rr", alone, false, only(refuses), "ended at once"},
		{"it is silent, and there is no other director", "", "rr", alone, false, only(silence), "held"},
		{"both miss it", "", "rr", pair, false, only(silence), "ended at once"},
		{"all three miss it", "", "rr", trio, false, only(silence), "ended at once"},
		{"the peer reaches it", "", "rr", pair, false, only(silence, "d1"), "held"},
		{"the third reaches it", "", "rr", trio, false, only(silence, "d1", "d2"), "held"},
		{"the peer does not answer", "", "rr", pair, true, only(silence), "held"},
		{"the whole pool is silent", "", "rr", pair, false, wholePool, "held"},
		{"on", "lvs_expire_nodest_conn on", "rr", pair, false, wholePool, "ended at once"},
		{"off", "lvs_expire_nodest_conn off", "rr", pair, false, only(refuses), "left to time out"},
		{"dh", "", "dh", pair, false, wholePool, "left to time out"},
	} {
		for _, phase := range []time.Duration{0, 2 * time.Second, 4 * time.Second} {
			h := newHoldSite(t, c.setting, c.scheduler, c.directors...)
			h.run(phase)
			h.replies, h.directors[len(h.directors)-1].mute = c.replies, c.peerIsMute
			if h.run(2 * time.Minute); h.fate() != c.want {
				t.Errorf("%s, %v into the interval: %s, want %s", c.name, phase, h.fate(), c.want)
			}
		}
	}
}

// The ports of a switch do not return together, so a server that is last is not dead. One that stays away is.
func TestServerThatReturnsLate(t *testing.T) {
	h := newHoldSite(t, "", "rr", "d1", "d2")
	h.replies = func(string, netip.Addr) reply { return silence }
	h.run(time.Minute)
	h.replies = only(silence)
	if h.run(25 * time.Second); h.fate() != "held" {
		t.Errorf("soon after the rest of the pool: %s", h.fate())
	}
	if h.run(time.Minute); h.directors[0].leftAt == 0 {
		t.Errorf("long after it: %s", h.fate())
	}
}

func TestHoldEnds(t *testing.T) {
	for name, end := range map[string]func(*holdSite){
		"with the last connection":          func(h *holdSite) { h.conns = 0 },
		"after the timeout of a connection": func(h *holdSite) { h.run(defaultTCPTimeout - time.Minute) },
		"when the server refuses":           func(h *holdSite) { h.replies = only(refuses) },
	} {
		h := newHoldSite(t, "", "rr", "d1")
		h.replies = only(silence)
		h.run(time.Minute)
		held := h.fate()
		end(h)
		if h.run(15 * time.Second); held != "held" || h.directors[0].leftAt == 0 {
			t.Errorf("%s: %s, and then %s", name, held, h.fate())
		}
	}
}

// Whatever a member sends, it ends no connection of a server that this director reaches.
func FuzzInquiryMessage(f *testing.F) {
	f.Add([]byte(`{"questions":[{"id":1,"check":"tcp 10.1.0.1:80 > 10.2.0.1:80 #0","settings":1}],"missed":{"d1":[1,2]}}`))
	f.Add([]byte(`{"questions":[{"id":1,"check":"tcp 10.1.0.1:80 > 10.2.0.1:80 #-1"},{"id":1,"check":" > #"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		h := newHoldSite(t, "", "rr", "d1", "d2")
		h.step(h.directors[0], event.Published{Member: "d2", Topic: inquiryTopic, Data: data})
		if h.run(10 * time.Second); h.fate() != "up" || h.directors[0].leftAt != 0 {
			t.Errorf("the server is %s", h.fate())
		}
	})
}
