package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/harness/testenv"
)

// keepalivedPair boots two hosts on which keepalived serves 192.168.2.240 from d1, and a client.
// Root's home has the packages in dist.
func keepalivedPair(t *testing.T, dist string) *hosts {
	testenv.Need(t, "keepalived", "nginx", "curl")
	h := freshHosts(t, "d1=192.168.2.210", "d2=192.168.2.211", "client=192.168.2.10")
	sh(t, `cp "$1"/*.{deb,rpm} testdata/pair.sh "$2/home"`, dist, h.dir)
	h.must("d1", "bash pair.sh serve 101")
	h.must("d2", "bash pair.sh serve 100")
	h.must("client", "bash pair.sh await d1")
	return h
}

// quietly runs the steps of f while a client sends requests. None may fail, and no notify script may run.
func (h *hosts) quietly(f func()) {
	h.Helper()
	h.must("client", "rm -f notified && bash pair.sh begin")
	f()
	h.must("client", "bash pair.sh end d1 && ! grep -s . notified")
}

const install = "DEBIAN_FRONTEND=noninteractive apt-get install -y ./quorate_*.deb ./quorate-keepalived_*.deb"

// isOurs succeeds if quorate runs keepalived.service with the old options, and the switch has left nothing.
const isOurs = `pid=$(systemctl show --value -p MainPID keepalived) && [ /proc/$pid/exe -ef /usr/sbin/clusterd ] &&
grep -q log-detail /proc/$pid/cmdline && systemctl is-enabled keepalived &&
! systemctl cat keepalived | grep KillMode=none && ! ls -l /proc/[0-9]*/exe 2>/dev/null | grep sbin/keepalived`

// testKeepalived switches a running pair to the package quorate-keepalived, upgrades it, and goes back.
func testKeepalived(t *testing.T, dist, upgrade string) {
	testenv.Need(t, "apt-get", "apt-extracttemplates")
	h := keepalivedPair(t, dist)
	if err := os.Link(upgrade, filepath.Join(h.dir, "home/next.deb")); err != nil {
		t.Fatal(err)
	}
	h.must("d1", "bash pair.sh repack")
	h.quietly(func() {
		// An installation that is abandoned leaves the service as it was.
		h.must("d1", "! "+install+" -o DPkg::Pre-Install-Pkgs::=false && test -s /run/quorate-switch/pid")
		h.must("d1", "timeout 20 sh -c 'while systemctl show keepalived | grep KillMode=none; do sleep 0.2; done'")
		for _, d := range []string{"d2", "d1"} {
			h.must(d, "cp /var/lib/dpkg/info/keepalived.postrm /etc/init.d/keepalived") // stands for the init script
			h.must(d, install+" && test -x /etc/init.d/keepalived")
			h.must(d, isOurs)
		}
		h.must("d1", "dpkg --purge keepalived && grep log-detail /etc/default/keepalived && "+isOurs)
		h.must("d1", "cp /run/keepalived.pid before && dpkg -i next.deb && cmp before /run/keepalived.pid && "+isOurs)
	})

	h.must("d1", "systemctl mask --now nginx")
	h.must("client", "bash pair.sh await d2")
	h.must("d1", "timeout 20 sh -c 'until systemctl is-active keepalived | grep -x inactive; do sleep 0.2; done'")

	h.must("d1", "systemctl unmask nginx && touch /var/lib/quorate/follows-keepalived")
	h.must("d1", "apt-get install -y ./keepalived.deb && ! test -e /var/lib/quorate/follows-keepalived")
	h.must("d1", "dpkg --purge quorate-keepalived && systemctl is-enabled keepalived && "+
		"! test -L /usr/sbin/keepalived && grep log-detail /proc/$(cat /run/keepalived.pid)/cmdline")
	h.must("client", "bash pair.sh await d1")
}

// testKeepalivedFallback covers the switches without a takeover: with dpkg alone, and when quorate cannot start.
func testKeepalivedFallback(t *testing.T, dist string) {
	testenv.Need(t, "apt-get", "apt-extracttemplates")
	h := keepalivedPair(t, dist)
	h.must("d2", "dpkg -i quorate_*.deb quorate-keepalived_*.deb && "+isOurs)
	h.must("d2", "until grep 'd2.*BACKUP' <(sed -n '/d2 stop/,$p' notified); do [ $SECONDS -lt 20 ] || exit; sleep 0.2; done")
	const dropIn = "/etc/systemd/system/keepalived.service.d/broken.conf"
	h.must("d1", `printf '[Service]\nExecStartPre=/bin/false\n' | install -D -m 644 /dev/stdin `+dropIn)
	h.quietly(func() {
		h.must("d1", install+" 2>&1 | grep 'takeover failed' && sleep 5 && kill -0 $(cat /run/keepalived.pid)")
	})
	h.must("d1", "rm "+dropIn+" && systemctl daemon-reload && old=$(cat /run/keepalived.pid) && kill $old && "+
		"tail --pid $old -f /dev/null && systemctl start keepalived && "+isOurs)
	h.must("client", "bash pair.sh await d1")
}

// testKeepalivedRPM switches the owner in rpm's order. The old package is Debian's keepalived, packed with the
// file attributes and the %preun that are usual for an rpm.
func testKeepalivedRPM(t *testing.T, dist string) {
	testenv.Need(t, "rpm", "rpmbuild")
	h := keepalivedPair(t, dist)
	h.must("d1", "bash pair.sh repack-rpm && rpm -i --nodeps quorate_*.rpm")
	h.must("d1", `test -z "$(rpm -qp --obsoletes quorate-keepalived_*.rpm)"`)
	h.quietly(func() {
		h.must("d1", "bash pair.sh swap quorate-keepalived_*.rpm keepalived")
		h.must("d1", isOurs)
	})
	h.quietly(func() { h.must("d1", "bash pair.sh swap keepalived.rpm quorate-keepalived") })
	h.must("d1", "! test -L /usr/sbin/keepalived && [ /proc/$(cat /run/keepalived.pid)/exe -ef /usr/sbin/keepalived ]")
	h.must("client", "bash pair.sh await d1")

	// An image build, in which no systemd runs, keeps the edited files too.
	h.must("d2", "rm -r .rpmdb && bash pair.sh repack-rpm && rpm -i --nodeps quorate_*.rpm")
	h.must("d2", "unshare --mount sh -c 'mount -t tmpfs run /run && bash pair.sh swap quorate-keepalived_*.rpm keepalived'")
	h.must("d2", "grep priority /etc/keepalived/keepalived.conf && grep log-detail /etc/sysconfig/keepalived")
}
