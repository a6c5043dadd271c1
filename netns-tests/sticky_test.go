package netnstests

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// quiescentRelease is the last one that sets expire_quiescent_template for as long as it runs: 0.12.0.
const quiescentRelease = "fdc07796"

// Sticky clients stay on a server of weight 0, also after an upgrade. Those of a failed or draining server leave, unless
// the others would too.
func TestStickyClientsStay(t *testing.T) {
	needReleases(t)
	if !inGuest(t) {
		return
	}
	w := newWorld(t, "d1", "rs1", "rs2", "rs3", "client")
	conf := fmt.Sprintf("virtual_server %v 80 {\nprotocol TCP\nlb_algo rr\nlb_kind DR\npersistence_timeout 300\n"+
		"inhibit_on_failure\ndelay_loop 1\ndelay_before_retry 1\n", vip)
	stopHealthPage := map[string]func(){}
	for _, server := range failingServers {
		w.check(lab.AcceptDirect(w.lab.Host(server), vip))
		w.webOn(server, 80)
		stopHealthPage[server] = w.webOn(server, 81)
		conf += "real_server " + addresses[server] + " 80 {\nHTTP_GET {\nconnect_port 81\nurl {\npath /\n}\n}\n}\n"
	}
	w.check(w.lab.Host("d1").AddAddress("eth0", vip.String()+"/32"))
	sysctls := func() string {
		return w.shellOn("d1", "cd /proc/sys/net/ipv4/vs; grep . expire_nodest_conn expire_quiescent_template conn_reuse_mode")
	}
	hasWeight := func(server string, weight int) {
		t.Helper()
		w.eventually(15*time.Second, fmt.Sprint(server, " has weight ", weight), func() string {
			return lacks(w.table("d1"), fmt.Sprintf("-r %s:80 -g -w %d", addresses[server], weight))
		})
	}
	w.sh("d1", "ipvsadm -Ln") // loads the module
	original := sysctls()
	w.install("d1", filepath.Join(os.Getenv(binEnv), quiescentRelease))
	w.form("d1")
	w.ctl("d1", "push", w.write("keepalived.conf", conf+"}\n"), "--watch", "0")
	hasWeight("rs3", 1)

	servers := map[netip.Addr]string{} // by client
	ask := func(client netip.Addr) string {
		server, err := w.ask(client, vip)
		w.check(err)
		return server
	}
	for n := range 6 {
		w.check(w.lab.Host("client").AddAddress("eth0", failingClient(n).String()+"/24"))
		servers[failingClient(n)] = ask(failingClient(n))
	}
	leave := func(event string, left ...string) {
		t.Helper()
		time.Sleep(2 * time.Second) // clusterd reads the table before it lets any client move
		for client, was := range servers {
			if servers[client] = ask(client); (servers[client] != was) != slices.Contains(left, was) {
				t.Errorf("after %s, a client of %s has %s", event, was, servers[client])
			}
		}
	}
	w.install("d1", os.Getenv(binEnv))
	w.check(w.director("d1").Upgrade(w.ctx))
	w.ready("d1", "d1")

	w.ctl("d1", "rs", "weight", addresses["rs1"], "0")
	hasWeight("rs1", 0)
	leave("rs weight 0")
	stopHealthPage["rs2"]()
	hasWeight("rs2", 0)
	leave("a failure beside a server of weight 0")
	w.ctl("d1", "rs", "ready", addresses["rs1"])
	hasWeight("rs1", 1)
	leave("a failure", "rs2")

	w.sh("d1", fmt.Sprintf("ipvsadm -e -t %v:80 -r %s:80 -g -w 0", vip, addresses["rs1"]))
	leave("ipvsadm -w 0")
	w.sh("d1", fmt.Sprintf("ipvsadm -e -t %v:80 -r %s:80 -g -w 1", vip, addresses["rs1"]))

	for client, server := range servers { // a connection keeps the drain from ending
		if server == "rs3" {
			conn, err := lab.Client{Host: w.lab.Host("client"), To: netip.AddrPortFrom(vip, 80),
				From: []netip.Addr{client}}.Open(w.ctx)
			w.check(err)
			defer conn.Close()
		}
	}
	w.ctl("d1", "rs", "drain", addresses["rs3"], "--yes")
	hasWeight("rs3", 0)
	leave("rs drain", "rs3")

	w.end("d1", "clusterd", termSignal)
	if now := sysctls(); now != original {
		t.Errorf("clusterd has left\n%s\ninstead of\n%s", now, original)
	}
}
