package deploy

import (
	"strings"
	"testing"

	"quorate/internal/harness/compat"
	"quorate/internal/harness/testenv"
)

// keepalivedPair boots two hosts on which keepalived serves 192.168.2.240 from d1, and a client. format is that of
// their packages. Root's home has the packages of releases, by directory.
func keepalivedPair(t *testing.T, format string, releases map[string]string) *hosts {
	testenv.Need(t, "keepalived", "nginx", "curl", "apt-get", "dnf", "createrepo_c", "rpmbuild")
	h := freshHosts(t, "d1=192.168.2.210", "d2=192.168.2.211", "client=192.168.2.10")
	h.provide(releases)
	h.must("d1", "bash distro.sh setup "+format+" && bash pair.sh serve 101")
	h.must("d2", "bash distro.sh setup "+format+" && bash pair.sh serve 100")
	h.must("client", "bash pair.sh await d1")
	h.must("d2", "sleep 2 && ! ip -o addr | grep 192.168.2.240")
	return h
}

// quietly runs the steps of f while a client sends requests. None may fail, and no notify script may run.
func (h *hosts) quietly(f func()) {
	h.Helper()
	h.must("client", "rm -f notified && bash pair.sh begin")
	f()
	h.must("client", "bash pair.sh end d1 && ! grep -s . notified")
}

// failsOver breaks nginx on d1, whose check script must move the VIP. It then repairs d1.
func (h *hosts) failsOver() {
	h.Helper()
	h.must("d1", "systemctl mask --now nginx")
	h.must("client", "bash pair.sh await d2")
	h.must("d1", "timeout 20 sh -c 'until systemctl is-active keepalived | grep -x inactive; do sleep 0.2; done'")
	h.must("d1", "systemctl unmask nginx && systemctl start nginx keepalived")
	h.must("client", "bash pair.sh await d1 && sleep 2")
}

const (
	install  = "bash distro.sh install this"
	isOurs   = "bash distro.sh runs clusterd"
	isTheirs = "bash distro.sh runs keepalived"
)

// testSwitch covers the switches that the walk does not make: those that fail for another cause than the file, and
// those of a service that is stopped or disabled.
func testSwitch(t *testing.T, format, dist string) {
	h := keepalivedPair(t, format, map[string]string{"this": dist})
	const dropIn = "/etc/systemd/system/keepalived.service.d/broken.conf"
	const (
		breakStart = `printf '[Service]\nExecStartPre=/bin/false\n' | install -D -m 644 /dev/stdin ` + dropIn +
			" && systemctl daemon-reload"
		repairStart = "rm " + dropIn + " && systemctl daemon-reload"
		// A unit that depends on the service must not notice a switch.
		dependent = "systemd-run --unit dependent -p BindsTo=keepalived.service -p After=keepalived.service sleep 9999 && " +
			"systemctl show -p MainPID dependent >dependent"
	)
	h.quietly(func() {
		h.must("d1", breakStart+" && ! "+install+" && ! bash distro.sh has quorate-keepalived && "+repairStart+" && "+isTheirs)
		h.must("d1", "systemctl reload keepalived")
	})
	h.failsOver()
	h.quietly(func() { // a switch that is killed halfway can be repeated
		h.must("d1", strings.Replace(breakStart, "false", "sleep 3", 1)+" && { "+install+" & } && "+
			"timeout 120 sh -c 'until systemctl is-active keepalived | grep -x activating; do sleep 0.1; done' && "+
			"kill -KILL $(pgrep -of '^sh /usr/share/quorate/switch') && ! wait $! && sleep 5 && "+repairStart)
		h.must("d1", install+" && "+isOurs+" && bash distro.sh remove quorate-keepalived && "+isTheirs)
	})
	h.quietly(func() {
		h.must("d1", dependent+" && "+install+" && "+isOurs+" && systemctl show -p MainPID dependent | cmp - dependent")
		h.must("d1", "genhash -s 127.0.0.1 -p 80 -u / | grep $(md5sum </var/www/html/index.html | cut -c-32)")
		h.must("d1", breakStart+" && ! bash distro.sh remove quorate && "+repairStart+" && "+isOurs)
		h.must("d1", "bash distro.sh has quorate && bash distro.sh has quorate-keepalived")
	})
	h.failsOver()

	// A member whose way back fails stays one. Its service then stays disabled.
	h.quietly(func() {
		h.must("d1", "clusterctl init --convert --address 192.168.2.210")
		h.must("d1", breakStart+" && ! bash distro.sh home && "+repairStart+" && "+isOurs+" && clusterctl wait --for=healthy")
	})
	h.failsOver()
	h.quietly(func() {
		h.must("d1", "systemctl disable keepalived && bash distro.sh home && ! systemctl is-enabled keepalived")
		h.must("d1", "systemctl enable keepalived && test ! -e /var/lib/quorate/node.json && "+isTheirs)
	})

	// A stopped service stays so in both directions, also that of a member.
	h.must("d2", "systemctl stop keepalived && "+install+" && ! systemctl is-active keepalived")
	h.must("d2", "systemctl start keepalived && sleep 2 && "+isOurs+" && clusterctl init --convert --address 192.168.2.211")
	h.must("d2", "systemctl stop keepalived && bash distro.sh remove quorate && ! systemctl is-active keepalived")
	h.must("d2", "systemctl start keepalived && "+isTheirs)
	h.failsOver()

	// A member that is managed only with clusterctl keeps its VIP, and returns to keepalived when quorate is removed.
	h.quietly(func() {
		h.must("d1", install+" && clusterctl init --convert --address 192.168.2.210")
		h.must("d1", "bash distro.sh remove quorate-keepalived && ! systemctl is-enabled keepalived && sleep 4")
		h.must("d1", "test -e /var/lib/quorate/node.json && bash distro.sh remove quorate && "+isTheirs)
	})

	// Without quorum, keepalived takes over, but the packages stay until the host is no member.
	h.must("d1", install+" && clusterctl init --convert --address 192.168.2.210")
	h.must("d2", install+" && clusterctl join --convert --address 192.168.2.211 && systemctl stop clusterd")
	h.quietly(func() {
		h.must("d1", "rm -f notified && ! bash distro.sh remove quorate >out 2>&1 && cat out && "+isTheirs)
		h.must("d1", "grep 'leave --force' out && ! grep 'stop clusterd' out")
		h.must("d1", "clusterctl leave --force && bash distro.sh remove quorate && "+isTheirs)
	})
	h.must("d2", "systemctl start clusterd && sleep 5 && ! clusterctl recover --lost d1 --yes")
	h.must("d1", "systemctl stop keepalived")
	h.must("d2", "timeout 60 sh -c 'until clusterctl recover --lost d1 --yes; do sleep 1; done'")
	h.must("d1", "systemctl start keepalived")
	h.must("client", "bash pair.sh await d1")
	h.must("d2", "clusterctl wait --for=quorum && ! ip -o addr | grep 192.168.2.240 && bash distro.sh remove quorate")

	// An image build, in which no systemd runs.
	const image = "unshare --mount sh -c 'mount -t tmpfs run /run && "
	h.must("d2", "systemctl stop keepalived && "+image+install+"' && systemctl daemon-reload")
	h.must("d2", "systemctl start keepalived && "+isOurs)
	h.must("d2", "systemctl stop keepalived && "+image+"bash distro.sh remove quorate' && systemctl daemon-reload")
	h.must("d2", "systemctl start keepalived && "+isTheirs)
}

// testDpkgAlone switches without apt, in both orders, and then removes the package keepalived.
func testDpkgAlone(t *testing.T, dist string) {
	h := keepalivedPair(t, "deb", map[string]string{"this": dist})
	h.quietly(func() {
		h.must("d1", "dpkg -i this/quorate{,-keepalived}_*.deb && "+isOurs)
		h.must("d2", "dpkg -i this/quorate{-keepalived,}_*.deb && "+isOurs)
	})
	h.quietly(func() { // a removal that is killed must not leave the service unstoppable
		h.must("d1", `sed -i '2i kill -KILL $PPID' /var/lib/dpkg/info/keepalived.prerm && ! dpkg -r keepalived`)
		h.must("d1", "sleep 8 && sed -i 2d /var/lib/dpkg/info/keepalived.prerm && "+
			"systemctl show -p RefuseManualStop keepalived | grep =no")
	})
	h.quietly(func() {
		h.must("d1", "dpkg -r keepalived && "+isOurs+" && test -x /etc/init.d/keepalived")
		h.must("d2", "dpkg -P keepalived && "+isOurs+" && test -x /etc/init.d/keepalived")
		for _, name := range []string{"quorate-keepalived", "quorate"} {
			h.must("d1", "! apt-get remove -y "+name+" >out 2>&1 && grep 'without any keepalived' out && "+isOurs)
		}
	})
	h.must("d1", "bash distro.sh home && "+isTheirs)
	h.must("client", "bash pair.sh await d1")
}

// previousRelease builds the packages of 0.10.0, the last whose quorate-keepalived removes keepalived.
func previousRelease(t *testing.T, root string) string {
	sources := t.TempDir()
	if err := compat.Unpack(root, "e3c885d8", sources); err != nil {
		t.Fatal(err)
	}
	return release(t, sources, "0.10.0", "-only", "deb,rpm")
}

// testPreviousPackages upgrades a standalone owner and a member from 0.10.0, and takes both back to keepalived.
func testPreviousPackages(t *testing.T, format, previous, dist string) {
	testenv.Need(t, "apt-extracttemplates")
	h := keepalivedPair(t, format, map[string]string{"previous": previous, "this": dist})
	for _, d := range []string{"d2", "d1"} {
		h.must(d, "bash distro.sh install previous && ! bash distro.sh has keepalived && systemctl enable --now clusterd")
	}
	h.must("d2", "clusterctl init --convert --address 192.168.2.211")
	h.must("client", "bash pair.sh await d1 && sleep 2")
	h.quietly(func() {
		for _, d := range []string{"d2", "d1"} {
			h.must(d, "cp /run/keepalived.pid before && "+install+" && cmp before /run/keepalived.pid && "+isOurs)
			h.must(d, "clusterctl wait --for=healthy && clusterctl doctor")
		}
	})
	h.failsOver()

	// A role installs keepalived, whose scripts may restart the service.
	manager := map[string]string{"deb": "apt-get", "rpm": "dnf"}[format]
	h.must("d2", manager+" install -y keepalived && "+isOurs+" && test -e /var/lib/quorate/node.json")
	h.must("d2", "systemctl restart keepalived && "+isOurs+" && keepalived -v 2>&1 | grep quorate && sleep 4")
	h.quietly(func() { h.must("d2", "bash distro.sh home && "+isTheirs+" && test ! -e /var/lib/quorate/node.json") })
	h.must("d1", "bash distro.sh home && "+isTheirs)
	h.must("client", "bash pair.sh await d1 && sleep 2")
	h.failsOver()

	// The previous quorate-keepalived still finds its way back when only quorate is upgraded.
	h.must("d1", "bash distro.sh remove quorate; bash distro.sh install previous && "+
		manager+" install -y ./this/quorate_*."+format+" 2>&1 | grep 'upgrade quorate-keepalived too'")
	h.must("client", "bash pair.sh await d1 && sleep 2")
	h.quietly(func() { h.must("d1", "bash distro.sh home && "+isTheirs) })
}
