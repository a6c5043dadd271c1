package swarm

import (
	"fmt"
	"strings"
	"time"

	"quorate/sim/wire"
)

// links generates a scenario in which the owner loses its way to the real servers for longer than its checks take.
// When it returns, clients must keep their connections.
func links(seed uint64) string {
	w := &writer{dice: wire.NewStream(seed, "links/scenario")}
	fmt.Fprintf(&w.b, "# Random scenario (seed %d). Checks that a returning director serves the clients that it takes.\n", seed)
	delay := time.Duration([]int{5, 20, 60}[w.below(3)]) * time.Second
	var conf strings.Builder
	if w.below(3) == 0 {
		conf.WriteString("global_defs {\n    shared_checks 3\n}\n")
	}
	conf.WriteString("vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n    @d1 priority 150\n" +
		"    @^d1 priority 100\n    track_interface {\n        eth1\n    }\n    virtual_ipaddress {\n        10.0.0.100\n    }\n}\n")
	fmt.Fprintf(&conf, "virtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_algo rr\n    lb_kind DR\n"+
		"    delay_loop %.0f\n%s", delay.Seconds(), []string{"", "    alpha\n", "    sorry_server 10.0.1.230 80\n"}[w.below(3)])
	for _, host := range []int{221, 222} {
		fmt.Fprintf(&conf, "    real_server 10.0.1.%d 80 {\n        TCP_CHECK {\n        }\n    }\n", host)
	}
	w.say("world nodes=(%s) client=c1 lans=2 real=(rs1@10.0.1.221,rs2@10.0.1.222) seed=%d",
		[]string{"d1,d2", "d1,d2,d3"}[w.below(2)], seed)
	w.say("push\n%s}", &conf)
	w.run(delay + 10*time.Second)
	w.say("load c1 10.0.0.100:80 keep")
	w.run(5 * time.Second)
	out := delay + 15*time.Second + time.Duration(w.below(int(delay/time.Second)))*time.Second
	switch w.below(3) {
	case 0:
		w.say("nic d1 down eth1")
		w.run(out)
		w.say("nic d1 up eth1")
		w.run(6 * time.Second)
		w.say("expect vip=10.0.0.100 owner=d1 within=5s")
	case 1:
		w.say("nic d1 down eth0")
		w.run(out)
		w.say("nic d1 up eth0")
	case 2: // the link returns before the path behind it
		w.say("nic d1 down eth1")
		w.say("cut d1>rs1 d1>rs2")
		w.run(out)
		w.say("nic d1 up eth1")
		w.run(time.Duration(5+w.below(60)) * time.Second)
		w.say("heal")
	}
	w.run(delay + 20*time.Second)
	w.say("expect vip=10.0.0.100 owner=d1")
	w.say("expect connections lost=0")
	w.say("check live")
	return w.b.String()
}
