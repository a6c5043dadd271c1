package netnstests

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	apihealth "quorate/api/health"
	"quorate/node/host/statedir"
)

// diagnosis returns a host's whole status.
func (w *world) diagnosis(host string) (st apihealth.Status) {
	w.Helper()
	r := w.tryCtl(host, "status", "-o", "json")
	if err := json.Unmarshal([]byte(r.out), &st); err != nil {
		w.Fatalf("status on %s: %v: %v", host, err, r)
	}
	return st
}

// remediesOf waits until a host reports a problem with remedies, and returns them. Each must be in the printed advice.
func (w *world) remediesOf(host string, code apihealth.Code) (list []apihealth.Remedy) {
	w.Helper()
	w.eventually(10*time.Second, fmt.Sprintf("%s has a remedy for %s", host, code), func() string {
		st := w.diagnosis(host)
		for _, p := range st.Problems {
			if p.Code != code || len(p.Remedies) == 0 {
				continue
			}
			list = p.Remedies
			for _, r := range list {
				if line := strings.Join(r.Command, " "); !strings.Contains(p.Todo, line) {
					w.Errorf("%q is not in the advice %q", line, p.Todo)
				}
			}
			w.Logf("%s# clusterctl status: %v", host, w.tryCtl(host, "status"))
			return ""
		}
		return fmt.Sprintf("%+v", st.Problems)
	})
	return list
}

// follow runs the remedies that a host prints for a problem, each on the director that it names.
func (w *world) follow(host string, code apihealth.Code) {
	w.Helper()
	w.runAll(host, w.remediesOf(host, code))
}

func (w *world) runAll(host string, list []apihealth.Remedy) {
	w.Helper()
	for _, r := range list {
		on := host
		if r.On != "" {
			on = r.On
		}
		w.prints(on, strings.Join(r.Command[1:], " "), 0)
	}
}

// comesToBeHealthy waits until every host says so.
func (w *world) comesToBeHealthy(hosts ...string) {
	w.Helper()
	for _, h := range hosts {
		w.comesToPrint(15*time.Second, h, "status", "HEALTHY")
	}
}

// bootWith stops the hosts, and starts them with other addresses. A host without one stays down.
func (w *world) bootWith(next map[string]string, hosts ...string) {
	w.Helper()
	for _, h := range hosts {
		w.end(h, "clusterd", syscall.SIGTERM)
		w.sh(h, "ip -4 address flush dev eth0; ip neighbour flush dev eth0")
	}
	for _, h := range hosts {
		if next[h] != "" {
			w.sh(h, "ip address add "+next[h]+"/24 dev eth0")
			w.clusterd(h)
		}
	}
}

// siteConf is one VIP on directors with falling priorities.
func siteConf(unicast bool, hosts ...string) string {
	var lines, peers string
	for i, h := range hosts {
		lines += fmt.Sprintf("    @%s priority %d\n", h, 150-10*i)
		if unicast {
			lines += fmt.Sprintf("    @%s unicast_src_ip %s\n", h, addresses[h])
			peers += fmt.Sprintf("        @^%s %s\n", h, addresses[h])
		}
	}
	if unicast {
		lines += "    unicast_peer {\n" + peers + "    }\n"
	}
	return "vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n" +
		"    advert_int 0.5\n    version 3\n" + lines +
		"    virtual_ipaddress {\n        " + vip.String() + "/24\n    }\n}\n"
}

// failsOver stops the owner, and expects the next director to take the VIP.
func (w *world) failsOver(addr netip.Addr, hosts ...string) {
	w.Helper()
	w.owned(10*time.Second, hosts[0], addr, hosts...)
	w.steady(2*time.Second, hosts[0], addr, hosts...)
	w.end(hosts[0], "clusterd", syscall.SIGTERM)
	w.owned(5*time.Second, hosts[1], addr, hosts...)
}

// All hosts boot with other addresses. The commands that status prints restore the quorum and the failover.
func TestAllHostsGetOtherAddresses(t *testing.T) {
	t.Parallel()
	fresh := map[string]string{"d1": "192.168.2.31", "d2": "192.168.2.32", "d3": "192.168.2.33"}
	swapped := map[string]string{"d1": addresses["d2"], "d2": addresses["d1"]}
	rotated := map[string]string{"d1": addresses["d2"], "d2": addresses["d3"], "d3": addresses["d1"]}
	pair, trio := []string{"d1", "d2"}, []string{"d1", "d2", "d3"}
	for _, c := range []struct {
		name             string
		hosts            []string
		next             map[string]string
		unicast, restart bool
		ownOnly          bool // each host is told only its own address, and finds the others by their adverts
	}{
		{name: "pair", hosts: pair, next: fresh, ownOnly: true},
		{name: "trio", hosts: trio, next: fresh, ownOnly: true, restart: true},
		{name: "swapped", hosts: pair, next: swapped},
		{name: "unicast-pair", hosts: pair, next: fresh, unicast: true, restart: true},
		{name: "unicast-swapped", hosts: pair, next: swapped, unicast: true, restart: true},
		{name: "unicast-rotated", hosts: trio, next: rotated, unicast: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, c.hosts...)
			w.formServing(w.write("site.conf", siteConf(c.unicast, c.hosts...)), c.hosts...)
			w.bootWith(c.next, c.hosts...)
			if !c.unicast {
				w.owned(10*time.Second, "d1", vip, c.hosts...) // as under keepalived
			}
			for i, h := range c.hosts {
				list := w.remediesOf(h, "port.address")
				for _, p := range w.diagnosis(h).Problems {
					if p.Code == "member.moved" && !c.ownOnly {
						list = slices.Concat(p.Remedies, list) // as printed
					}
				}
				w.runAll(h, list)
				if c.restart && i == 0 {
					w.bootWith(c.next, c.hosts...)
				}
			}
			for _, h := range c.hosts {
				w.comesToPrint(15*time.Second, "d1", "member list", h+"    "+c.next[h]+":8377",
					"!ffff", "!NO QUORUM")
			}
			w.ready("d1", c.hosts...)
			if c.unicast {
				w.follow("d2", "config.old-address")
			}
			w.comesToBeHealthy(c.hosts...)
			w.failsOver(vip, c.hosts...)
		})
	}
}

// The hosts of a unicast pair get other addresses, and cannot form a quorum. Each repairs its own configuration.
func TestUnicastAddressesWithoutQuorum(t *testing.T) {
	t.Parallel()
	hosts := []string{"d1", "d2"}
	next := map[string]string{"d1": "192.168.2.31", "d2": "192.168.2.32"}
	w := newWorld(t, hosts...)
	w.formServing(w.write("site.conf", siteConf(true, hosts...)), hosts...)
	for _, h := range hosts {
		w.nft(h,
			"table inet closed { chain in { type filter hook input priority 0; tcp dport 8377 reject; }; }")
	}
	w.bootWith(next, hosts...)
	w.follow("d1", "port.address")
	// d2 would not hear d1, so the edit is no remedy yet.
	w.comesToPrint(5*time.Second, "d1", "status",
		"if d2 is down: clusterctl edit --local --force --replace-address")
	if slices.ContainsFunc(w.diagnosis("d1").Problems, func(p apihealth.Problem) bool {
		return p.Code == "config.old-address" && len(p.Remedies) > 0
	}) {
		t.Error("d1 recommends an edit that lacks the address of d2")
	}
	w.follow("d1", "member.moved")
	w.follow("d2", "port.address")
	w.follow("d2", "member.moved")
	for _, h := range hosts {
		w.follow(h, "config.old-address")
		w.owned(10*time.Second, "d1", vip, hosts...)
	}
	w.steady(3*time.Second, "d1", vip, hosts...)
	for _, h := range hosts {
		w.nft(h, "delete table inet closed")
	}
	w.ready("d1", hosts...)
	w.runAll("d1", w.remediesOf("d1", "cluster.local")[:1])
	w.comesToBeHealthy(hosts...)
	w.failsOver(vip, hosts...)
}

// The owner of a trio boots with another address before the others do. They accept its adverts, although they have
// a quorum without it, whichever director opens the connections between them.
func TestRenumberedOwnerServes(t *testing.T) {
	t.Parallel()
	hosts := []string{"d1", "d2", "d3"}
	w := newWorld(t, hosts...)
	w.form(hosts...)
	id := func(h string) uint64 {
		m, err := statedir.Member(w.stateDir(h))
		w.check(err)
		return m.ID
	}
	// The member with the highest ID opens no stream.
	slices.SortFunc(hosts, func(a, b string) int { return cmp.Compare(id(b), id(a)) })
	w.ctl("d1", "push", w.write("site.conf", siteConf(false, hosts...)))
	owner := w.owned(10*time.Second, hosts[0], vip, hosts...)
	w.bootWith(map[string]string{owner: "192.168.2.31"}, hosts...)
	w.owned(10*time.Second, owner, vip, hosts...)
	booted := time.Now()
	w.bootWith(addresses, hosts[1:]...)
	w.ready(hosts[1], hosts[1:]...)
	w.steady(5*time.Second, owner, vip, hosts...)
	adverts, _ := w.traffic()
	for _, a := range adverts {
		if a.at.After(booted) && a.mac != w.mac(owner) {
			t.Fatalf("%s was a second owner %v after its boot began", a.mac, a.at.Sub(booted))
		}
	}
	w.follow(owner, "port.address")
	w.comesToBeHealthy(hosts...)
}

// With etcd, each host of a renumbered pair has quorum and still cannot be reached. The owner must not take its
// backup for a foreign router. Each status begins with the command that the host itself needs.
func TestRenumberedPairWithQuorumFailsOver(t *testing.T) {
	t.Parallel()
	hosts := []string{"d1", "d2"}
	w := newWorld(t, "d1", "d2", "client")
	endpoints := w.etcd("client")
	w.formServing(w.write("site.conf", siteConf(false, hosts...)), hosts...)
	w.ctl("d1", "migrate", "--to", "etcd", "--etcd", endpoints)
	w.bootWith(map[string]string{"d1": "192.168.2.31", "d2": "192.168.2.32"}, hosts...)
	w.owned(10*time.Second, "d1", vip, hosts...)
	for _, h := range hosts {
		w.comesToPrint(15*time.Second, h, "status", "etcd ok", "DEGRADED: "+h+": this director is unreachable")
	}
	w.tryCtl("d1", "drain", "--local", "--force", "--yes", "--timeout", "5s")
	w.owned(10*time.Second, "d2", vip, hosts...)
	w.steady(2*time.Second, "d2", vip, hosts...)
}
