package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// An operator's push must not reach root's keepalived past the script policy.
func TestLeaveObeysScriptPolicy(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"})
	r.elect(nil, "d1")
	r.convert("d1", "")
	own, policy := string(readFile(r, r.file("d1"))), filepath.Join(r.stateDir("d1"), "policy")
	strict := readFile(r, policy)

	// As if the host had been down at the push, it runs a configuration that its policy forbids.
	script := r.write("pushed.sh", "#!/bin/sh\n")
	r.check(os.Chmod(script, 0o755))
	r.check(os.WriteFile(policy, append([]byte("run "+script+"\n"), strict...), 0o644))
	victim := r.write("victim", "precious")
	pushed := strings.NewReplacer("script_user root", "script_user root\nreload_file "+victim,
		"vrrp_instance", "vrrp_script port {\nscript \"</dev/tcp/127.0.0.1/1\"\n}\nvrrp_instance",
		"interface eth0", "interface eth0\nnotify_fault "+script).Replace(r.ctl("d1", "get", "--show-secrets"))
	r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", pushed))
	r.check(os.WriteFile(policy, strict, 0o644))

	r.expect(r.tryCtl("d1", "leave", "--force", r.file("d1")), 4, "pushed.conf:", "script policy", script)
	if now := string(readFile(r, r.file("d1"))); now != own {
		t.Fatalf("the refused command has written\n%s", now)
	}

	r.check(os.WriteFile(policy, append([]byte("run "+script+"\n"), strict...), 0o644))

	// The policy allows these lines as quorate reads them, but keepalived would run a program of the operator's choice.
	for hidden, finding := range map[string]string{
		`dbus_service_name "` + strings.Repeat("x", 1001) + ` startup_script /bin/evil #"`: "as two lines",
		"}\nvrrp_script hidden {\nscript \"</dev/tcp/127.0.0.1/1 ;/bin/evil\"":             "to a shell",
	} {
		tricky := strings.Replace(pushed, "reload_file "+victim, hidden, 1)
		r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", tricky))
		r.expect(r.tryCtl("d1", "leave", "--force", r.file("d1")), 4, "pushed.conf:", finding)
		r.expect(r.tryCtl("d1", "reload", "--from-cluster", r.file("d1")), 4, finding)
		if now := string(readFile(r, r.file("d1"))); now != own {
			t.Fatalf("the refused command has written\n%s", now)
		}
	}
	r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", pushed))
	r.expect(r.tryCtl("d1", "leave", r.file("d1")), 7, "no systemd: start keepalived")
	r.restartKeepalived("d1")
	r.expect(r.tryCtl("d1", "leave", r.file("d1")), 0, "has left the cluster")
	if now := string(readFile(r, r.file("d1"))); !strings.Contains(now, script) || string(readFile(r, victim)) != "precious" {
		t.Errorf("keepalived runs\n%s", now)
	}
}

// Without clusterd nobody can edit a refused configuration, so --force leaves the host with its own file.
func TestLeaveWithRefusedFileAndNoDaemon(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"})
	r.elect(nil, "d1")
	r.convert("d1", "")
	own := string(readFile(r, r.file("d1")))
	pushed := strings.Replace(r.ctl("d1", "get", "--show-secrets"), "script_user root",
		"script_user root\nrouter_id "+strings.Repeat("x", 1100), 1)
	r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", pushed))
	r.end("d1", "clusterd", termSignal)
	// Without clusterd, leave knows only the default state directory.
	clusterctl := r.write("clusterctl", `#!/bin/sh
exec unshare -m sh -ec 'mount -t tmpfs none /var/lib; mkdir /var/lib/quorate; mount --bind "$0" /var/lib/quorate
exec "$@"' `+r.stateDir("d1")+" "+r.director("d1").Clusterctl+` "$@"`)
	r.check(os.Chmod(clusterctl, 0o755))
	leave := func(flags ...string) result {
		return r.tryCtlOf(clusterctl, "d1", append([]string{"leave", r.file("d1")}, flags...)...)
	}
	r.expect(leave(), 4, "as two lines", "clusterd, which is down", "--force")
	r.expect(leave("--force"), 7, "as it is", "no systemd: start keepalived")
	r.startKeepalived("d1")
	r.owned(20*time.Second, "d1", vip, "d1")
	r.expect(leave("--force"), 0)
	if now := string(readFile(r, r.file("d1"))); now != own {
		t.Errorf("keepalived runs\n%s", now)
	}
}
