package deploy

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

var roleClusters = flag.Int("clusters", 0,
	"run TestRelease/ansible with `N` clusters of three directors (2 to 26), and with more failures")

// testAnsible sets up, changes and upgrades several clusters with the packaged role. All start as
// keepalived sites, and the second host of each uses rpm.
func testAnsible(t *testing.T, version, next string, packages ...string) {
	sizes := []int{2, 1}
	if n := *roleClusters; n >= 2 && n <= 26 {
		sizes = slices.Repeat([]int{3}, n)
	} else if n != 0 {
		t.Fatalf("-clusters %d: want 2 to 26", n)
	}
	l := newRoleLab(t, sizes, packages)
	l.vars = []string{"quorate_version=" + version, "quorate_replace_keepalived=true"}
	a := l.clusters[0]
	for i, c := range l.clusters {
		l.startKeepalived(i)
		if len(c) > 1 {
			l.must(c[1], "sh rpm-host.sh")
		}
	}

	l.play("--check", "--diff", "--limit", "a").expect(a, nil, "would install", "would push", "would stop")
	l.must("a1", "! command -v clusterctl && test ! -e /var/lib/quorate && systemctl is-active keepalived")
	l.play("--limit", "a1").expect(nil, a[:1], "may already exist on a2")

	// From here on, a client in another cluster uses the VIP of cluster a.
	l.must("b1", "timeout 60 sh -c 'until ping -c1 -W1 "+clusterVIP(0)+"; do sleep 0.2; done' && "+
		"systemd-run --unit client -p StandardOutput=file:/tmp/ping -p KillSignal=INT ping -qi0.2 "+clusterVIP(0))
	r := l.play("--diff").expect(l.all, nil, "+vrrp_instance VI_1")
	if got := r.steps("take-over", a); strings.Count(got, "take-over") != len(a) {
		t.Errorf("not every director took over: %s", got)
	}
	for i, c := range l.clusters {
		l.expectCluster(i, version, 1)
		for _, host := range c {
			l.must(host, "! pgrep keepalived && ! systemctl is-enabled keepalived && ! systemctl is-failed keepalived && "+
				"systemctl show -p MainPID clusterd >/tmp/pid")
		}
	}
	l.must("a1", "test ! -e /run/stopped") // notify_stop did not run
	l.must("a1", "journalctl -u keepalived | grep status=9/KILL")
	l.must("a2", "rpm -q quorate")
	l.play().expect(nil, nil)
	l.play("--check", "--limit", "a1").expect(nil, nil, "a push changes all directors of a", "That includes a2,")

	// The template overwrites a manual change only on request.
	for _, c := range l.clusters {
		l.must(c[0], "clusterctl get --show-secrets | sed 's/priority 150/priority 155/' | clusterctl push --watch 0 -")
	}
	l.play("--limit", "b").expect(nil, l.clusters[1][:1], "quorate_overwrite=true")
	l.vars = append(l.vars, "quorate_overwrite=true", "top=160", "quorate_version="+next)
	l.play("--check", "--diff", "--limit", "b").expect(l.clusters[1], nil, "priority 155 -> 160", "would install")
	l.expectCluster(1, version, 2)

	// An unhealthy cluster is not upgraded.
	l.must("a2", "echo nonsense >>/etc/quorate/policy && "+
		"timeout 60 sh -c 'while clusterctl status --check; do sleep 0.5; done'")
	l.play("--limit", "a", "-e", "quorate_timeout=3 quorate_config= quorate_replace_keepalived=false").
		expect(nil, a, "gave up waiting: DEGRADED", "Stopped, because a2")
	l.must("a2", "sed -i /^nonsense/d /etc/quorate/policy")

	r = l.play().expect(l.all, nil)
	for i, c := range l.clusters {
		var want []string
		for _, host := range slices.Concat(c[1:], c[:1]) {
			want = append(want, "before the "+host, "package with "+host, "after the "+host)
			l.must(host, `systemctl show -p MainPID clusterd | cmp - /tmp/pid && ! journalctl | grep -E 'hunter22|quorate1\.'`)
		}
		if got := r.steps("before the|package with|after the", c); got != strings.Join(want, ", ") {
			t.Errorf("the upgrade ran as %s, want %v", got, want)
		}
		l.expectCluster(i, next, 3)
		l.must(c[0], "clusterctl render | grep 'priority 160'")
	}
	// One request may be under way when ping ends.
	l.must("b1", "systemctl stop client; cat /tmp/ping; "+
		"awk '/transmitted/ { ok = $1 > 50 && $1 - $4 <= 1 } END { exit !ok }' /tmp/ping")

	if *roleClusters > 0 {
		testRoleFailures(l, next)
		l.play().expect(nil, nil)
	}
}

// expectCluster checks that cluster i is healthy, with all its members, and with the VIP on the first.
func (l *roleLab) expectCluster(i int, version string, generation int) {
	l.Helper()
	c := l.clusters[i]
	l.must(c[0], fmt.Sprintf(`clusterctl wait --timeout 60s --for=healthy --for=vip=%s=%s && clusterctl status -o json | `+
		`jq -e '., (.generation == %d and [.nodes[].version] == [range(%d) | "%s"])'`,
		clusterVIP(i), c[0], generation, len(c), version))
}

// testRoleFailures needs clusters of three, which keep their quorum without one director.
func testRoleFailures(l *roleLab, version string) {
	a, b := l.clusters[0], l.clusters[1]
	l.play("--limit", "a", "-e", "top=1500").expect(nil, a[:1], "priority 1500 is outside the range")
	l.play("--limit", "a", "-e", "vrid={{missing}}").expect(nil, a, "'missing' is undefined")
	l.play("--limit", "a", "-e", "quorate_port=9 top=15{{inventory_hostname[1]}}").
		expect(nil, a, "but the member has 192.0.2.1:8377", "Use @NAME lines")

	// The first host is reinstalled while the members are unreachable. The other cluster is still served.
	l.must("a1", "rm /etc/quorate/had-keepalived && dpkg -P quorate")
	l.must("b3", "systemctl disable --now clusterd")
	sh(l.T, `cd "$1"; touch a2.down a3.down b1.down`, l.dir)
	l.play("--limit", "a,b").expect(b[2:], slices.Concat(a, b[:1]), "may already exist on a2, a3")
	sh(l.T, `rm "$1"/*.down`, l.dir)
	l.expectCluster(1, version, 3)

	// It rejoins, with the package from an apt repository.
	l.must("a1", `set -e; mkdir /srv/repo; cd /srv/repo; cp /root/quorate_`+version+`_amd64.deb q.deb
{ dpkg-deb -f q.deb; echo Filename: ./q.deb; stat -c 'Size: %s' q.deb; echo SHA256: $(sha256sum q.deb | head -c64); } >Packages
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/repo ./' >/etc/apt/sources.list`)
	l.play("--limit", "a", "-e", "quorate_package_dir=").expect(a[:2], nil)
	l.expectCluster(0, version, 4) // a generation is made for its members

	// A removed director does not return by itself. Here it returns as a witness.
	l.must("b1", "clusterctl member remove b3 --yes")
	l.must("b3", "timeout 60 sh -c 'until test -e /var/lib/quorate/removed.json; do sleep 0.2; done'")
	l.play("--limit", "b").expect(nil, b, "b3 was removed from its cluster")
	l.must("b3", "systemctl stop clusterd && find /var/lib/quorate -mindepth 1 -delete")
	sh(l.T, `sed -i 's/^b3 .*/& quorate_witness=true/' "$1/inventory"`, l.dir)
	l.play("--limit", "b").expect(b[2:], nil)
	l.must("b1", "clusterctl wait --for=healthy && clusterctl member list | grep '^b3 .*witness'")
}
