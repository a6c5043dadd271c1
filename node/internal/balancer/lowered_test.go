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

// weightSite is a director with its kernel and one service, in steps of 100 ms. Server k is 10.2.0.k.
type weightSite struct {
	testing.TB
	head, lines string
	weights     map[int]int // the servers of the file
	results     map[int]checker.Result

	now     time.Duration
	s       *Services
	kernel  ipvstest.Memory
	pending []event.Event
	saved   event.RememberServices
	lowered event.LoweredWeights
	orders  event.ServerOrders
	log     []event.EventKind
	watch   func(*weightSite) // called after each change of the kernel
}

func newWeightSite(t testing.TB, head, lines string) *weightSite {
	h := &weightSite{TB: t, head: head, lines: lines, weights: map[int]int{1: 10, 2: 10, 3: 10},
		results: map[int]checker.Result{}}
	h.startWorker()
	h.run(5 * time.Second)
	return h
}

func (h *weightSite) configure(reload bool) {
	text := fmt.Sprintf("virtual_server_group g {\n10.1.0.1 80\n10.1.0.2 81\n}\n"+
		"virtual_server %s {\nprotocol TCP\ndelay_loop 2\n%s\n", h.head, h.lines)
	for k := range 10 {
		if weight, in := h.weights[k]; in {
			text += fmt.Sprintf("real_server 10.2.0.%d 80 {\nweight %d\nTCP_CHECK {\nretry 0\n}\n}\n", k, weight)
		}
	}
	c, diags := config.Parse("k", config.Files{"k": text + "}\n"}, config.Options{})
	if diags.HasErrors() {
		h.Fatal(diags)
	}
	h.step(event.Configure{Config: c, Reload: reload})
}

func (h *weightSite) startWorker() {
	h.s, h.pending = NewServices(), nil
	h.step(event.RecoveredServices{Keys: h.saved.Keys, Down: h.saved.Down})
	h.step(h.lowered)
	h.step(h.orders)
	h.configure(false)
}

func (h *weightSite) run(d time.Duration) {
	for end := h.now + d; h.now < end; {
		h.now += 100 * time.Millisecond
		events := h.pending
		h.pending = nil
		for _, ev := range events {
			if _, isRead := ev.(event.TableRead); isRead {
				ev = event.TableRead{Table: h.table()}
			}
			h.step(ev)
		}
		if at, ok := h.s.Deadline(); ok && at <= h.now {
			h.step(event.Tick{})
		}
	}
}

func (h *weightSite) step(ev event.Event) {
	h.s.Step(h.now, ev)
	for _, a := range h.s.Ready() {
		switch a := a.(type) {
		case event.ReadTable:
			h.pending = append(h.pending, event.TableRead{})
		case event.ApplyOps:
			h.apply(a.Ops...)
		case event.RememberServices:
			h.saved = a
		case event.LoweredWeights:
			h.lowered = a
		case event.Report:
			h.log = append(h.log, a.Entry.Event)
		case event.RunProbe:
			result, set := h.results[int(a.Check.For(a.Server).Target().Addr().As4()[3])]
			result.OK = result.OK || !set
			h.pending = append(h.pending, event.ProbeResult{ID: a.ID, Result: result})
		}
	}
}

func (h *weightSite) apply(ops ...ipvs.Op) {
	for _, op := range ops {
		if err := h.kernel.Apply([]ipvs.Op{op}); err != nil {
			h.Fatal(err)
		}
		if h.watch != nil {
			h.watch(h)
		}
	}
}

func (h *weightSite) table() ipvs.Table {
	table, _ := h.kernel.Table()
	table.Sort()
	return table
}

// destination returns server k of the first IPVS service. Its weight is -1 if it is missing.
func (h *weightSite) destination(k int) (ipvs.Service, ipvs.Destination) {
	e := h.table()[0]
	for _, d := range e.Destinations {
		if d.Addr == netip.AddrFrom4([4]byte{10, 2, 0, byte(k)}) {
			return e.Service, d
		}
	}
	return e.Service, ipvs.Destination{Weight: -1}
}

func (h *weightSite) weight(k int) int {
	_, d := h.destination(k)
	return d.Weight
}

func (h *weightSite) ipvsadm(kind ipvs.OpKind, k, weight int) {
	s, d := h.destination(k)
	d.Weight = weight
	h.apply(ipvs.Op{Kind: kind, Service: s, Destination: d})
}

// shown returns the lowered weights of the status and of the conditions.
func (h *weightSite) shown() (list []string) {
	rows, _ := h.s.Status(nil)
	for _, r := range rows[0].Servers {
		if r.Lowered != nil {
			list = append(list, fmt.Sprint(r.Server[:len("10.2.0.k")], " ", *r.Lowered))
		}
	}
	for _, c := range h.s.Conditions(h.now) {
		if c.Kind == event.EventIPVSLowered && c.Remark {
			list = append(list, "note")
		}
	}
	return list
}

func (h *weightSite) fail(k int) {
	h.results[k] = checker.Result{}
	h.run(4 * time.Second)
	delete(h.results, k)
	h.run(3 * time.Second)
}

// weightServices calls f for each kind of service.
func weightServices(t *testing.T, f func(t *testing.T, head, lines string, r *rand.Rand)) {
	seed := uint64(0)
	for _, head := range []string{"10.1.0.1 80", "fwmark 7", "group g"} {
		for _, lines := range []string{"lb_kind NAT", "lb_kind DR\nlb_algo mh", "lb_kind DR\ninhibit_on_failure",
			"lb_kind NAT\nslow_start 20", "lb_kind DR\nalpha\nlb_algo sh"} {
			seed++
			r := rand.New(rand.NewPCG(seed, 0))
			t.Run(head+" "+strings.ReplaceAll(lines, "\n", " "), func(t *testing.T) { f(t, head, lines, r) })
		}
	}
}

func TestLoweredWeightStaysUntilItIsReclaimed(t *testing.T) {
	// None of these may raise the lowered weight of server 1.
	harmless := []func(*weightSite){
		func(h *weightSite) { h.run(time.Minute) },
		func(h *weightSite) { h.fail(2) },
		func(h *weightSite) { h.weights[4] = 10; h.configure(false) },
		func(h *weightSite) { h.weights[3]++; h.configure(false) },
		func(h *weightSite) { h.run(31 * time.Second); h.startWorker() },
		func(h *weightSite) { h.ipvsadm(ipvs.DeleteDestination, 3, 0); h.run(31 * time.Second) },
		func(h *weightSite) {
			h.results[1] = checker.Result{OK: true, Weight: checker.Weight{Sets: true, N: 20}}
			h.run(3 * time.Second)
			delete(h.results, 1)
		},
	}
	ends := []func(*weightSite){
		func(h *weightSite) { h.configure(true) },
		func(h *weightSite) { h.weights[1]++; h.configure(false) },
		func(h *weightSite) { h.ipvsadm(ipvs.EditDestination, 1, h.weights[1]) },
		func(h *weightSite) { h.fail(1) }, // and slow start follows
		func(h *weightSite) {
			h.orders.List = []event.ServerOrder{{Server: "10.2.0.1", Mode: "ready", Time: time.Unix(0, int64(h.now))}}
			h.step(h.orders)
		},
	}
	weightServices(t, func(t *testing.T, head, lines string, r *rand.Rand) {
		h := newWeightSite(t, head, lines)
		for round := range 6 * len(ends) {
			low, steps := r.IntN(2)*3, r.Perm(len(harmless))[:r.IntN(4)]
			h.ipvsadm(ipvs.EditDestination, 1, low)
			h.watch = func(h *weightSite) {
				if h.weight(1) != low {
					t.Fatalf("round %d, steps %v: weight %d became %d", round, steps, low, h.weight(1))
				}
			}
			for _, k := range steps {
				harmless[k](h)
				h.run(3 * time.Second)
			}
			if len(steps) > 0 { // otherwise the edit ends before it was noticed
				h.run(31 * time.Second)
				if want := []string{fmt.Sprint("10.2.0.1 ", low), "note"}; !slices.Equal(h.shown(), want) {
					t.Fatalf("round %d, steps %v: status shows %q, want %q", round, steps, h.shown(), want)
				}
			}
			h.watch = nil
			ends[round%len(ends)](h)
			h.run(25 * time.Second)
			for k, want := range h.weights {
				if h.weight(k) != want || len(h.shown()) > 0 {
					t.Fatalf("round %d, steps %v: status shows %q of\n%v", round, steps, h.shown(), h.table())
				}
			}
		}
	})
}

func TestSlowStartKeepsUnnoticedEdit(t *testing.T) {
	h := newWeightSite(t, "10.1.0.1 80", "slow_start 20")
	h.fail(1)
	h.ipvsadm(ipvs.EditDestination, 1, 0)
	if h.run(time.Minute); h.weight(1) != 0 || slices.Contains(h.log, event.EventIPVSDrift) {
		t.Errorf("weight %d after %v", h.weight(1), h.log)
	}
}

func TestLoweringEveryWeightIsMoreThanANote(t *testing.T) {
	h := newWeightSite(t, "10.1.0.1 80", "")
	for k := range h.weights {
		h.ipvsadm(ipvs.EditDestination, k, 0)
	}
	h.run(31 * time.Second)
	if list := h.s.Conditions(h.now); len(list) != 3 || list[0].Remark || list[0].Critical {
		t.Errorf("conditions: %+v", list)
	}
}
