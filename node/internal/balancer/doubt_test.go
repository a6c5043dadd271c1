package balancer

import (
	"fmt"
	"math/rand/v2"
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

// doubtConf has a setting, the head of a virtual server, and further lines of it.
const doubtConf = `global_defs {
%s
}
virtual_server %s {
protocol TCP
%s
lb_kind DR
delay_loop 2
connect_timeout 1
delay_before_retry 1
real_server 10.2.0.1 80 {
TCP_CHECK {
}
}
real_server 10.2.0.2 80 {
TCP_CHECK {
}
}
real_server 10.2.0.3 80 {
TCP_CHECK {
}
}
}
`

// reply is what the director gets from a real server.
type reply int

const (
	accepts reply = iota
	refuses
	silence
)

// doubtSite is a director with its kernel, in steps of 100 ms. Every real server has clients that keep sending.
type doubtSite struct {
	testing.TB
	now      time.Duration
	conf     *config.Config
	s        *Services
	kernel   ipvstest.Memory
	saved    event.RememberServices
	expires  bool   // expire_nodest_conn
	moves    bool   // expire_quiescent_template
	onAction func() // may be nil
	pending  map[time.Duration][]event.Event

	active, inactive uint32 // the connections of each server
	templates        [5]uint32
	replies          [5]reply
	// For the last removal of each server, by its number:
	removedAt, resetAt [5]time.Duration
	expired            [5]bool // connection sync has been told
}

func newDoubtSite(t testing.TB, setting, head, lines string) *doubtSite {
	c, diags := config.Parse("k", config.Files{"k": fmt.Sprintf(doubtConf, setting, head, lines)}, config.Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	h := &doubtSite{TB: t, conf: c, active: 5}
	h.startWorker()
	h.run(5 * time.Second)
	return h
}

func (h *doubtSite) startWorker() {
	h.s, h.pending = NewServices(), map[time.Duration][]event.Event{}
	h.step(event.RecoveredServices{Keys: h.saved.Keys, Down: h.saved.Down})
	h.step(event.Members{Self: "d1", Names: []string{"d1", "d2"}})
	h.step(event.Configure{Config: h.conf})
}

// run wakes the machine only for its events and deadlines.
func (h *doubtSite) run(d time.Duration) {
	for end := h.now + d; h.now < end; {
		h.now += 100 * time.Millisecond
		for _, ev := range h.pending[h.now] {
			h.step(ev)
		}
		if at, ok := h.s.Deadline(); ok && at <= h.now {
			h.step(event.Tick{})
		}
	}
}

func (h *doubtSite) step(ev event.Event) {
	h.s.Step(h.now, ev)
	for _, a := range slices.Clone(h.s.Ready()) {
		if h.act(a); h.onAction != nil {
			h.onAction()
		}
		for k := range h.removedAt {
			if h.expires && h.isOut(k) && h.resetAt[k] == 0 {
				h.resetAt[k] = h.now
			}
		}
	}
}

func serverAddr(k int) netip.Addr { return netip.AddrFrom4([4]byte{10, 2, 0, byte(k)}) }

func (h *doubtSite) isOut(k int) bool {
	table, _ := h.kernel.Table()
	return h.removedAt[k] != 0 && !slices.ContainsFunc(table[0].Destinations,
		func(d ipvs.Destination) bool { return d.Addr == serverAddr(k) })
}

func (h *doubtSite) act(a event.Action) {
	const soon = 100 * time.Millisecond
	later := func(d time.Duration, ev event.Event) { h.pending[h.now+d] = append(h.pending[h.now+d], ev) }
	switch a := a.(type) {
	case event.ReadTable:
		table, _ := h.kernel.Table()
		for _, e := range table {
			for k := range e.Destinations {
				e.Destinations[k].ActiveConns, e.Destinations[k].InactiveConns = h.active, h.inactive
				e.Destinations[k].PersistentConns = h.templates[e.Destinations[k].Addr.As4()[3]]
			}
		}
		later(soon, event.TableRead{Table: table, HasConnections: len(table) > 0})
	case event.ApplyOps:
		if err := h.kernel.Apply(a.Ops); err != nil {
			h.Fatal(err)
		}
		for _, op := range a.Ops {
			if op.Kind == ipvs.DeleteDestination {
				k := op.Destination.Addr.As4()[3]
				h.removedAt[k], h.resetAt[k], h.expired[k] = h.now, 0, false
			}
		}
	case event.TuneIPVS:
		h.expires = slices.ContainsFunc(a.Sysctls, func(s event.Sysctl) bool { return s.Name == expireNoDest && s.Want == "1" })
		h.moves = slices.ContainsFunc(a.Sysctls, func(s event.Sysctl) bool { return s.Name == expireQuiescent && s.Want == "1" })
	case event.Expired:
		for _, d := range a.Destinations {
			h.expired[d.Server.Addr().As4()[3]] = true
		}
	case event.RememberServices:
		h.saved = a
	case event.RunProbe:
		r, takes := h.replies[a.Check.For(a.Server).Target().Addr().As4()[3]], soon
		if r == silence {
			takes = time.Second
		}
		later(takes, event.ProbeResult{ID: a.ID, Result: checker.Result{OK: r == accepts}})
	}
}

// fates says what has become of the connections of each server. The fourth is listed only once it has been removed.
func (h *doubtSite) fates() string {
	var list []string
	for k := 1; k <= 3 || k == 4 && h.removedAt[k] != 0; k++ {
		fate := "served"
		if waited := (h.resetAt[k] - h.removedAt[k]).Round(time.Minute); h.resetAt[k] != 0 {
			fate = fmt.Sprint("reset after ", waited.Minutes())
		} else if h.isOut(k) {
			fate = "stalled"
		}
		if h.expired[k] != (h.resetAt[k] != 0) {
			fate += fmt.Sprint(", but expired is ", h.expired[k])
		}
		list = append(list, fate)
	}
	return strings.Join(list, "; ")
}

func TestConnectionsOfRemovedServers(t *testing.T) {
	const tcp, mark = "10.1.0.1 80", "fwmark 1"
	fail := func(k int, r reply, lasts time.Duration) func(*doubtSite) {
		return func(h *doubtSite) { h.replies[k] = r; h.run(lasts) }
	}
	type steps []func(*doubtSite)
	const brief, minute, long = 8 * time.Second, time.Minute, 10 * time.Minute
	onlyInactive := func(h *doubtSite) { h.active, h.inactive = 0, 5 }
	maint := func(h *doubtSite) {
		h.step(event.ServerOrders{List: []event.ServerOrder{{Server: "10.2.0.1:80", Mode: "maint"}}})
		h.run(brief)
	}
	// heldBy0110 leaves the kernel as release 0.11.0 does while it holds the first server.
	heldBy0110 := func(h *doubtSite) {
		table, _ := h.kernel.Table()
		h.act(event.ApplyOps{Ops: []ipvs.Op{{Kind: ipvs.AddDestination, Service: table[0].Service,
			Destination: ipvs.Destination{Addr: serverAddr(1), Port: 80, Forward: ipvs.Direct}}}})
		h.expires = true
	}
	restart := func(h *doubtSite) { h.startWorker(); h.run(brief) }
	const sorry, backup = "quorum 3\nsorry_server 10.2.0.4 80", "quorum 3\nreal_server 10.2.0.4 80 {\nbackup\n}"
	maintAll := func(h *doubtSite) {
		var list []event.ServerOrder
		for k := range 3 {
			list = append(list, event.ServerOrder{Server: serverAddr(k + 1).String(), Mode: "maint"})
		}
		h.step(event.ServerOrders{List: list})
		h.run(brief)
	}
	reload := func(h *doubtSite) {
		edited := *h.conf
		edited.VirtualServers = []*config.VirtualServer{new(*h.conf.VirtualServers[0])}
		h.step(event.Configure{Config: &edited})
		h.run(brief)
	}
	for _, c := range []struct {
		name, setting, head, lines string
		steps                      steps
		want                       string
	}{
		{"refuses", "", tcp, "", steps{fail(1, refuses, 3*minute)}, "stalled; served; served"},
		{"keeps refusing", "", tcp, "", steps{fail(1, refuses, long)}, "reset after 4; served; served"},
		{"silent", "", tcp, "", steps{fail(1, silence, 3*minute)}, "stalled; served; served"},
		{"dh", "", tcp, "lb_algo dh", steps{fail(1, silence, long)}, "reset after 4; served; served"},
		{"returns", "", tcp, "", steps{fail(1, silence, 3*minute), fail(1, accepts, long)}, "served; served; served"},
		{"refuses later", "", tcp, "", steps{fail(1, silence, minute), fail(1, refuses, brief)}, "stalled; served; served"},
		{"maint", "", tcp, "", steps{fail(1, silence, minute), maint}, "reset after 1; served; served"},
		{"maint beside a failure", "", tcp, "", steps{fail(2, refuses, minute), maint}, "stalled; stalled; served"},
		{"maint after a failure", "", tcp, "", steps{fail(2, refuses, minute), maint, fail(2, refuses, minute), fail(2, accepts, brief)},
			"reset after 1; served; served"},
		{"sorry", "", tcp, sorry, steps{fail(1, refuses, brief), fail(1, accepts, minute), reload}, "served; served; served; stalled"},
		{"sorry for good", "", tcp, sorry, steps{fail(1, refuses, brief), fail(1, accepts, long)}, "served; served; served; reset after 4"},
		{"idle sorry", "", tcp, sorry, steps{restart, maintAll}, "reset after 0; reset after 0; reset after 0"},
		{"backup", "", tcp, backup, steps{fail(1, refuses, brief), fail(1, accepts, minute)}, "served; served; served; stalled"},
		{"quorum", "", tcp, "quorum 3\nsorry_server 10.2.0.3 80", steps{fail(1, refuses, minute)}, "stalled; stalled; served"},
		{"UDP", "", tcp, "protocol UDP", steps{onlyInactive, fail(1, silence, brief)}, "reset after 0; served; served"},
		{"mark with UDP", "", mark, "", steps{onlyInactive, fail(1, silence, brief)}, "reset after 0; served; served"},
		{"mark with TCP", "", mark, "", steps{fail(1, silence, minute)}, "stalled; served; served"},
		{"half-closed", "", tcp, "", steps{onlyInactive, fail(1, silence, minute)}, "stalled; served; served"},
		{"on", "lvs_expire_nodest_conn on", tcp, "", steps{fail(1, silence, brief)}, "reset after 0; served; served"},
		{"off", "lvs_expire_nodest_conn off", tcp, "", steps{fail(1, refuses, long)}, "stalled; served; served"},
		{"restart", "", tcp, "", steps{fail(1, silence, minute), restart, fail(1, silence, long)}, "reset after 5; served; served"},
		{"upgrade", "", tcp, "", steps{fail(1, silence, brief), heldBy0110, restart}, "stalled; served; served"},
	} {
		h := newDoubtSite(t, c.setting, c.head, c.lines)
		for _, step := range c.steps {
			step(h)
		}
		if got := h.fates(); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

// Whatever the other servers do and whenever the worker restarts, the connections of a failed server
// outlast doubtLimit, and end when no other server has been removed for that long.
func TestFailedServerIsNeverResetEarly(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := newDoubtSite(t, "", "10.1.0.1 80", []string{"", "quorum 2\nsorry_server 10.2.0.3 80"}[seed%2])
		for range 30 {
			if k := r.IntN(4); k == 0 {
				h.startWorker()
			} else {
				h.replies[k] = reply(r.IntN(3))
			}
			h.run(time.Duration(1+r.IntN(1<<r.IntN(12))) * 100 * time.Millisecond)
			for k, at := range h.resetAt {
				if waited := at - h.removedAt[k]; at != 0 && waited < doubtLimit-time.Second {
					t.Fatalf("seed %d: server %d is reset after %v", seed, k, waited)
				}
			}
		}
		if h.run(doubtLimit + 10*time.Second); strings.Contains(h.fates(), "stalled") {
			t.Errorf("seed %d: %s", seed, h.fates())
		}
	}
}

// The status names the connections that wait, and those that stall with them, only while that is so.
func TestStatusOfWaitingConnections(t *testing.T) {
	for setting, want := range map[string][2]string{
		"":                           {"or for clusterctl rs maint", "while those of another server wait"},
		"lvs_expire_nodest_conn on":  {},
		"lvs_expire_nodest_conn off": {},
	} {
		h := newDoubtSite(t, setting, "10.1.0.1 80", "")
		h.replies[1] = silence
		h.replies[2] = refuses
		h.run(10 * time.Second)
		h.step(event.ServerOrders{List: []event.ServerOrder{{Server: "10.2.0.2:80", Mode: "maint"}}})
		for _, wait := range []time.Duration{10 * time.Second, doubtLimit} {
			h.run(wait)
			services, _ := h.s.Status(nil)
			for _, r := range services[0].Servers {
				k := int(netip.MustParseAddrPort(r.Server).Addr().As4()[3])
				_, said, _ := strings.Cut(r.Detail, "; its connections ")
				if k < 3 && (!strings.HasSuffix(said, want[k-1]) || want[k-1] == "" && said != "") {
					t.Errorf("with %q, after %v, %s has the detail %q", setting, h.now, r.Server, r.Detail)
				}
			}
			want = [2]string{}
		}
	}
}

// A reload that only removes a service changes no pool, but its plan is pending all the same.
func TestStallOutlastsPendingRemoval(t *testing.T) {
	h := newDoubtSite(t, "", "10.1.0.1 80", "")
	both := *h.conf
	other, _ := config.Parse("k", config.Files{"k": "virtual_server 10.1.0.2 80 {\nprotocol TCP\n" +
		"real_server 10.2.0.4 80 {\n}\n}\n"}, config.Options{})
	both.VirtualServers = slices.Concat(h.conf.VirtualServers, other.VirtualServers)
	h.step(event.Configure{Config: &both})
	h.replies[1] = silence
	h.run(10 * time.Second)

	h.s.table.ReadBy(h.now) // no plan is made during a read
	h.step(event.Configure{Config: other})
	if got, want := h.fates(), "stalled; served; served"; got != want {
		t.Errorf("before the plan: %s; want %s", got, want)
	}
	h.run(time.Second)
	if !h.expires || !h.expired[1] {
		t.Errorf("after the plan: expire_nodest_conn is %v, and expired is %v", h.expires, h.expired[1])
	}
}

// With expire_nodest_conn, ipvsadm -d would reset a server's connections. So it is on only while clusterd needs it.
func TestExpiryIsOnOnlyAfterRemoval(t *testing.T) {
	h := newDoubtSite(t, "", "192.0.2.1 80", "")
	for _, step := range []struct {
		reply   reply
		lasts   time.Duration
		expires bool
	}{
		{accepts, time.Minute, false}, {refuses, time.Minute, false}, {accepts, time.Minute, false},
		{refuses, doubtLimit + time.Minute, true}, {accepts, time.Minute, false},
		{refuses, doubtLimit + idleLife - time.Minute, true}, {refuses, 2 * time.Minute, false},
	} {
		h.replies[1] = step.reply
		if h.run(step.lasts); h.expires != step.expires {
			t.Fatalf("at %v, expire_nodest_conn is %v", h.now, h.expires)
		}
	}
}
