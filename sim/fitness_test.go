package sim

import (
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// twoArmedConf has the real servers behind eth1, with the default delay_loop. The one on eth0 is the reference
// host of fast takeover.
const twoArmedConf = `vrrp_script chk {
 script /bin/true
 weight -80
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 @d1 priority 150
 @d2 priority 140
 @d3 priority 130
 virtual_ipaddress {
  10.0.0.100
 }
 track_interface {
  eth1
 }
 track_script {
  chk
 }
}
virtual_server 10.0.0.100 80 {
 protocol TCP
 lb_algo rr
 lb_kind DR
 real_server 10.0.1.221 80 {
  TCP_CHECK {
  }
 }
 real_server 10.0.1.222 80 {
  TCP_CHECK {
  }
 }
}
virtual_server 10.0.0.100 81 {
 protocol TCP
 lb_kind DR
 real_server 10.0.0.223 81 {
 }
}
`

// A VIP moves voluntarily only to a director that serves as well, and nothing delays the takeover from one that fails.
func TestFitness(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	const (
		noSync = "cut d1>* proto=raft;crash d1;run 5s;start d1;"
		kept   = ";expect connections lost=0"
	)
	for _, x := range []struct{ name, nodes, global, verbs string }{
		{"the inner cable returns", "d1,d2", "",
			"nic d1 down eth1;run 80s;nic d1 up eth1;run 6s;expect owner=d1 within=4s;run 70s" + kept},
		{"the outer cable returns", "d1,d2", "", "nic d1 down;run 80s;nic d1 up;run 70s;expect owner=d1" + kept},
		{"the switch port is slow", "d1,d2", "",
			"stp 30s;nic d1 down eth1;run 80s;nic d1 up eth1;run 29s;expect owner=d2;run 20s;expect owner=d1" + kept},
		{"the path beyond the link returns", "d1,d2", "",
			"drain d1;cut d1>rs1 d1>rs2;run 80s;undrain d1;run 5s;heal;run 70s;expect owner=d1" + kept},
		{"one server is out of reach", "d1,d2", "", "drain d1;cut d1>rs1;run 80s;undrain d1;run 200s;expect owner=d2" + kept},
		{"one server is dead for all", "d1,d2", "",
			"server rs1 refuse;drain d1;run 80s;undrain d1;run 5s;expect owner=d1 within=4s"},
		{"the owner of an unfit backup fails its check", "d1,d2", "",
			"drain d1;cut d1>rs1;run 80s;undrain d1;run 60s;script d2 chk exit=1;run 6s;expect owner=d1 within=5s"},
		{"the owner of an unfit backup dies", "d1,d2", "",
			"drain d1;cut d1>rs1;run 80s;undrain d1;run 60s;crash d2;run 6s;expect owner=d1 within=400ms"},
		{"the owner loses its servers too", "d1,d2", "",
			"drain d1;cut d1>rs1;run 80s;undrain d1;cut d2>rs1 d2>rs2;run 80s;expect owner=d1"},
		{"sync is paused for long", "d1,d2", "", "disk d1 full;disk d2 full;crash d1;run 5s;start d1;run 200s;" +
			"expect owner=d2" + kept + ";disk d1 ok;disk d2 ok;run 90s;expect owner=d1" + kept},
		{"flows_wait bounds that wait", "d1,d2", "cluster {\n flows_wait 10\n}\n",
			"disk d1 full;disk d2 full;crash d1;run 5s;start d1;run 15s;expect owner=d1;disk d1 ok;disk d2 ok;run 30s"},
		{"an owner that does not answer is protected for a time", "d1,d2", "",
			noSync + "run 25s;expect owner=d2;run 15s;expect owner=d1"},
		{"but not once its priority falls", "d1,d2", "",
			noSync + "run 20s;script d2 chk exit=1;run 6s;expect owner=d1 within=5s"},
		{"a director without servers stays back when the owner no longer answers", "d1,d2", "",
			"drain d1;cut d1>rs1 d1>rs2;run 80s;undrain d1;run 10s;cut d1>* proto=raft;run 120s;expect owner=d2" + kept},
		{"a backup without servers does not profit from a short pause", "d1,d2", "",
			"cut d2>rs1 d2>rs2;run 80s;port-pause d1 800ms;run 20s;expect event=vrrp.master count=0" + kept},
		{"but it takes over from a dead owner as keepalived does", "d1,d2", "",
			"cut d2>rs1 d2>rs2;run 80s;crash d1;run 5s;expect owner=d2 within=3.5s;heal;run 80s"},
		{"the fit backup wins a fast takeover", "d1,d2,d3", "",
			"cut d2>rs1 d2>rs2;run 80s;crash d1;run 30s;expect owner=d3 within=400ms" + kept},
		{"a drain chooses the fittest", "d1,d2,d3", "",
			"cut d2>rs1;run 80s;drain d1;run 2s;expect owner=d3;run 60s;expect owner=d3;expect event=vrrp.master count=1" + kept},
		{"a pair that lost its quorum first still takes over fast", "d1,d2", "",
			"host-pause for=900ms d1;run 30s;crash d1;run 5s;expect owner=d2 within=2.3s"},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newSchedule(t, 1)
			c.do("world nodes=(%s) client=c1 lans=2 real=(rs1@10.0.1.221,rs2@10.0.1.222,rs3)", x.nodes)
			c.do("push\n%s", x.global+twoArmedConf)
			for verb := range strings.SplitSeq("run 10s;load c1 10.0.0.100:80 keep;run 70s;"+x.verbs+";check live", ";") {
				c.do("%s", verb)
			}
		})
	}
}

// With short adverts, the owner's answer from before its check recovered must not let an unfit backup preempt.
func TestCheckRecoversOnBoth(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	conf := strings.NewReplacer("virtual_router_id", "version 3\n advert_int 0.1\n virtual_router_id",
		"weight -80", "interval 0.02\n weight -80").Replace(twoArmedConf)
	for phase := range 20 {
		c := newSchedule(t, 1)
		c.do("world nodes=(d1,d2) client=c1 lans=2 real=(rs1@10.0.1.221,rs2@10.0.1.222,rs3)")
		c.do("push\n%s", conf)
		for verb := range strings.SplitSeq("run 5s;drain d1;cut d1>rs1 d1>rs2;run 80s;script d1 chk exit=1;undrain d1;run 1s;"+
			"script d2 chk exit=1;run 2s", ";") {
			c.do("%s", verb)
		}
		c.do("run %dms", 1+50*(phase/2))
		c.do("script d2 chk exit=0")
		c.do("run %dms", 20+100*(phase%2)) // with and without an advert in between
		for verb := range strings.SplitSeq("script d1 chk exit=0;run 5s;expect owner=d2", ";") {
			c.do("%s", verb)
		}
	}
}
