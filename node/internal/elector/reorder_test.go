package elector

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"quorate/config"
	"quorate/node/internal/event"
)

// hostRig runs an Elector on a host where every interface is up.
type hostRig struct {
	e       *Elector
	now     time.Duration
	vmacs   []event.VMAC
	actions []event.Action
}

func (r *hostRig) step(ev event.Event) {
	r.e.Step(r.now, ev)
	for _, a := range r.e.Ready() {
		r.actions = append(r.actions, a)
		switch a := a.(type) {
		case event.VMACs:
			r.vmacs = a.List
		case event.Watch:
			l := event.Link{Name: a.Interface, Exists: true, Up: true}
			if strings.HasPrefix(l.Name, "eth") {
				l.Addrs = []netip.Prefix{netip.MustParsePrefix("10.9." + l.Name[3:] + ".1/24")}
			}
			for _, h := range r.e.Held() {
				if t := h.Thing(); t.Dev == l.Name && h.Address.Prefix.IsValid() {
					l.Addrs = append(l.Addrs, h.Address.Prefix)
				}
			}
			r.step(l)
		}
	}
}

func (r *hostRig) configure(t *rapid.T, blocks []string, generation int64) {
	c, found := config.Parse("f", config.Files{"f": strings.Join(blocks, "")}, config.Options{})
	if found.HasErrors() {
		t.Fatal(found)
	}
	r.actions = nil
	r.step(event.Configure{Config: c, Generation: generation})
	for end := r.now + 4*time.Second; r.now < end; r.now += 100 * time.Millisecond {
		r.step(event.Tick{})
	}
}

// held returns what some instances have added to the host.
func (r *hostRig) held(names []string) (list []string) {
	for _, h := range r.e.Held() {
		if slices.Contains(names, h.Instance) {
			list = append(list, h.Instance+" "+h.Thing().String())
		}
	}
	slices.Sort(list)
	return list
}

// randomInstance gives each rule a preference, because without one the order of the file is its meaning.
func randomInstance(t *rapid.T, k int) string {
	option := func(lines ...string) string { return rapid.SampledFrom(append(lines, "")).Draw(t, "option") }
	return fmt.Sprintf("vrrp_instance I%[1]d {\ninterface eth%[2]d\nvirtual_router_id %[3]d\nnotify /bin/true\n%[4]s\n"+
		"virtual_ipaddress {\n10.1.%[1]d.1\n%[5]s\n}\n%[6]s\n}\n", k, k/2, 51+k%2, option("use_vmac", "use_vmac"),
		option(fmt.Sprintf("10.2.%d.1 dev eth%d use_vmac", k, 10+k)),
		option(fmt.Sprintf("virtual_rules {\nfrom 10.3.%d.0/24 table 9 preference 100\n}", k),
			fmt.Sprintf("virtual_routes {\n10.4.%d.0/24 dev eth0\n}", k)))
}

// Inserting, deleting and reordering blocks leaves the other instances alone, also if the worker restarts afterwards.
func TestOrderOfBlocksDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var blocks []string
		for k := range 8 {
			blocks = append(blocks, randomInstance(t, k))
		}
		draw := func() []string {
			return rapid.Permutation(blocks).Draw(t, "order")[:rapid.IntRange(3, len(blocks)).Draw(t, "blocks")]
		}
		before, after := draw(), draw()
		var unchanged []string
		for _, b := range before {
			if slices.Contains(after, b) {
				unchanged = append(unchanged, strings.Fields(b)[1])
			}
		}
		generation := int64(rapid.IntRange(0, 1).Draw(t, "clustered"))
		r := &hostRig{e: NewElector(), now: time.Second}
		r.configure(t, before, generation)
		held := r.held(unchanged)
		if len(held) < len(unchanged) {
			t.Fatalf("%v hold only %v", unchanged, held)
		}
		check := func(when string) {
			if now := r.held(unchanged); !reflect.DeepEqual(now, held) {
				t.Fatalf("%s, the unchanged instances hold\n%q\ninstead of\n%q", when, now, held)
			}
			for _, a := range r.actions {
				if n, ok := a.(event.Notify); ok && slices.Contains(unchanged, n.Name) {
					t.Fatalf("%s: %+v", when, n)
				}
			}
		}
		r.configure(t, after, 2*generation)
		check("after the change")
		left := event.Recovered{Alive: r.now, Held: r.e.Held(), VMACs: r.vmacs}
		r.e = NewElector()
		r.step(left)
		r.configure(t, after, 2*generation)
		check("after the restart")
	})
}
