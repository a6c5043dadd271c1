package swarm

import (
	"fmt"
	"time"

	"quorate/sim/wire"
)

// healing generates a scenario in which all adverts pass, and either the clients fail or only their stand-ins do.
func healing(seed uint64) string {
	w := &writer{dice: wire.NewStream(seed, "healing/scenario")}
	fmt.Fprintf(&w.b, "# Random scenario (seed %d). Checks that an owner is judged by its clients.\n", seed)
	trio := w.below(2) == 0
	nodes, probes := "d1,d2", "d2>d1"
	if trio {
		nodes, probes = "d1,d2,d3", "d2>d1 d3>d1"
	}
	w.say("world nodes=(%s) client=c1 real=(rs1,rs2) seed=%d", nodes, seed)
	server := "    real_server 10.0.0.%d 80 {\n        TCP_CHECK {\n        }\n    }\n"
	w.say("push\nvrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n    @d1 priority 150\n"+
		"    @d2 priority 100\n    @d3 priority 50\n    virtual_ipaddress {\n        10.0.0.100\n    }\n}\n"+
		"virtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_algo rr\n    lb_kind DR\n    delay_loop %d\n"+
		server+server+"}\ncluster {\n    heal on\n    dead_interval 0\n}", []int{2, 6}[w.below(2)], 221, 222)
	w.run(10 * time.Second)
	w.say("load c1 10.0.0.100:80%s", []string{"", " keep"}[w.below(2)])
	w.run(time.Duration(35+w.below(30)) * time.Second)
	switch w.below(4) {
	case 0: // only the owner cannot reach the servers
		w.say("cut d1>rs1 d1>rs2 proto=tcp")
		w.run(70 * time.Second)
		w.say("expect client=c1 outage<=65s")
	case 1: // only the probes fail
		w.say("cut %s proto=tcp", probes)
		w.run(100 * time.Second)
		w.say("expect vip=10.0.0.100 owner=d1")
	case 2: // no director can help, and it is over soon
		w.say("cut rs1>c1 rs2>c1")
		w.run(time.Duration(1+w.below(6)) * time.Second)
		w.say("heal")
		w.run(30 * time.Second)
		w.say("expect vip=10.0.0.100 owner=d1")
	case 3: // no director can help, although the probes pass
		w.say("cut rs1>c1 rs2>c1")
		w.run(110 * time.Second)
		w.say("expect vip=10.0.0.100 owner=d1")
		w.say("heal")
		w.run(20 * time.Second)
	}
	w.say("expect never-worse")
	w.say("check live")
	return w.b.String()
}
