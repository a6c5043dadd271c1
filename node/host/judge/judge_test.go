package judge

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/conffile"
	"quorate/node/host/hosttest"
	"quorate/node/host/statedir"
)

// What a director lacks for a configuration is found where the file names it: interfaces, networks,
// programs.
func TestJudge(t *testing.T) {
	testenv.NeedRoot(t)
	if scriptpolicy.InUserNamespace() {
		t.Skip("needs root: whom scripts run as is judged")
	}
	// Not in a temporary directory: nobody but root may change what lies above the scripts.
	dir, err := os.MkdirTemp("/root", "judge")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string, mode os.FileMode) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	write("good.sh", "#!/bin/sh\nexit 0\n", 0o755)
	write("plain.sh", "#!/bin/sh\nexit 0\n", 0o644)
	write("mine.sh", "#!/bin/sh\nexit 0\n", 0o700)
	write("open.sh", "#!/bin/sh\nexit 0\n", 0o777)
	write("loose.sh", "exit 0\n", 0o666)
	write("dos.sh", "#!/bin/sh\r\nexit 0\r\n", 0o755)
	write("perl.sh", "#!/opt/nowhere/perl -w\n", 0o755)
	have := map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("10.0.0.11/24")}, "eth1": nil,
		"lo": {netip.MustParsePrefix("10.255.0.1/32")}}
	const secure = "global_defs { enable_script_security\n script_user root }\n"
	instance := func(lines string) string {
		return secure + "vrrp_instance V { interface eth0\n virtual_router_id 5\n virtual_ipaddress { 10.0.0.1/24 }\n" +
			lines + "}\n"
	}
	service := func(lines string) string {
		return secure + "virtual_server 10.0.0.1 80 { lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.0.0.2 80 {\n" + lines + "} }\n"
	}
	for _, c := range []struct{ name, conf, want string }{
		{"nothing is wrong", instance("notify DIR/good.sh"), ""},
		{"interface", strings.Replace(instance(""), "eth0", "eth9", 1), `d1 has no interface "eth9" [no-such-interface]`},
		{"interface that may come later", "global_defs { dynamic_interfaces }\n" + strings.Replace(instance(""), "eth0", "eth9", 1), ""},
		{"tracked interface", instance("track_interface { eth8 }"), `d1 has no interface "eth8" [no-such-interface]`},
		{"interface of an address", instance("virtual_ipaddress_excluded { 10.0.0.9/24 dev eth7 }"),
			`d1 has no interface "eth7" [no-such-interface]`},
		{"source address", instance("mcast_src_ip 10.0.0.12"),
			"d1 has no address 10.0.0.12 to send adverts from, so vrrp_instance V would be in FAULT [no-source-address]"},
		{"source address of a peer", instance("@d1 unicast_src_ip 10.0.0.12\nunicast_peer { 10.0.0.13 }"), "d1 has no address 10.0.0.12"},
		{"source address that is there", instance("unicast_src_ip 10.0.0.11\nunicast_peer { 10.0.0.13 }"), ""},
		{"source address on lo", instance("unicast_src_ip 10.255.0.1\nunicast_peer { 10.0.0.13 }"), ""},
		{"source address that is to be on the interface",
			instance("track_src_ip\nunicast_src_ip 10.255.0.1\nunicast_peer { 10.0.0.13 }"),
			"d1 has no address 10.255.0.1"},
		{"source address that may come later", "global_defs { dynamic_interfaces }\n" + instance("mcast_src_ip 10.0.0.12"), ""},
		{"interface without an address", strings.Replace(instance(""), "eth0", "eth1", 1),
			"eth1 on d1 has no IPv4 address for the adverts of vrrp_instance V"},
		{"interface without an address of the family", strings.Replace(instance(""), "10.0.0.1/24", "fd00::1/64", 1),
			"eth0 on d1 has no link-local IPv6 address"},
		{"network of an address", strings.Replace(instance(""), "10.0.0.1/24", "10.0.9.1", 1),
			"10.0.9.1 is not in any subnet of eth0 (10.0.0.0/24)"},
		{"missing", instance("notify DIR/none.sh"), "script DIR/none.sh does not exist on d1 [script-missing]"},
		{"missing in PATH", instance("notify nosuchprogram"), "script nosuchprogram does not exist on d1 [script-missing]"},
		{"a word of the shell", instance("notify \"[[ -f /x ]] && exit 1\""),
			`"[[" is shell syntax rather than a program, so d1 cannot run it [script-missing]; move the command into`},
		{"not executable", instance("notify_master DIR/plain.sh"), "script DIR/plain.sh is not executable " +
			"on d1 [script-not-runnable]"},
		{"not executable by its user", instance(`notify_fault "DIR/mine.sh now" nobody`),
			"script DIR/mine.sh is not executable by its user on d1 [script-not-runnable]"},
		{"a directory", instance("notify_backup DIR"), "script DIR is not executable on d1 " +
			"[script-not-runnable]"},
		{"no such user", instance(`notify_stop "DIR/good.sh" nosuchuser`), `the command's user does not exist on this host [script-missing]`},
		{"nobody to run scripts as", strings.Replace(instance("notify DIR/good.sh"), "script_user root",
			"script_user nosuchuser", 1),
			`scripts without an explicit user cannot be run on d1: ` +
				`user "nosuchuser" does not exist on this host [unknown-user]`},
		{"written on Windows", instance("notify DIR/dos.sh"),
			`script DIR/dos.sh needs the interpreter "/bin/sh\r", which does not exist on d1 [script-not-runnable]`},
		{"no interpreter", instance("notify DIR/perl.sh"),
			`needs the interpreter "/opt/nowhere/perl", which does not exist on d1 [script-not-runnable]`},
		{"others may write it", instance("notify DIR/open.sh"),
			"enable_script_security forbids running DIR/open.sh as root on d1: " +
				"DIR/open.sh is not owned by root, or is writable by others [unsafe-script]"},
		{"others may write it, but it is not root that runs it", instance("notify DIR/open.sh nobody"), ""},
		{"others may write what it runs", instance("notify \"/bin/sh DIR/loose.sh\""),
			"/bin/sh runs DIR/loose.sh as root on d1, but other users can modify that file: DIR/loose.sh is not owned by root, or is writable by others [unsafe-argument]"},
		{"others may write the second that it runs",
			instance("notify_master \"/usr/bin/env DIR/good.sh\"\n notify \"/usr/bin/env DIR/open.sh\""),
			"/usr/bin/env runs DIR/open.sh as root"},
		{"others may write what it reads", instance("notify \"DIR/good.sh DIR/loose.sh\""), ""},
		{"without security", strings.Replace(instance("notify DIR/open.sh"), "enable_script_security", "", 1),
			"script DIR/open.sh runs as root on d1, but other users can modify the script"},
		{"security is not asked for, and no script is here", strings.Replace(instance("notify DIR/none.sh"),
			"enable_script_security", "", 1), "warning: enable_script_security is not set"},
		{"keepalived drops the script", strings.Replace(instance("notify DIR/good.sh"), "script_user root", "", 1),
			"One of them is at k:"},
		{"keepalived drops the script, and why",
			strings.Replace(instance("notify DIR/good.sh"), "script_user root", "", 1),
			`d1 has no "keepalived_script" account, so quorate runs scripts as root`},
		{"security is not asked for", strings.Replace(instance("notify DIR/good.sh"), "enable_script_security", "", 1),
			"info: enable_script_security is not set"},
		{"a tracked script", "vrrp_script c { script DIR/plain.sh }\n" + instance("track_script { c }"),
			"[script-not-runnable]; chmod +x DIR/plain.sh (until this is fixed, VRRP instances ignore this vrrp_script, as in keepalived)"},
		{"a check", service("MISC_CHECK { misc_path DIR/plain.sh }"),
			"script DIR/plain.sh is not executable on d1 [script-not-runnable]; chmod +x DIR/plain.sh (" +
				"until this is fixed, the check is skipped and its real servers stay in service"},
		{"a check from an address that is there", service("TCP_CHECK { bindto 10.0.0.11\n bind_if eth1 }"), ""},
		{"a check from another director's address", service("TCP_CHECK { bindto 10.0.0.12 }\n HTTP_GET { bindto 10.0.0.12\n url { path / } }"),
			"d1 has no address 10.0.0.12, so the health checks that bind to it could not run [no-check-source]; set the address per director: @"},
		{"one host of an SMTP_CHECK", service("SMTP_CHECK { host { connect_ip 10.0.0.2\n bindto 10.0.0.12 } }"), "d1 has no address 10.0.0.12"},
		{"a check over an interface that is not there", service("TCP_CHECK { bind_if eth9 }"),
			`d1 has no interface "eth9", so the health checks that bind to it`},
		{"a check from a virtual address", instance("") + service("TCP_CHECK { bindto 10.0.0.1 }"),
			"use VIP 10.0.0.1 as their source address, so they cannot run whenever d1 is a backup"},
		{"a check that is made only with the virtual address",
			instance("") + strings.Replace(service("TCP_CHECK { bindto 10.0.0.1 }"), "lb_algo",
				"ha_suspend\n lb_algo",
				1), ""},
		{"a regex", service("HTTP_GET {\n url {\n path /\n regex o(?R)k\n }\n }"), `error: regex "o(?R)k" cannot be used`},
		{"a pipe's reader", secure + "global_defs { vrrp_notify_fifo /run/f\n vrrp_notify_fifo_script DIR/none.sh }\n", "[script-missing]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := strings.ReplaceAll(c.conf, "DIR", dir)
			cfg, _, _ := config.LintTree("k", config.Files{"k": text}, config.Options{ConfigID: "d1"})
			var got []string
			for _, d := range All(cfg, have, "d1") {
				if d.Line == 0 || d.File.String() != "k" {
					t.Errorf("no place: %+v", d)
				}
				got = append(got, d.String()+"; "+d.Hint)
			}
			want := strings.ReplaceAll(c.want, "DIR", dir)
			switch all := strings.Join(got, "\n"); {
			case want == "" && len(got) > 0, want != "" && !strings.Contains(all, want):
				t.Errorf("want %q, got\n%s", want, all)
			case len(got) > 2:
				t.Errorf("more than one finding about one mistake:\n%s", all)
			}
		})
	}
}

// A file of many services names a program often; it is judged once.
func TestProgramsOnce(t *testing.T) {
	var b strings.Builder
	for i := range 100 {
		fmt.Fprintf(&b, "virtual_server 10.0.0.1 %d { lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.0.0.2 80 { MISC_CHECK { misc_path \"/nowhere/check %d\" } } }\n", i+1, i)
	}
	b.WriteString("global_defs { enable_script_security\n script_user root }\n")
	cfg, _, _ := config.LintTree("k", config.Files{"k": b.String()}, config.Options{ConfigID: "d1"})
	if found := programs(ErrandsOf(cfg), "d1"); len(found) != 1 || found[0].Line != 4 {
		t.Errorf("want one finding on line 4, got\n%s", found.Text(nil))
	}
}

// TestExamplesPassThePolicy: what a new cluster allows is enough for ordinary files. A file that
// wants more is told what to do.
func TestExamplesPassThePolicy(t *testing.T) {
	path, err := statedir.WritePolicy(t.TempDir(), false)
	hosttest.Must(t, err)
	files, err := filepath.Glob("../../../examples/*.conf")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, f := range files {
		cfg, ds := config.Parse(f, conffile.Source{}, config.Options{ConfigID: "d1"})
		if ds.HasErrors() {
			t.Fatal(f, ds)
		}
		for _, d := range Forbidden(ErrandsOf(cfg), scriptpolicy.New(path), "d1") {
			t.Errorf("%s: %s", f, d)
		}
	}
	cfg, _ := config.Parse("k.conf", config.Files{"k.conf": `global_defs {
    notify_fifo /etc/cron.d/x
}
vrrp_track_file boom {
    file /etc/shadow
    init_file 0 overwrite
}
track_file digits {
    file /root/pin
}
SSL {
    certificate /var/lib/quorate/node.key
    key /etc/ssl/private/web.key
}
vrrp_script chk {
    script "/usr/bin/curl -o /etc/cron.d/x http://192.0.2.1/"
}
virtual_server 192.0.2.1 80 {
    quorum_up "/bin/sh -c id"
    real_server 192.0.2.2 80 {
        notify_down "/bin/sh -c id -x"
        MISC_CHECK {
            misc_path "/usr/bin/env id"
        }
    }
}
vrrp_sync_group -9 {
    group {
        -f/etc/shadow
    }
    notify "/usr/bin/killall -0 x"
}
vrrp_instance -f/etc/shadow {
    notify "/usr/bin/dig @192.0.2.1"
}
vrrp_instance VI_1 {
    notify "/usr/bin/dig @192.0.2.1"
}
`}, config.Options{ConfigID: "d1"})
	var got []string
	for _, d := range Forbidden(ErrandsOf(cfg), scriptpolicy.New(path), "d1") {
		got = append(got, fmt.Sprint(d.Line))
		if d.Severity != config.Error ||
			!strings.Contains(d.Hint, "as root on that director: ") && !strings.Contains(d.Hint, "/etc/keepalived/") {
			t.Errorf("%s: %s", d, d.Hint)
		}
	}
	slices.Sort(got)
	if want := []string{"12", "13", "16", "19", "2", "21", "23", "31", "34", "5", "9"}; !slices.Equal(got,
		want) {
		t.Errorf("findings in lines %v, want %v", got, want)
	}
}

// TestForbiddenIsNotLookedAt: whoever pushes learns nothing of a file that the policy does not let
// him run, not even whether there is one.
func TestForbiddenIsNotLookedAt(t *testing.T) {
	dir := t.TempDir()
	path, err := statedir.WritePolicy(dir, false)
	hosttest.Must(t, err)
	hosttest.Must(t, os.WriteFile(dir+"/there", []byte("#!/secret/interpreter\n"), 0o700))
	policy := scriptpolicy.New(path)
	for _, name := range []string{"there", "none"} {
		for _, user := range []string{"", " no-such-user"} {
			cfg, _ := config.Parse("k", config.Files{"k": "vrrp_script c {\n script \"" + dir + "/" + name + "\"" +
				user + "\n}\n"}, config.Options{})
			found := slices.DeleteFunc(Lacking(ErrandsOf(cfg), policy, "d1"),
				func(d config.Diagnostic) bool { return d.Code == CodeNoSecurity })
			if len(found) != 1 || found[0].Code != CodeForbidden {
				t.Errorf("%s%s: %s", name, user, found.Text(nil))
			}
		}
	}
}
