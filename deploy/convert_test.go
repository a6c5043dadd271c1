package deploy

import (
	"fmt"
	"testing"
)

// testKeepalivedToCluster takes a keepalived pair to the package and then to a cluster. Its check script, which stops
// keepalived, must move the VIP afterwards too.
func testKeepalivedToCluster(t *testing.T, dist string) {
	h := keepalivedPair(t, "deb", map[string]string{"this": dist})
	// With unicast, the first director's file is wrong for the second one, which runs it for a moment.
	for d, addrs := range map[string][2]int{"d1": {210, 211}, "d2": {211, 210}} {
		h.must(d, fmt.Sprintf(`sed -i 's/advert_int 1/&\n unicast_src_ip 192.168.2.%d\n unicast_peer {\n 192.168.2.%d\n }/' `+
			"/etc/keepalived/keepalived.conf && systemctl stop keepalived", addrs[0], addrs[1]))
	}
	h.must("d1", "systemctl start keepalived")
	h.must("client", "bash pair.sh await d1")
	h.must("d2", "systemctl start keepalived && sleep 2")
	h.quietly(func() {
		for _, d := range []string{"d2", "d1"} {
			h.must(d, install)
		}
		h.must("d1", "clusterctl status | grep 192.168.2.240 && clusterctl daemons | grep /run/keepalived.pid")
		h.must("d2", "clusterctl init --convert --address 192.168.2.211 -o json >created")
		const join = `sed -n 's/.*"token": *"\([^"]*\)".*/\1/p' created | clusterctl join --convert --address 192.168.2.210`
		// The first attempt fails after the join, because the file names a missing interface.
		h.must("d1", "cp /etc/keepalived/keepalived.conf good.conf && "+
			`sed -i 's/advert_int 1/&\n track_interface {\n eth9\n }/' /etc/keepalived/keepalived.conf`)
		h.must("d1", "! "+join+" 2>refused && cat refused && grep eth9 refused && ! grep 'install the package' refused")
		h.must("d1", `timeout 20 sh -c 'until clusterctl status -o json | grep "join --convert has not"; do sleep 0.2; done'`)
		h.must("d1", "! clusterctl status | grep quorate-keepalived && cp good.conf /etc/keepalived/keepalived.conf")
		h.must("d1", join)
		h.must("d2", "clusterctl wait --for=healthy && clusterctl init --convert --address 192.168.2.211 | grep unchanged")
		for _, d := range []string{"d1", "d2"} {
			h.must(d, "systemctl is-active keepalived && [ $(pgrep -cx keepalived) = 1 ]")
			h.must(d, "clusterctl doctor | tee findings; [ -s findings ] && ! grep -E 'able keepalived|take-over' findings")
		}
		h.must("d2", "clusterctl get | grep '@d2 *priority 100'")
	})

	h.must("d1", "systemctl mask --now nginx")
	h.must("client", "bash pair.sh await d2")
	h.must("d1", "timeout 20 sh -c 'until clusterctl status | grep \"keepalived is stopped\"; do sleep 0.2; done'")
	h.must("d1", "timeout 20 sh -c 'until grep \"d1 stop\" notified; do sleep 0.2; done' && ! grep FAULT notified")
	h.must("d2", "clusterctl wait --for=quorum")
	h.must("d1", "systemctl unmask nginx && systemctl start nginx && dpkg -i this/quorate-keepalived_*.deb")
	h.must("d1", "! systemctl is-active keepalived && systemctl start keepalived") // an upgrade keeps it stopped
	h.must("client", "bash pair.sh await d1")

	h.must("d1", "kill -USR1 $(cat /run/keepalived.pid) && "+
		"timeout 20 sh -c 'until grep \"State = MASTER\" /tmp/keepalived.data; do sleep 0.2; done'")
	h.must("d1", "kill -KILL $(cat /run/keepalived.pid)")
	h.must("client", "bash pair.sh await d2")

	// The package is installed on a host that is a member already.
	h.must("d1", "dpkg --purge quorate-keepalived && ! systemctl is-enabled keepalived")
	h.must("client", "bash pair.sh await d1")
	h.quietly(func() {
		h.must("d1", "dpkg -i this/quorate-keepalived_*.deb && systemctl is-enabled keepalived && clusterctl wait --for=healthy")
	})
	h.must("d1", "systemctl stop keepalived")
	h.must("client", "bash pair.sh await d2")
	h.must("d1", "systemctl start keepalived")
	h.must("client", "bash pair.sh await d1")

	// Starting keepalived starts VRRP, or fails.
	h.must("d1", "systemctl mask --now clusterd && ! systemctl restart keepalived")
	h.must("d1", "systemctl unmask clusterd && systemctl restart keepalived && systemctl is-active clusterd")
	h.must("client", "bash pair.sh await d1")

	// The way back needs a file that keepalived can run, and keeps the check that was pushed.
	h.must("d1", `clusterctl wait --for=healthy && clusterctl get --show-secrets | sed '/^ *script .etc/c HTTP_GET {\nurl {\npath /\n}\n}' | `+
		`sed 's/advert_int 1/&\npreempt_below 50/' >own.conf && clusterctl push own.conf`)
	h.quietly(func() {
		h.must("d1", "! bash distro.sh home >out 2>&1 && cat out && grep 'keepalived has no preempt_below' out")
		h.must("d1", isOurs+" && clusterctl wait --for=healthy && test -s /var/lib/quorate/follows-keepalived")
		h.must("d1", "sed -i /preempt_below/d own.conf && clusterctl push own.conf")
		h.must("d1", "bash distro.sh home && "+isTheirs)
		// The steps that the manual of release fa8ea598 gives.
		h.must("d2", "clusterctl render --show-secrets >active.conf && mv active.conf /etc/keepalived/keepalived.conf")
		h.must("d2", "apt-get install -y keepalived && systemctl enable --now keepalived && sleep 5")
		h.must("d2", "apt-get remove -y quorate && "+isTheirs)
	})
	h.must("d1", "systemctl stop nginx")
	h.must("client", "bash pair.sh await d2")
}

// testLeaveInTrouble returns members to keepalived while the other one is down, and while their own clusterd is.
func testLeaveInTrouble(t *testing.T, dist string) {
	h := keepalivedPair(t, "deb", map[string]string{"this": dist})
	h.must("d1", "apt-get install -y ./this/quorate_*.deb && clusterctl init --convert --address 192.168.2.210 2>&1 | "+
		"tee out && grep 'stops keepalived' out")
	h.must("d2", "apt-get install -y ./this/quorate_*.deb && clusterctl join --convert --address 192.168.2.211")
	h.must("d2", "systemctl stop clusterd")
	h.quietly(func() {
		h.must("d1", "rm -f notified && ! clusterctl leave --timeout 10s 2>out && cat out && grep 'still a member' out")
		h.must("d1", "systemctl is-active keepalived clusterd | grep -cx active | grep 2")
		h.must("d1", "timeout 20 sh -c 'until clusterctl status | tee out | grep returned; do sleep 0.5; done' && cat out && "+
			"! grep 'clusterctl reload' out && { clusterctl doctor | grep returned; }")
	})
	h.must("d2", "clusterctl leave && systemctl is-active keepalived")
	h.quietly(func() {
		h.must("d1", "apt-get remove -y quorate && systemctl is-enabled keepalived && test -e /var/lib/quorate/left/node.json")
	})
	h.must("d1", "systemctl stop keepalived")
	h.must("client", "bash pair.sh await d2")
}
