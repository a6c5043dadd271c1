package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// plannedMoves: a drain takes a skew time, a failover is immediate, and both last until they are undone.
func (d *drill) plannedMoves() {
	d.start()
	for range 1 + d.below(3) {
		order, undo, to, within := "drain "+d.master(), "undrain "+d.master(), d.successor(), time.Second
		if d.below(2) == 0 {
			to = d.anyBackup()
			order, undo, within = "failover VI_1 "+to, "failover VI_1 undo", 100*time.Millisecond
		}
		d.say("%s", order)
		d.run(d.between(8*time.Second, 12*time.Second))
		d.say("expect owner=%s within=%v", to, within)
		d.say("expect client=c1 outage<=100ms")
		d.say("%s", undo)
		d.run(d.between(8*time.Second, 10*time.Second))
		d.say("expect owner=%s", d.master())
	}
}

// failedCheck: a failover does not keep the VIP from a healthy master while a check fails on its target,
// however small the weight. It still works if the check fails everywhere.
func (d *drill) failedCheck() {
	everywhere := d.below(2) == 0
	d.weight = []int{-1, 1}[d.below(2)]
	if everywhere {
		d.weight *= 2 + d.below(3)
	}
	d.instance = append(d.instance, "track_script {", "    chk", "}")
	d.start()
	if everywhere {
		for _, n := range d.nodes {
			d.say("script %s chk exit=1", n)
		}
		d.run(10 * time.Second)
	}
	to := d.anyBackup()
	d.say("failover VI_1 %s", to)
	d.run(d.between(8*time.Second, 12*time.Second))
	d.say("expect owner=%s within=100ms", to)
	if everywhere {
		d.say("script %s chk exit=0", d.master())
	} else {
		d.say("script %s chk exit=1", to)
	}
	d.run(10 * time.Second)
	d.say("expect client=c1 outage<=100ms served=%s", d.master())
}

// addressOwner: the VIP of an address owner is its own address, so it keeps the VIP even if it was
// drained before it got priority 255.
func (d *drill) addressOwner() {
	d.start()
	d.say("drain %s", d.master())
	d.run(d.between(2*time.Second, 6*time.Second))
	d.priorities[0] = 255
	d.say("push\n%s", d.conf())
	d.run(15 * time.Second)
	d.say("expect owner=%s", d.master())
}

// crashLoop: a director whose worker keeps crashing does not win the VIP only to lose it again.
func (d *drill) crashLoop() {
	d.start()
	d.say("kill %s", d.master())
	d.run(5 * time.Second)
	d.say("expect owner=%s", d.successor())
	for range 1 + d.below(3) {
		d.say("respawn %s", d.master())
		d.run(d.between(2*time.Second, 20*time.Second))
		d.undisturbed()
		d.say("kill %s", d.master())
		d.run(d.between(time.Second, 6*time.Second))
		d.undisturbed()
	}
	d.say("respawn %s", d.master())
	d.run(70 * time.Second)
	d.say("expect owner=%s", d.master())
}

// powerLoss: fast takeover replaces a dead host long before its adverts are missed.
func (d *drill) powerLoss() {
	d.fastTakeover()
	d.start()
	d.say([]string{"crash %s", "nic %s down"}[d.below(2)], d.master())
	d.run(5 * time.Second)
	d.say("expect owner=%s", d.successor())
	d.say("expect client=c1 outage<=600ms")
}

// deafMaster: a master that sends adverts but receives nothing is replaced within 10 s.
func (d *drill) deafMaster() {
	d.fastTakeover()
	d.start()
	d.say("nic %s deaf", d.master())
	d.run(d.between(15*time.Second, 25*time.Second))
	d.say("expect client=c1 outage<=10s")
	d.say("recover")
	d.run(20 * time.Second)
	d.say("expect owner=%s", d.master())
}

// syncOutage is longer than an owner suppresses resets after a split brain, and than a client then waits to retransmit.
const syncOutage = 8 * time.Second

// pausedMaster: connections that a successor accepts while the master's host or port pauses survive the
// master's return, provided that the pause is too short for plain VRRP to replace the master. They do
// so even if the master cannot receive them.
func (d *drill) pausedMaster() {
	d.services, d.shuffle = true, false
	d.start()
	d.say([]string{"port-pause %[1]s %[2]v", "host-pause for=%[2]v %[1]s"}[d.below(2)], d.master(),
		d.between(1200*time.Millisecond, 3*d.advert))
	d.say("cut *>%s proto=raft", d.master())
	d.run(700 * time.Millisecond)
	d.say("load c2 10.0.0.100:80 keep every=100ms")
	d.run(3*d.advert + syncOutage)
	d.say("expect connections lost=0")
	d.say("heal")
	d.connectionsSurvive()
}

// stalledMaster: likewise when only the daemon hangs until it is replaced, and its cluster connections
// need a while to recover.
func (d *drill) stalledMaster() {
	d.services, d.shuffle = true, false
	d.start()
	d.say("pause %s", d.master())
	d.say("cut *>%s proto=raft", d.master())
	d.run(5 * time.Second)
	d.say("load c2 10.0.0.100:80 keep every=100ms")
	d.run(d.between(2*time.Second, 5*time.Second))
	d.say("resume %s", d.master())
	d.run(syncOutage + d.between(200*time.Millisecond, 800*time.Millisecond))
	d.say("expect connections lost=0")
	d.say("heal")
	d.connectionsSurvive()
}

// connectionsSurvive expects the master to get the VIP back with all connections intact.
func (d *drill) connectionsSurvive() {
	d.run(15 * time.Second)
	d.say("expect connections lost=0")
	d.say("expect owner=%s", d.master())
}

// pauseWithoutSync: backups that lack the master's connections sit out a short pause.
func (d *drill) pauseWithoutSync() {
	d.services = true
	d.start()
	d.say("cut *>* proto=raft")
	d.run(d.between(10*time.Second, 15*time.Second))
	d.say("load c2 10.0.0.100:80 keep every=100ms")
	d.run(2 * time.Second)
	d.say("port-pause %s %v", d.master(), d.between(400*time.Millisecond, 900*time.Millisecond))
	d.run(5 * time.Second)
	d.say("expect connections lost=0")
	d.say("heal")
	d.run(15 * time.Second)
}

// crashDuringPush: a push moves the VIP to another instance, and the old master loses power before its
// successor has activated the push. The successor must not take the VIP from its new owner.
func (d *drill) crashDuringPush() {
	d.services, d.second = false, true
	d.fastTakeover()
	d.start()
	d.moved = true
	last := d.nodes[len(d.nodes)-1]
	d.say("stage %s\n%s", strings.Join(d.nodes, " "), d.conf())
	d.say("conf %s %s\n%s", d.master(), strings.Join(d.nodes[2:], " "), d.conf())
	d.run(d.between(50*time.Millisecond, 500*time.Millisecond))
	d.say("crash %s", d.master())
	d.run(d.between(500*time.Millisecond, 900*time.Millisecond))
	d.say("expect vip=10.0.0.100 owner=%s", last)
	d.say("conf %s\n%s", d.successor(), d.conf())
	d.run(10 * time.Second)
	d.say("expect client=c1 outage<=100ms served=%s", last)
}

// foreignPeer: if the successor is a keepalived among the unicast peers, no director overtakes it.
func (d *drill) foreignPeer() {
	d.fastTakeover()
	d.keepalived = d.successor()
	d.instance = append(d.instance, "unicast_peer {")
	for _, n := range slices.Sorted(slices.Values(d.nodes)) {
		d.instance = append(d.instance, fmt.Sprintf("    @^%s 10.0.0.%s", n, strings.TrimPrefix(n, "d")))
	}
	d.instance = append(d.instance, "}")
	d.start()
	d.say("crash %s", d.master())
	d.run(10 * time.Second)
	d.say("expect owner=%s", d.successor())
	d.say("expect event=vrrp.master count=1")
}

// deafBackup: the last backup receives no adverts and stays a backup, also after a planned move or a stop.
func (d *drill) deafBackup() {
	d.start()
	deaf := d.nodes[len(d.nodes)-1]
	d.say("cut *>%s proto=vrrp", deaf)
	d.run(d.between(8*time.Second, 15*time.Second))
	d.undisturbed()
	d.say("%s", []string{"drain " + d.master(), "failover VI_1 " + d.successor(), "stop " + d.master()}[d.below(3)])
	d.run(20 * time.Second)
	d.say("expect owner=%s", d.successor())
	d.say("expect event=vrrp.master node=%s count=0", deaf)
}

// closedFirewall: a backup whose firewall drops all IP packets still sees the adverts on its interface.
func (d *drill) closedFirewall() {
	d.start()
	d.say("filter %s closed", d.anyBackup())
	d.run(d.between(10*time.Second, 30*time.Second))
	d.undisturbed()
	d.say("recover")
	d.run(15 * time.Second)
}

// advertsFiltered: no adverts arrive anywhere, and the master loses power. If several backups take
// over, all but one yield. One time in three, the two masters come from a partition instead.
func (d *drill) advertsFiltered() {
	if d.seed%3 == 0 {
		d.splitThenFilter()
		return
	}
	d.start()
	d.say("cut *>* proto=vrrp")
	d.run(d.between(5*time.Second, 10*time.Second))
	d.undisturbed()
	d.say("crash %s", d.master())
	d.run(10 * time.Second)
	d.say("expect owners=1")
}

// splitThenFilter: a backup takes over in a partition, which heals for everything but adverts. The
// split-brain check makes it yield.
func (d *drill) splitThenFilter() {
	d.start()
	alone := d.anyBackup()
	d.say("split {%s}/{*}", alone)
	d.run(d.between(5*time.Second, 10*time.Second))
	d.say("heal")
	d.say("cut *>%[1]s %[1]s>* proto=vrrp", alone)
	d.run(45 * time.Second)
	d.say("expect owner=%s", d.master())
}

// sendFailure: a master whose own firewall rejects its adverts yields, even without a cluster.
func (d *drill) sendFailure() {
	d.standalone = true
	d.start()
	d.say("filter %s on", d.master())
	d.run(d.between(12*time.Second, 20*time.Second))
	d.say("expect owner=%s", d.successor())
	d.say("filter %s off", d.master())
	d.run(15 * time.Second)
	d.say("expect owner=%s", d.master())
}

// leasesEnabled: a push that turns on "takeover quorum" does not interrupt the master.
func (d *drill) leasesEnabled() {
	d.start()
	d.cluster = append(d.cluster, "takeover quorum")
	d.say("push\n%s", d.conf())
	d.run(15 * time.Second)
	d.undisturbed()
}

// storeDown: when the store grants no leases, without_quorum decides whether the VIP has an owner.
func (d *drill) storeDown() {
	mode := []string{"vrrp", "hold", "release"}[d.below(3)]
	d.cluster = append(d.cluster, "takeover quorum", "without_quorum "+mode)
	// The store's first leader is d1. It loses power, and slow disks keep the others from replacing it.
	if d.master() == "d1" {
		d.nodes[0], d.nodes[1] = d.nodes[1], d.nodes[0]
	}
	d.start()
	for _, n := range d.nodes {
		d.say("disk %s slow=30s", n)
	}
	d.say("crash d1")
	d.run(d.between(10*time.Second, 20*time.Second))
	switch mode {
	case "vrrp", "hold":
		d.say("expect owner=%s", d.master())
		d.say("expect event=vrrp.master count=0")
	case "release":
		d.say("expect owners=0")
	}
	d.say("recover")
	d.run(time.Minute)
	d.say("expect owner=%s", d.master())
}
