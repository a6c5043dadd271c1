package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// follow runs the command that comes after a lead in an output, up to a semicolon or the end.
func (r *road) follow(host string, got result, lead string) result {
	r.Helper()
	_, command, found := strings.Cut(strings.Join(strings.Fields(got.out+got.err), " "), lead+"clusterctl ")
	if !found {
		r.Fatalf("no %q in %v", lead, got)
	}
	command, _, _ = strings.Cut(command, ";")
	command, _, _ = strings.Cut(command, ". ")
	return r.tryCtl(host, strings.Fields(command)...)
}

// pushEdit pushes the cluster's configuration with replacements.
func (r *road) pushEdit(replace ...string) {
	r.Helper()
	text := strings.NewReplacer(replace...).Replace(r.ctl("d1", "get", "--show-secrets"))
	r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", text))
}

// After a rollback or a push, status and reload say that the files are not what runs, and each printed remedy ends that.
func TestFileDiffersFromCluster(t *testing.T) {
	t.Parallel()
	const toFile, toCluster = "to update the file: ", "to apply the whole file instead: "
	r := newRoad(t, []string{"d1", "d2"}, "first", "0ld")
	r.elect(nil, "d1", "d2")
	agree := func() {
		t.Helper()
		for _, d := range []string{"d1", "d2"} {
			r.expect(r.reloadFile(d), 0, "unchanged")
		}
		r.eventually(10*time.Second, "the remarks end", func() string {
			if st := r.ctl("d1", "status"); strings.Contains(st, ".conf") || !strings.HasPrefix(st, "HEALTHY") {
				return st
			}
			return ""
		})
	}
	r.undisturbed("d1", func() {
		r.convert("d2", "")
		r.convert("d1", "d2")
		r.pushEdit("global_defs {", "cluster {\n    flows off\n}\nglobal_defs {")
		agree()

		// A new password is rolled back.
		for _, d := range []string{"d1", "d2"} {
			r.edit(d, "auth_pass 0ld", "auth_pass n3w")
			r.expect(r.reloadFile(d), 0)
		}
		agree()
		r.ctl("d1", "rollback", "--watch", "0", "--to", "3")
		r.statusSays("d2", "HEALTHY", "d1.conf on d1: the file differs", "d2.conf on d2: the file differs", "auth_pass")
		r.edit("d1", "n3w", "n3w") // a role writes the same file
		refused := r.reloadFile("d1")
		r.expect(refused, 7, "is not what runs", "auth_pass")
		r.healthy("d1")
		if all := refused.err + r.ctl("d1", "status", "-o", "json"); strings.Contains(all, "0ld") || strings.Contains(all, "n3w") {
			t.Errorf("a password is shown:\n%s", all)
		}
		r.expect(r.follow("d1", refused, toCluster), 0, "waiting", "with --force")
		r.expect(r.follow("d2", r.tryCtl("d2", "push", r.file("d2")), "To apply the file to this host: "), 0, "active")
		r.shared("auth_pass n3w", "flows off", "@d1 priority 150", "@d2 priority 140")
		agree()

		// A push stays through an edit of another line, and can be written to the files.
		r.pushEdit("delay 5", "delay 9", "n3w", "pushed")
		r.edit("d2", "priority 140", "priority 130")
		r.expect(r.tryCtl("d2", "reload", "--force", r.file("d2")), 0, "active", "lacks", "garp_master_delay")
		r.edit("d1", "n3w", "third")
		conflict := r.reloadFile("d1")
		r.expect(conflict, 7, "different values for auth_pass")
		before := string(readFile(r, r.file("d1")))
		r.expect(r.follow("d1", conflict, toFile), 0, "written")
		if kept := string(readFile(r, r.file("d1")+".before-reload")); kept != before {
			t.Errorf("the previous file is now:\n%s", kept)
		}
		r.expect(r.tryCtl("d2", "reload", "--from-cluster", r.file("d2")), 0, "written")
		r.expect(r.tryCtl("d2", "reload", "--from-cluster", r.file("d2")), 0, "unchanged")
		r.shared("garp_master_delay 9", "auth_pass pushed", "@d2 priority 130")
		agree()

		// Writing the file withdraws an edit that waits.
		r.edit("d1", "auth_pass pushed", "auth_pass fourth")
		r.expect(r.reloadFile("d1"), 0, "waiting")
		r.expect(r.tryCtl("d1", "reload", "--from-cluster", r.file("d1")), 0, "written")
		r.edit("d2", "auth_pass pushed", "auth_pass fourth")
		r.expect(r.reloadFile("d2"), 0, "waiting")
		r.check(os.Remove(r.file("d2")))
		r.expect(r.tryCtl("d2", "reload", "--from-cluster", r.file("d2")), 0, "written")
		agree()

		// --force decides a conflict.
		r.pushEdit("priority 130", "priority 120")
		r.edit("d2", "priority 130", "priority 110")
		r.expect(r.follow("d2", r.reloadFile("d2"), toCluster), 0, "active", "before this reload")
		r.shared("@d2 priority 110")
		agree()

		// A push gets nothing into root's file that the host does not allow.
		before = string(readFile(r, r.file("d1")))
		r.pushEdit("script_user root", "script_user root\n    reload_file "+r.dir+"/reloading")
		r.expect(r.tryCtl("d1", "reload", "--from-cluster", r.file("d1")), 4, "reload_file names a path")
		r.pushEdit("reload_file "+r.dir+"/reloading", "", "delay 9", "delay 8")
		policy := filepath.Join(r.stateDir("d1"), "policy")
		allowed := readFile(r, policy)
		r.check(os.WriteFile(policy, nil, 0o644))
		r.expect(r.tryCtl("d1", "reload", "--from-cluster", r.file("d1")), 4, "script policy")
		r.check(os.WriteFile(policy, allowed, 0o644))
		if now := string(readFile(r, r.file("d1"))); now != before {
			t.Errorf("a refused command has changed the file:\n%s", now)
		}
	})

	// Without quorum, the file wins as a local change, which the next reload shares.
	r.end("d2", "clusterd", termSignal)
	r.statusSays("d1", "NO QUORUM")
	r.expect(r.tryCtl("d1", "reload", "--force", r.file("d1")), 0, "local change")
	r.clusterd("d2")
	r.ready("d1", "d1", "d2")
	r.expect(r.reloadFile("d1"), 0, "active")
	r.shared("@d1 garp_master_delay 9", "@d2 garp_master_delay 8")
}

// Halfway through a conversion, the member is in FAULT while keepalived on the other host serves.
func TestFaultBesideKeepalived(t *testing.T) {
	t.Parallel()
	broken := filepath.Join(t.TempDir(), "broken")
	for name, member := range map[string]string{"owner": "d1", "backup": "d2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broken, other := broken+member, map[string]string{"d1": "d2", "d2": "d1"}[member]
			r := newRoad(t, []string{"d1", "d2"})
			r.edit(member, "vrrp_instance WEB {", "vrrp_script up {\n    script \""+r.script("up.sh", "test ! -e "+broken)+
				"\"\n}\nvrrp_instance WEB {\n    track_script {\n        up\n    }")
			r.elect(nil, "d1", "d2")
			r.convert(member, "")
			r.check(os.WriteFile(broken, nil, 0o644))
			r.owned(10*time.Second, other, vip, "d1", "d2")
			r.comesToPrint(10*time.Second, member, "status --check", "DEGRADED: WEB: "+member+" cannot become owner")
			r.prints(member, "status", 0, addresses[other], "!NO OWNER", "!not a cluster member")
			r.kill(other)
			r.comesToPrint(10*time.Second, member, "status --check", "CRITICAL", "NO OWNER")
		})
	}
}

// A new host with the highest priority lacks a script, or the policy line for it. It leaves the VIP to the owner until
// it can run the script, but takes over from a dead owner.
func TestJoinWithoutScripts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, lines          string
		forbidden, ownerDies bool
	}{
		{"missing check", "track_script {\n@d1 check\n}", false, false},
		{"forbidden notify", "state MASTER\nnotify_master SCRIPT", true, false},
		{"dead owner", "notify SCRIPT", true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := &road{world: newWorld(t, "client", "d1", "d2")}
			r.calls = r.write("calls", "")
			script := filepath.Join(r.dir, "script.sh")
			if c.forbidden {
				r.script("script.sh", "true")
			}
			r.formServing(r.write("first.conf", strings.ReplaceAll("@d1 vrrp_script check {\n@d1 script SCRIPT\n@d1 }\n"+
				"vrrp_instance WEB {\ninterface eth0\nvirtual_router_id 51\nadvert_int 0.5\nversion 3\n@d1 priority 150\n"+
				"@d2 priority 100\nvirtual_ipaddress {\n192.168.2.240/24\n}\n"+c.lines+"\n}\n", "SCRIPT", script)), "d2")
			r.web("d2")
			policy := filepath.Join(r.stateDir("d1"), "policy")
			r.undisturbed("d2", func() {
				r.ctl("d1", "join", strings.TrimSpace(r.ctl("d2", "token", "create")), "--name", "d1",
					"--address", r.address("d1"), "--state-dir", r.stateDir("d1"))
				if c.forbidden {
					r.check(os.WriteFile(policy, nil, 0o644))
				}
				r.clusterd("d1")
				r.statusSays("d2", "d1 !script.disabled", "cannot run "+script, "clusterctl doctor")
				r.steady(3*time.Second, "d2", vip, "d1", "d2")
			})
			r.web("d1")
			switch {
			case c.ownerDies:
				r.end("d2", "clusterd", syscall.SIGTERM)
				r.owned(3*time.Second, "d1", vip, "d1", "d2")
			case c.forbidden:
				r.check(os.Remove(policy))
			default:
				r.script("script.sh", "true")
			}
			r.owned(20*time.Second, "d1", vip, "d1", "d2")
		})
	}
}
