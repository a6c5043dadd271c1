package sim

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/node"
)

const roadConf = `conf d1 d2
vrrp_script chk {
 script /bin/true
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 @d1 priority 150
 @d2 priority 100
 virtual_ipaddress {
  10.0.0.100
 }
 track_script {
  chk
 }
 notify /bin/true
}`

// roadWalk moves a pair between keepalived and clusterd.
type roadWalk struct {
	*schedule
	names []string
}

func (r roadWalk) daemon(name string) *daemon { return r.s.World().Host(name).d }
func (r roadWalk) host(name string) *sharedHost {
	return r.daemon(name).proc.m.(*sharedHost)
}

// act changes a host's daemons, and has the world perform their actions.
func (r roadWalk) act(name string, f func(*sharedHost)) {
	r.daemon(name).feed(node.Tick{})
	f(r.host(name))
	r.daemon(name).feed(node.Tick{})
}

func (r roadWalk) holders() []string {
	return slices.DeleteFunc(slices.Clone(r.names), func(name string) bool {
		return !r.daemon(name).k.Local(netip.MustParseAddr("10.0.0.100"))
	})
}

// notified returns the states that a host's notify script was told.
func (r roadWalk) notified(name string) (states []string) {
	for _, e := range r.s.World().Journal() {
		if e.Kind == EventNotify && e.Host == name {
			states = append(states, e.Entry.To)
		}
	}
	return states
}

// run lets time pass, during which only owner may hold the VIP, unless that is "".
func (r roadWalk) run(tenths int, owner string) {
	for range tenths {
		if r.do("run 100ms"); owner != "" && !slices.Equal(r.holders(), []string{owner}) {
			r.t.Fatalf("the VIP is on %v, want %s\n%s", r.holders(), owner, &r.script)
		}
	}
}

// step makes the next step of the road on a host, in either direction. It moves no VIP. Only a keepalived that starts
// may notify.
func (r roadWalk) step(name string) {
	h, before := r.host(name), len(r.notified(name))
	switch {
	case h.ours == nil:
		r.act(name, (*sharedHost).startClusterd)
	case h.theirs == nil:
		r.act(name, (*sharedHost).startKeepalived)
		r.run(50, "d1")
		before = len(r.notified(name))
	case r.dice.IntN(2) == 0:
		r.act(name, (*sharedHost).killKeepalived)
	default:
		r.act(name, (*sharedHost).stopClusterd)
	}
	r.run(15+r.dice.IntN(40), "d1")
	if now := r.notified(name); len(now) != before {
		r.t.Fatalf("%s was notified of %v\n%s", name, now[before:], &r.script)
	}
}

// fail makes d1 give up the VIP for a while: by its check, or by stopping the keepalived that a member follows.
func (r roadWalk) fail() {
	h := r.host("d1")
	stops := h.theirs == nil && r.dice.IntN(2) == 0
	if stops {
		r.daemon("d1").feed(node.Suspended{Why: "keepalived is stopped on this host"})
	} else {
		r.do("script d1 chk exit=1")
	}
	runs := h.scripts
	r.run(60, "")
	r.run(10, "d2")
	r.lastNotified("d1", map[bool]string{true: "STOP", false: "FAULT"}[stops])
	r.lastNotified("d2", "MASTER")
	if stops && h.scripts != runs {
		r.t.Fatalf("a script ran while keepalived was stopped\n%s", &r.script)
	}
	r.daemon("d1").feed(node.Suspended{})
	r.do("script d1 chk exit=0")
	r.run(70, "")
	r.lastNotified("d1", "MASTER")
	r.lastNotified("d2", "BACKUP")
}

func (r roadWalk) lastNotified(name, want string) {
	if got := r.notified(name); got[len(got)-1] != want || len(got) > 1 && got[len(got)-2] == want {
		r.t.Fatalf("%s was notified of %v, want %s last and once\n%s", name, got, want, &r.script)
	}
}

// TestRoad interleaves the steps between keepalived and clusterd with failures.
func TestRoad(t *testing.T) {
	t.Parallel()
	n := uint64(testenv.SoakSize(40, 2000))
	for seed := range n {
		seed++
		if testenv.Soak() {
			seed += testenv.SoakSeeds(n)
		}
		r := roadWalk{newSchedule(t, seed), []string{"d1", "d2"}}
		r.s.NewMachine = func() Machine { return &sharedHost{} }
		r.do("world nodes=(d1,d2) seed=%d", seed)
		r.do(roadConf)
		r.run(60, "")
		for range 12 {
			if r.dice.IntN(4) == 0 {
				r.fail()
			} else {
				r.step(r.names[r.dice.IntN(2)])
			}
		}
	}
}
