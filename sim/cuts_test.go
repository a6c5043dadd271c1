package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/cluster/flows"
	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

const cutService = "10.0.0.100:80"

// cutTimes returns how long the cuts last. A cluster moves the VIP after 0.3 s, and VRRP after 3.6 s. The checks take
// 7 to 13 s to remove a server that does not answer. A soak tries another time in each round.
func cutTimes() []time.Duration {
	if testenv.Soak() {
		return []time.Duration{time.Second + time.Duration(testenv.SoakSeeds(7919)%30_000)*time.Millisecond}
	}
	return []time.Duration{3 * time.Second, 5 * time.Second, 20 * time.Second}
}

var cutServers, cutClients = []string{"rs1", "rs2"}, []string{"c1", "c2"}

// A cutSite is one way to build a site.
type cutSite struct {
	directors []string
	cluster   bool // otherwise they are standalone, and have lvs_sync_daemon like keepalived
	method    string
	twoArmed  bool // the directors reach the servers through a second switch
}

func (s cutSite) String() string {
	kind := map[int]string{2: "pair", 3: "trio"}[len(s.directors)]
	if !s.cluster {
		kind = "standalone"
	}
	if s.twoArmed {
		kind += "-two-armed"
	}
	return kind + "-" + s.method
}

func cutSites() (sites []cutSite) {
	for _, twoArmed := range []bool{false, true} {
		for _, method := range []string{"DR", "NAT"} {
			pair := []string{"d1", "d2"}
			sites = append(sites, cutSite{pair, false, method, twoArmed}, cutSite{pair, true, method, twoArmed},
				cutSite{[]string{"d1", "d2", "d3"}, true, method, twoArmed})
		}
	}
	return sites
}

func (s cutSite) conf(multicastSync bool) string {
	text, network := "", "10.0.0"
	if multicastSync {
		text = "global_defs {\n lvs_sync_daemon eth0 VI_1\n}\n"
	}
	if s.twoArmed {
		network = "10.0.1"
	}
	text += "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n @d1 priority 150\n @d2 priority 100\n" +
		" @d3 priority 50\n virtual_ipaddress {\n  10.0.0.100\n }\n}\n" +
		"virtual_server 10.0.0.100 80 {\n protocol TCP\n delay_loop 6\n lb_algo rr\n lb_kind " + s.method + "\n"
	for _, host := range []int{221, 222} {
		text += fmt.Sprintf(" real_server %s.%d 80 {\n  TCP_CHECK {\n   connect_timeout 3\n  }\n }\n", network, host)
	}
	return text + "}\n"
}

// A cut separates some hosts from the others.
type cut struct {
	name       string
	side       []string // the hosts that are cut off from d1, or d1 if only it is
	make, heal []string
}

// cuts returns each link with and without carrier, and every way to split the hosts in two. A split that isolates one
// host is the cut of its link with carrier. A two-armed site gets those of its second switch.
func (s cutSite) cuts() (list []cut) {
	hosts, dev := slices.Concat(s.directors, cutServers, cutClients), "eth0"
	if s.twoArmed {
		hosts, dev = slices.Concat(s.directors, cutServers), "eth1"
	}
	for _, h := range hosts {
		list = append(list, cut{"unplug-" + h, []string{h}, []string{"nic " + h + " down " + dev},
			[]string{"nic " + h + " up " + dev}})
	}
	for set := 1; set < 1<<(len(hosts)-1); set++ {
		var near, far []string
		for k, h := range hosts {
			if k > 0 && set>>(k-1)&1 == 1 {
				far = append(far, h)
			} else {
				near = append(near, h)
			}
		}
		c := cut{name: "split-" + strings.Join(far, "+"), side: far, heal: []string{"heal"}}
		for _, a := range near {
			for _, b := range far {
				c.make = append(c.make, fmt.Sprintf("cut %s>%s %[2]s>%[1]s dev=%[3]s", a, b, dev))
			}
		}
		list = append(list, c)
	}
	return list
}

// A cutRun is one row of the table, played with one program.
type cutRun struct {
	*testing.T
	s     Session
	conns []*cutConn
}

func (r *cutRun) do(line, input string) {
	r.Helper()
	if _, err := r.s.Exec(line, input); err != nil {
		r.Fatalf("%s: %v", line, err)
	}
}

func (r *cutRun) wait(d time.Duration) { r.s.w.Run(r.s.w.Now() + d) }

func (r *cutRun) open(when string) {
	for _, name := range cutClients {
		r.conns = append(r.conns, openCutConns(r.s.w.Host(name), when)...)
		r.wait(100 * time.Millisecond)
	}
}

func playCut(t *testing.T, s cutSite, c cut, lasts time.Duration, keepalived bool) *cutRun {
	r, directors := &cutRun{T: t}, strings.Join(s.directors, ",")
	world := fmt.Sprintf("world nodes=(%s) client=(c1,c2) real=(rs1,rs2) seed=%d", directors, 1+testenv.SoakSeeds(1))
	if s.twoArmed {
		world += " lans=2"
	}
	if keepalived {
		world += " keepalived=(" + directors + ")"
	}
	if r.do(world, ""); s.cluster && !keepalived {
		r.do("push", s.conf(false))
	} else {
		r.do("conf "+strings.Join(s.directors, " "), s.conf(true))
	}
	r.wait(9 * time.Second)
	r.open("before")
	r.wait(time.Second)
	r.conns = append(r.conns, openCutConns(r.s.w.Host(cutClients[0]), "last")...)
	r.wait(70 * time.Millisecond) // too short for either program's sync
	for _, line := range c.make {
		r.do(line, "")
	}
	r.wait(lasts - 700*time.Millisecond)
	r.open("during")
	r.wait(500 * time.Millisecond)
	for _, line := range c.heal {
		r.do(line, "")
	}
	r.wait(15 * time.Second) // for the next check, and for a preemption
	for _, conn := range r.conns {
		conn.last = true
		conn.ask()
	}
	for range 60 {
		if r.wait(time.Second); !slices.ContainsFunc(r.conns, (*cutConn).undecided) {
			break
		}
	}
	return r
}

// checkSyncStatus compares each director's account of its kernel with that kernel.
func (r *cutRun) checkSyncStatus() {
	for _, d := range r.s.w.members {
		audit, lacks := d.sharing.relay.Audit(), 0
		var place flows.Place
		for !place.Done() {
			d.sharing.view().Walk(&place, 1000, func(e connsync.Entry) {
				if _, has := d.k.Flow(e.Conn().Client, e.Virtual()); !has && !e.Closes() && !e.IsTemplate() {
					lacks++
				}
			})
		}
		if inSync := audit.Missing == 0 && len(audit.Unknown) == 0; !inSync || lacks > 0 {
			r.Errorf("%s lacks %d connections of the shared table, and its audit says %+v", d.Name, lacks, audit)
		}
		if owner := r.s.w.check.Owners(netip.MustParseAddrPort(cutService).Addr()); len(owner) != 1 {
			r.Errorf("the owners are %v", owner)
		}
	}
}

// No cut loses an established connection that keepalived with lvs_sync_daemon keeps.
func TestCuts(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for _, s := range cutSites() {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			var total cutLosses
			for _, c := range s.cuts() {
				for _, lasts := range cutTimes() {
					t.Run(fmt.Sprintf("%s/%v", c.name, lasts), func(t *testing.T) { total.compare(t, s, c, lasts) })
				}
			}
			t.Logf("%+v", total)
		})
	}
}

// cutLosses counts the connections that were established under both programs, and those of them that were lost.
type cutLosses struct{ rows, connections, byQuorate, byKeepalived int }

func (n *cutLosses) compare(t *testing.T, s cutSite, c cut, lasts time.Duration) {
	ours, theirs := playCut(t, s, c, lasts, false), playCut(t, s, c, lasts, true)
	n.rows++
	var worse []string
	for k, conn := range ours.conns {
		peer := theirs.conns[k]
		if !conn.established() || !peer.established() {
			if strings.Contains(conn.id, "before") {
				t.Fatalf("%s was not established", conn.id)
			}
			continue
		}
		if n.connections++; !peer.kept() {
			n.byKeepalived++
		}
		if conn.kept() {
			continue
		}
		if n.byQuorate++; peer.kept() {
			worse = append(worse, fmt.Sprintf("%s to %s (%s)", conn.id, conn.server, conn.lost))
		}
	}
	if len(worse) > 0 {
		t.Errorf("keepalived keeps these connections: %s", strings.Join(worse, ", "))
	}
	ours.checkSyncStatus()
	if ours.do("check", ""); t.Failed() && testing.Verbose() {
		t.Log("\n" + formatEvents(ours.s.w.Journal()))
	}
}
