package netnstests

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// withIPv6 gives a host the addresses fe80::HOST and fd09::HOST.
const withIPv6 = "sysctl -qw net.ipv6.conf.eth0.addr_gen_mode=1 net.ipv6.conf.eth0.disable_ipv6=0; " +
	"ip address add fe80::HOST/64 dev eth0 nodad; ip address add fd09::HOST/64 dev eth0 nodad"

// transports returns the lines of instances for each combination of family, destination, version, virtual MAC
// address and TTL.
func transports() (list []string) {
	const vip6 = "virtual_ipaddress {;fd07::#:1/112;};"
	type route struct{ peer, source string }
	for _, family := range []struct {
		lines, usualTTL string
		routes          []route
	}{
		{"version 2;", "255", []route{{"OTHER", ""}, {"192.168.2.1PEER", "192.168.2.1HOST"}}},
		{"version 3;", "255", []route{{"OTHER", ""}}},
		{vip6, "64", []route{{"fd09::PEER", "fd09::HOST"}, {"fe80::PEER", "fe80::HOST"}, {"fe80::PEER", ""}}},
	} {
		for _, vmac := range []string{"", "use_vmac;vmac_xmit_base;"} {
			list = append(list, family.lines+vmac)
			for _, r := range family.routes {
				lines := family.lines + vmac + either(r.source == "", "", "unicast_src_ip "+r.source+";")
				peer := func(limits string) string { return lines + "unicast_peer {;" + r.peer + limits + ";};" }
				list = append(list, peer(""), peer("")+"unicast_ttl 9", peer(" min_ttl 255")+"unicast_ttl 255",
					peer(" min_ttl "+family.usualTTL+" max_ttl "+family.usualTTL))
			}
		}
	}
	return list
}

// An unchanged file is accepted however its adverts travel, and the keepalived on the other host gets the same adverts
// as before.
func TestTakeOverTransports(t *testing.T) {
	t.Parallel()
	var unedited []settingEdit
	for all := transports(); len(all) > 0; all = all[2:] {
		unedited = append(unedited, settingEdit{a: all[0], b: all[1]})
	}
	for way, replace := range map[string]func(*comparison){
		"convert": func(c *comparison) { c.convert("d1", "") },
		"package": func(c *comparison) {
			pidFile := c.file("d1") + ".pid"
			c.startKeepalived("d1", c.keepalivedProgram(true), "--take-over", "-p", pidFile)
			c.eventually(20*time.Second, "the new daemon runs", func() string {
				return lacks(c.tryCtl("d1", "status", "--daemon", pidFile, "-o", "json").out, `"V0`)
			})
			c.ctl("d1", "take-over", "--daemon", pidFile)
		},
	} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			c := newComparison(t, nil, unedited, withIPv6)
			c.unnoticed(func(func()) {
				replace(c)
				time.Sleep(4 * time.Second) // longer than a master-down interval
			})
		})
	}
}

// No step ends a keepalived that a check looks for. The pair keeps its owner, and converts once the check is changed.
func TestCheckLooksForKeepalived(t *testing.T) {
	t.Parallel()
	const inline, inScript = `script "/usr/bin/pgrep -x keepalived"`, "script DIR/check"
	tracking := func(t *testing.T, block, track string) *road {
		r := newRoad(t, []string{"d1"}, "vrrp_instance", block+"\nvrrp_instance", "interface eth0",
			"interface eth0\n "+track+" {\n alive\n }")
		r.write("d1.conf", strings.ReplaceAll(string(readFile(r, r.file("d1"))), "DIR", r.dir))
		r.check(os.Chmod(r.write("check", "#!/bin/sh\nif ! pidof keepalived; then\n exit 1\nfi\n"), 0o755))
		return r
	}
	script := func(line string) string { return "vrrp_script alive {\n " + line + "\n timeout 20\n}" }
	t.Run("convert", func(t *testing.T) {
		t.Parallel()
		r := tracking(t, script(inScript), "track_script")
		r.elect(nil, "d1")
		r.undisturbed("d1", func() {
			r.expect(r.tryConvert("d1", ""), 4, "vrrp_script alive looks for keepalived", r.dir+"/check:2")
			r.write("check", "#!/bin/sh\npidof keepalived || pidof clusterd\n")
			r.convert("d1", "")
			r.steady(3*time.Second, "d1", vip, "d1")
		})
	})
	t.Run("push and take-over", func(t *testing.T) {
		t.Parallel()
		r := tracking(t, script(inScript), "track_script")
		r.elect(nil, "d1")
		r.form("d1")
		text := string(readFile(r, r.file("d1")))
		push := func(text string) result { return r.tryCtl("d1", "push", "--watch", "0", r.write("pushed.conf", text)) }
		r.undisturbed("d1", func() {
			r.expect(push(strings.Replace(text, "script "+r.dir+"/check", inline, 1)), 4, "looks for keepalived")
			r.expect(push(strings.NewReplacer("vrrp_script", "vrrp_track_process", "track_script", "track_process",
				"script "+r.dir+"/check\n timeout 20", "process keepalived").Replace(text)), 4, "looks for keepalived")
			r.write("check", "#!/bin/sh\ntrue\n")
			r.expect(push(text), 0)
			r.write("check", "#!/bin/sh\nps -C keepalived\n")
			r.expect(r.tryCtl("d1", "take-over"), 4, "keeps running", "looks for keepalived")
			r.expect(push(text+"# It blocks no other change.\n"), 0)
			r.steady(3*time.Second, "d1", vip, "d1")
		})
	})
	t.Run("stops keepalived", func(t *testing.T) {
		t.Parallel()
		r := tracking(t, script(inScript), "track_script")
		r.write("check", "#!/bin/sh\nif [ -e /run/dead ]; then killall keepalived; fi\n")
		r.elect(nil, "d1")
		r.undisturbed("d1", func() { r.expect(r.tryConvert("d1", ""), 4, "keeps running", "stops keepalived") })
	})
	t.Run("under the name keepalived", func(t *testing.T) {
		t.Parallel()
		r := tracking(t, script(inline), "track_script")
		r.elect(nil, "d1")
		r.undisturbed("d1", func() {
			pidFile := r.file("d1") + ".pid"
			// Under that name, clusterd looks for the member in the default state directory.
			private := "mount -t tmpfs lib /var/lib; ln -s " + r.stateDir("d1") + ` /var/lib/quorate; exec "$@"`
			r.startKeepalived("d1", "unshare", "--mount", "sh", "-ec", private, "sh", r.keepalivedProgram(true),
				"--take-over", "-p", pidFile)
			r.eventually(20*time.Second, "the new daemon joins", func() string {
				return lacks(r.tryCtl("d1", "status", "--daemon", pidFile, "-o", "json").out, `"MASTER"`)
			})
			r.ctl("d1", "take-over", "--daemon", pidFile)
			r.convert("d1", "")
			r.steady(3*time.Second, "d1", vip, "d1")
		})
	})
}

// A host that joins does not take the first member's IPv6 address for another router's. That depended on the order of
// two messages, so several pairs convert.
func TestConvertLeavesNoPeerLine(t *testing.T) {
	t.Parallel()
	for k, order := range [][2]string{{"d1", "d2"}, {"d2", "d1"}, {"d1", "d2"}, {"d2", "d1"}} {
		t.Run(fmt.Sprint(k), func(t *testing.T) {
			t.Parallel()
			r := newRoad(t, []string{"d1", "d2"}, "interface eth0", "interface eth0\n unicast_peer {\n OTHER\n }",
				"vrrp_instance WEB", `vrrp_sync_group BOTH {
    group {
        WEB
        WEB6
    }
}
vrrp_instance WEB6 {
    interface eth0
    virtual_router_id 52
    priority PRIORITY
    unicast_src_ip fd09::HOST
    unicast_ttl 255
    unicast_peer {
        fd09::PEER
    }
    virtual_ipaddress {
        fd09::240/64
    }
}
vrrp_instance WEB`)
			for host, other := range map[string]string{"d1": "d2", "d2": "d1"} {
				r.shellOn(host, strings.ReplaceAll(withIPv6, "HOST", host[1:]))
				r.edit(host, "OTHER", addresses[other])
				r.edit(host, "HOST", host[1:])
				r.edit(host, "PEER", other[1:])
			}
			r.elect(nil, "d1", "d2")
			r.undisturbed("d1", func() {
				r.convert(order[0], "")
				r.convert(order[1], order[0])
			})
			if text := r.ctl("d1", "get"); strings.Contains(text, " peer ") {
				t.Errorf("a member is still a peer:\n%s", text)
			}
		})
	}
}

// A reload fails if an edit that needs no other director waits behind one that does.
func TestReloadBehindWaitingEdit(t *testing.T) {
	t.Parallel()
	const oneVIP, twoVIPs = "192.168.2.240/24", "192.168.2.240/24\n        192.168.2.243/24"
	r := newRoad(t, []string{"d1", "d2"})
	r.elect(nil, "d1", "d2")
	r.convert("d1", "")
	r.convert("d2", "d1")
	r.edit("d1", oneVIP, twoVIPs)
	r.expect(r.reloadFile("d1"), 0, "waiting")
	r.edit("d1", "priority 150", "priority 100")
	r.expect(r.reloadFile("d1"), 7, "the new priority of vrrp_instance WEB is not in force", "on d2 too", "undo it here")
	r.edit("d1", twoVIPs, oneVIP)
	r.expect(r.reloadFile("d1"), 0, "active")
	r.owned(15*time.Second, "d2", vip, "d1", "d2")

	r.edit("d1", oneVIP, twoVIPs)
	r.expect(r.reloadFile("d1"), 0, "waiting")
	r.edit("d1", "delay 5", "delay 6")
	r.expect(r.reloadFile("d1"), 7, "the latest edit is not in force")
	r.edit("d2", oneVIP, twoVIPs)
	r.expect(r.reloadFile("d2"), 0, "active")
	r.shared("192.168.2.243/24", "@d1 garp_master_delay 6")
}

// Without systemd, leave cannot hide lvs_flush from the starting keepalived.
func TestLeaveRefusesFlush(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"}, "script_user root", "script_user root\n lvs_flush")
	r.elect(nil, "d1")
	r.convert("d1", "")
	r.expect(r.tryCtl("d1", "leave", r.file("d1")), 7, "would obey lvs_flush", "Delete that line")
	r.edit("d1", " lvs_flush\n", "")
	r.expect(r.reloadFile("d1"), 0, "active")
	r.expect(r.tryCtl("d1", "leave", r.file("d1")), 7, "no systemd: start keepalived")
}

// No search finds every check that needs keepalived. The second host must then keep its keepalived, which serves.
func TestJoinKeepsLastWorkingKeepalived(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1", "d2"}, "vrrp_instance", "vrrp_script alive {\n script DIR/check\n timeout 20\n}\nvrrp_instance",
		"interface eth0", "interface eth0\n track_script {\n alive\n }")
	for _, h := range []string{"d1", "d2"} {
		r.write(h+".conf", strings.ReplaceAll(string(readFile(r, r.file(h))), "DIR", r.dir))
	}
	r.check(os.Chmod(r.write("check", "#!/bin/sh\nfor p in /proc/[0-9]*; do\n read name <$p/comm\n"+
		` case $name in keepalive?) [ $p/ns/net -ef /proc/self/ns/net ] && exit 0; esac`+"\ndone\nexit 1\n"), 0o755))
	r.elect(nil, "d1", "d2")
	r.convert("d1", "")
	r.owned(20*time.Second, "d2", vip, "d1", "d2")
	if got := r.tryConvert("d2", "d1"); got.code == 0 || got.mismatch([]string{"in FAULT on d1", "keepalived keeps running"}) != "" {
		t.Errorf("join --convert: %v", got)
	}
	r.steady(4*time.Second, "d2", vip, "d1", "d2")

	r.write("check", "#!/bin/sh\ntrue\n")
	r.owned(20*time.Second, "d1", vip, "d1", "d2")
	r.convert("d2", "d1")
}

// "init_file overwrite" applies when keepalived starts. A conversion must keep the value that was written since.
func TestConvertKeepsTrackFile(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"}, "vrrp_instance", "track_file less {\n file DIR/less\n init_file 0 overwrite\n}\nvrrp_instance",
		"interface eth0", "interface eth0\n track_file {\n less weight -1\n }")
	r.write("d1.conf", strings.ReplaceAll(string(readFile(r, r.file("d1"))), "DIR", r.dir))
	r.elect(nil, "d1")
	file := r.write("less", "7\n")
	r.convert("d1", "")
	r.steady(2*time.Second, "d1", vip, "d1")
	if now := string(readFile(r, file)); now != "7\n" {
		t.Errorf("the file has %q", now)
	}
}

// An unrelated keepalived on the host has not initialised this daemon's files, so "init_file overwrite" applies.
func TestTrackFileIsInitialisedBesideOtherDaemon(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"})
	r.elect(nil, "d1")
	file := r.write("less", "7\n")
	conf := r.write("other.conf", "track_file less {\n file "+file+"\n init_file 0 overwrite\n}\nvrrp_instance OTHER {\n interface eth0\n"+
		" virtual_router_id 99\n priority 100\n virtual_ipaddress {\n 192.168.2.249\n }\n track_file {\n less\n }\n}\n")
	r.standalone("d1", conf)
	r.eventually(10*time.Second, "the file is overwritten", func() string { return lacks(string(readFile(r, file)), "0") })
}
