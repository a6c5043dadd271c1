package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

// Ownership generates a scenario that tests one promise of docs/failover.md. The other generators
// overlap faults, so they can expect little more than one owner in the end. This one applies a single
// fault to a healthy random cluster, and can therefore expect a certain owner within a certain time.
func Ownership(seed uint64) string {
	d := &drill{writer: writer{dice: wire.NewStream(seed, "ownership/scenario")}, seed: seed}
	fmt.Fprintf(&d.b, "# Random scenario (seed %d). Checks that the right director owns the VIP.\n", seed)
	d.drawCluster()
	run := drills[d.below(len(drills))]
	if wire.NewStream(seed, "ownership/checks").Below(16) == 0 { // its own stream keeps the other seeds
		run = (*drill).failedCheck
	}
	run(d)
	d.say("check live")
	return d.b.String()
}

// Each drill adjusts the cluster to its preconditions, starts it, applies a fault and states the result.
var drills = []func(*drill){
	(*drill).plannedMoves, (*drill).addressOwner, (*drill).crashLoop,
	(*drill).powerLoss, (*drill).deafMaster, (*drill).pausedMaster, (*drill).stalledMaster,
	(*drill).pauseWithoutSync, (*drill).crashDuringPush, (*drill).foreignPeer,
	(*drill).deafBackup, (*drill).closedFirewall, (*drill).advertsFiltered, (*drill).sendFailure,
	(*drill).leasesEnabled, (*drill).storeDown,
}

// drill is the cluster of an Ownership scenario.
type drill struct {
	writer
	seed uint64

	nodes      []string // by descending priority
	priorities []int    // likewise
	version    int
	advert     time.Duration
	standalone bool
	// shuffle lets a daemon that wakes up run its timers before it reads its sockets. The real worker
	// never does, and a stalled master depends on that to notice its successor.
	shuffle    bool
	services   bool     // a virtual server, which makes "dead_interval auto" choose fast takeover
	keepalived string   // a node that runs keepalived and is not a member
	cluster    []string // lines of the cluster block
	instance   []string // further lines of each instance
	weight     int      // of the vrrp_script chk, which the instances track; 0: there is none
	second     bool     // there is a VI_2, with the priorities reversed
	moved      bool     // the VIP 10.0.0.100 belongs to VI_2
}

func (d *drill) drawCluster() {
	d.nodes = []string{"d1", "d2", "d3", "d4", "d5"}[:3+d.below(3)]
	priority := 200 + d.below(50)
	for i := range d.nodes {
		k := i + d.below(len(d.nodes)-i)
		d.nodes[i], d.nodes[k] = d.nodes[k], d.nodes[i]
		d.priorities = append(d.priorities, priority)
		priority -= 25 + d.below(20) // far enough apart that two timers never expire together
	}
	d.version, d.advert = 2+d.below(2), time.Second
	if d.version == 3 && d.below(2) == 0 {
		d.advert = 500 * time.Millisecond
	}
	d.services, d.shuffle = d.below(3) == 0, d.below(2) == 0
}

func (d *drill) conf() string {
	var c strings.Builder
	if len(d.cluster) > 0 {
		fmt.Fprintf(&c, "cluster {\n    %s\n}\n", strings.Join(d.cluster, "\n    "))
	}
	if d.weight != 0 {
		fmt.Fprintf(&c, "vrrp_script chk {\n    script /bin/true\n    weight %d\n}\n", d.weight)
	}
	instance := func(id int, priorities []int, vips string) {
		fmt.Fprintf(&c, "vrrp_instance VI_%d {\n    interface eth0\n    virtual_router_id %d\n    version %d\n"+
			"    advert_int %g\n", id, 50+id, d.version, d.advert.Seconds())
		for i, n := range d.nodes {
			fmt.Fprintf(&c, "    @%s priority %d\n", n, priorities[i])
		}
		for _, line := range d.instance {
			fmt.Fprintf(&c, "    %s\n", line)
		}
		fmt.Fprintf(&c, "    virtual_ipaddress {\n        %s\n    }\n}\n", strings.ReplaceAll(vips, " ", "\n        "))
	}
	reversed := slices.Clone(d.priorities)
	slices.Reverse(reversed)
	switch {
	case d.moved:
		instance(1, d.priorities, "10.0.0.101")
		instance(2, reversed, "10.0.0.102 10.0.0.100")
	case d.second:
		instance(1, d.priorities, "10.0.0.101 10.0.0.100")
		instance(2, reversed, "10.0.0.102")
	default:
		instance(1, d.priorities, "10.0.0.100")
	}
	if d.services {
		c.WriteString("virtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_algo rr\n    lb_kind DR\n" +
			"    real_server 10.0.0.221 80 {\n    }\n    real_server 10.0.0.222 80 {\n    }\n}")
	}
	return strings.TrimSpace(c.String())
}

// start brings the cluster up. The client c1 pings the VIP, and c2 is left for the drill.
func (d *drill) start() {
	options := ""
	if d.shuffle {
		options = " shuffle"
	}
	if d.keepalived != "" {
		options += " keepalived=(" + d.keepalived + ")"
	}
	all := slices.Sorted(slices.Values(d.nodes))
	d.say("world nodes=(%s) clients=(c1,c2) real=(rs1,rs2) seed=%d%s", strings.Join(all, ","), d.seed, options)
	if d.standalone {
		d.say("conf %s\n%s", strings.Join(all, " "), d.conf())
	} else {
		d.say("push\n%s", d.conf())
	}
	if d.keepalived != "" {
		d.say("conf %s\n%s", d.keepalived, d.conf())
	}
	d.run(12 * time.Second)
	d.say("load c1 10.0.0.100 every=50ms")
	d.run(d.between(3*time.Second, 5*time.Second))
	d.say("expect vip=10.0.0.100 owner=%s", d.master())
}

func (d *drill) master() string    { return d.nodes[0] }
func (d *drill) successor() string { return d.nodes[1] }
func (d *drill) anyBackup() string { return d.nodes[1+d.below(len(d.nodes)-1)] }

func (d *drill) between(low, high time.Duration) time.Duration {
	return low + time.Duration(d.below(int((high-low)/time.Millisecond)))*time.Millisecond
}

// fastTakeover turns fast takeover on, explicitly or through "dead_interval auto".
func (d *drill) fastTakeover() {
	if !d.services {
		d.cluster = append(d.cluster, "dead_interval 0.3")
	}
}

// undisturbed expects that no director became master and that the client noticed nothing.
func (d *drill) undisturbed() {
	d.say("expect event=vrrp.master count=0")
	d.say("expect client=c1 outage<=0s")
}
