package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"quorate/internal/harness/testenv"
)

// testInstaller runs the script behind "make install" with DESTDIR.
func testInstaller(t *testing.T, tar string) {
	dest := filepath.Join(t.TempDir(), "with space")
	run := func(script string) string {
		t.Helper()
		return sh(t, `export DESTDIR=$1 PREFIX=/opt/q/; installer=$PWD/../packaging/install; tar=$2
mkdir -p "$DESTDIR"; cd "$DESTDIR"; umask 077; `+script, dest, tar)
	}
	expect := func(script, want string) {
		t.Helper()
		if got := run(script); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
	empty := func(script string) {
		t.Helper()
		if got := run(script); got != "" {
			t.Errorf("%s: got %q, want nothing", script, got)
		}
	}

	for prefix, want := range map[string]string{"~/q": "not an absolute path", "/a b": "cannot be used in a systemd unit",
		"/a%n": "cannot be used in a systemd unit"} {
		expect(`if PREFIX='`+prefix+`' "$installer" "$tar"; then exit 1; fi`, want)
	}
	expect(`if "$installer" --remove; then exit 1; fi`, "nothing is installed")
	// A copy that fails leaves no file behind.
	empty(`mkdir -p opt/q; touch opt/q/sbin; if "$installer" "$tar" 2>/dev/null; then exit 1; fi
rm opt/q/sbin; find . -type f`)

	run(`"$installer" "$tar"`)
	empty(`find . -mindepth 2 -path './opt/q/*' ! -perm -o=r`)
	empty(`zcat -f etc/apparmor.d/* usr/local/lib/systemd/system/* opt/q/share/quorate/*.conf opt/q/share/man/*/* |
	grep -E '/usr/(s?bin/|\{s,\}bin/)cluster|/usr/share/(doc/)?quorate' || true`)
	empty(`find . -name '.?*'`)
	expect(`cat usr/local/lib/systemd/system/clusterd.service`, "\nExecStart=/opt/q/sbin/clusterd ")
	expect(`cat etc/apparmor.d/clusterd`, " /opt/q/{s,}bin/cluster{d,ctl,bgp} ")
	// All files but the one for lintian, and the manifest.
	run(`test "$(find . -type f | wc -l)" = "$(tar -tzf "$tar" | grep -vc '/$')"`)

	// An upgrade removes the files that the new version lacks. It keeps an edited file, every time.
	run(`touch opt/q/bin/former opt/q/bin/foreign; echo "0  /opt/q/bin/former" >>opt/q/share/quorate/manifest
echo '# mine' >>etc/apparmor.d/clusterd`)
	for range 2 {
		expect(`"$installer" "$tar"`, "kept "+dest+"/etc/apparmor.d/clusterd")
	}
	run(`test ! -e opt/q/bin/former; test -s opt/q/share/quorate/etc/apparmor.d/clusterd`)
	run(`"$installer" --remove; grep -x '# mine' etc/apparmor.d/clusterd`)
	const left = "./etc/apparmor.d/clusterd\n./opt/q/bin/foreign\n"
	if got := run(`find . -type f -o -name quorate | sort`); got != left {
		t.Errorf("after the removal: got %q, want %q", got, left)
	}
}

// testInstalled installs each form of a release on a host with systemd, as docs/install.md says,
// and uses it there. The hosts have neither the sources nor Go.
func testInstalled(t *testing.T, root, clone, deb, rpm, tar, nextRPM string) {
	testenv.Need(t, "make", "dpkg", "rpm", "setarch", "setpriv")
	all := freshHosts(t, "deb=192.0.2.1", "tar=192.0.2.2", "clone=192.0.2.3")
	home := filepath.Join(all.dir, "home")
	for _, file := range []string{deb, rpm, tar} {
		if err := os.Link(file, filepath.Join(home, filepath.Base(file))); err != nil {
			t.Fatal(err)
		}
	}
	sh(t, `mkdir "$1/next"; ln "$2" "$1/next/"`, home, nextRPM)
	if err := os.Rename(clone, filepath.Join(home, "clone")); err != nil {
		t.Fatal(err)
	}

	// Without IPVS on this machine, level auto boots a guest, which takes minutes on all three hosts.
	level := "vip"
	if os.Getenv("QUORATE_SOAK") != "" {
		level = "auto"
	}
	var wg sync.WaitGroup // the hosts mostly wait, so run more of them at once than t.Parallel would
	defer wg.Wait()
	for _, c := range []struct{ host, prefix, install, upgrade, remove string }{
		{"deb", "/usr", "dpkg -i *.deb", "dpkg -i *.deb", "dpkg -P quorate"},
		{host: "tar", prefix: "/usr", install: "tar -C / --no-same-owner --keep-directory-symlink -xzf *.tar.gz && " +
			"systemd-sysusers quorate.conf && systemd-tmpfiles --create quorate.conf && systemctl daemon-reload"},
		{"clone", "/opt/q", "make -C clone install PREFIX=/opt/q", "make -C clone install PREFIX=/opt/q",
			"make -C clone uninstall PREFIX=/opt/q"},
	} {
		test := func(t *testing.T) {
			h := &hosts{T: t, dir: all.dir}
			on := func(command string) { t.Helper(); h.must(c.host, command) }
			refused := func(command, message string) {
				t.Helper()
				on(fmt.Sprintf(`if %s >/tmp/out 2>&1; then false; else grep -E '%s' /tmp/out; fi || ! cat /tmp/out`,
					command, message))
			}
			// Hide the sources. A directory below /root or /tmp is not on the host at all.
			on("[ ! -e " + root + " ] || mount -t tmpfs tmpfs " + root + "; ! command -v go")

			const oldKernel, kernelMessage = "setarch --uname-2.6 ", "found Linux 2.6.*, need 4.18"
			if c.upgrade != "" {
				refused(oldKernel+c.install, kernelMessage)
				if c.host == "deb" {
					refused(oldKernel+"rpm --nodeps -i *.rpm", kernelMessage)
				}
				on("test ! -e " + c.prefix + "/sbin/clusterd && ! getent passwd quorate")
			}
			on(c.install + " && systemctl enable --now clusterd")
			ctl := c.prefix + "/bin/clusterctl"
			on(ctl + " init --name d1 --address $(ip -4 -br addr show eth0 | grep -o '192[0-9.]*') && " +
				"timeout 120 sh -c 'until " + ctl + " history; do sleep 0.2; done' && pgrep -u quorate")

			// A user who is not root, starts the program through a symbolic link, and has no sbin in PATH. The
			// kernel lets a user namespace mount /proc only if nothing covers a part of it.
			user := func(command string) string {
				return `unshare --mount sh -c 'mount -t proc proc /proc && mount -t tmpfs tmpfs /root && cd /tmp && ` +
					`exec setpriv --reuid 65534 --regid 65534 --clear-groups env -i HOME=/tmp PATH=/tmp/links:/usr/bin ` +
					command + `'`
			}
			on("mkdir -m 755 /tmp/links && ln -s " + ctl + " /tmp/links/")
			examples := c.prefix + "/share/doc/quorate/examples/"
			on("for f in " + examples + "*.conf; do export f; " + user(`clusterctl check "$f"`) + " || exit; done")
			on(user("clusterctl sim run -q --backend netns --slack 1s graceful-stop") + " | grep PASS")
			on(user("clusterctl demo --level " + level))
			on("echo 'clusterd --version && d2 clusterctl sim list' | " + ctl + " demo --shell | grep graceful-stop")

			if c.upgrade == "" {
				refused("make -C clone install", "another installation provides /usr/lib/systemd")
				on(c.install + " && systemctl reload quorate-scripts && clusterd --upgrade")
				return
			}
			if c.host == "clone" {
				refused("dpkg -i *.deb", "run make uninstall first")
			}
			// An upgrade only warns, and clusterd keeps its process.
			on(`pid=$(systemctl show -p MainPID clusterd) && ` + oldKernel + c.upgrade + ` >/tmp/out 2>&1 && ` +
				`grep '` + kernelMessage + `' /tmp/out && grep "process ${pid#*=} runs" /tmp/out || ! cat /tmp/out`)
			on(c.remove + " && ! systemctl is-active clusterd && test ! -e " + c.prefix + "/share/doc/quorate && " +
				"! ls /etc/systemd/system/*.wants/clusterd.service")
			if c.host == "deb" {
				// The rpm has the same scripts, but passes them other arguments.
				rpm := func(args string) {
					t.Helper()
					on("rpm --nodeps " + args + " >/tmp/out 2>&1 && ! grep 'scriptlet failed' /tmp/out || ! cat /tmp/out")
				}
				rpm("-i *.rpm")
				on("systemctl is-enabled clusterd && systemctl start clusterd && systemctl show -p MainPID clusterd >/tmp/pid")
				rpm("-U next/*.rpm")
				on("systemctl show -p MainPID clusterd | cmp - /tmp/pid")
				rpm("-e quorate")
				on("! systemctl is-active clusterd && ! ls /etc/systemd/system/*.wants/clusterd.service")
				return
			}
			on("test -s /var/lib/quorate/node.json && test -s /etc/quorate/policy && test ! -e /etc/apparmor.d/clusterd")
			on("cp -a clone /tmp/clone && chmod -R a+rX /tmp/clone")
			refused(user("make -C clone install"), "cannot write to /usr/local")
			on(user("make -C clone install PREFIX=/tmp/own") + " && rm -r /tmp/clone")
			on("test ! -e /tmp/own/lib && " + user("/tmp/own/bin/clusterctl sim list"))
		}
		wg.Go(func() { t.Run(c.host, test) })
	}
}

// TestPreinstall runs the platform check in a PID namespace whose process 1 has the given name,
// with stand-ins for uname and systemctl.
func TestPreinstall(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.Need(t, "unshare")
	const refuses, warns, accepts = "nothing was installed", "WARNING", ""
	for _, c := range []struct {
		init, kernel, systemd, prefix, args string
		verdict, text                       string
	}{
		{"systemd", "4.18.0-553.el8_10.x86_64", "239 (239-82.el8)", "", "1", accepts, ""},
		{"systemd", "4.19.0-27-amd64", "241 (241)", "", "install", accepts, ""},
		{"systemd", "10.1", "258~rc1", "", "install", accepts, ""},
		{"systemd", "4.17.19", "239", "", "install", refuses, "found Linux 4.17.19, need 4.18"},
		{"systemd", "4.9-custom", "239", "", "install 1.0 1.1", refuses, "found Linux 4.9-custom"},
		{"systemd", "3.10.0-1160.el7.x86_64", "219", "", "1", refuses, "found systemd 219, need 239"},
		{"systemd", "5.4.0-150-generic", "237", "", "install", refuses, "found systemd 237, need 239"},
		{"init", "4.9.0", "", "", "install", refuses, "found Linux 4.9.0"},
		{"init", "5.10.0", "232", "", "install", accepts, ""},
		{"systemd", "4.15.0", "237", "", "upgrade 1.0 1.1", warns, "found Linux 4.15.0"},
		{"systemd", "4.15.0", "237", "", "2", warns, "found systemd 237"},
		{"systemd", "4.15.0", "237", "", "abort-upgrade 1.1", accepts, ""},
		{"systemd", "4.15.0", "239", "QUORATE_SKIP_PLATFORM_CHECK=1", "install", warns, "found Linux 4.15.0"},
		// An image build, in a container and in a chroot.
		{"sh", "3.10.0", "", "", "install", warns, "found Linux 3.10.0"},
		{"sh", "6.1.0", "", "", "install", accepts, ""},
		{"systemd", "3.10.0", "239", `chroot "$1/root"`, "install", warns, "found Linux 3.10.0"},
	} {
		t.Run(fmt.Sprint(c.init, " ", c.kernel, " ", c.systemd, " ", c.args), func(t *testing.T) {
			dir := t.TempDir()
			sh(t, `cp package/preinstall "$1"; cd "$1"; ln -s /bin/sh "$2"; mkdir root
printf '#!/bin/sh\necho %s\n' "$3" >uname
printf '#!/bin/sh\n[ -n "%s" ] && echo "systemd %s" && echo +PAM 1\n' "$4" "$4" >systemctl
chmod +x uname systemctl`, dir, c.init, c.kernel, c.systemd)
			script := `PATH=$1:$PATH; ` + c.prefix + ` sh "$1/preinstall" ` + c.args + `; exit $?`
			if strings.HasPrefix(c.prefix, "chroot") {
				script = `mount -t tmpfs tmpfs "$1/root" && for d in bin lib lib64 usr proc dev "$1"; do
	[ ! -e "/$d" ] || mount --mkdir --bind "/$d" "$1/root/$d" || exit 9; done; ` + script
			}
			out, err := exec.Command("unshare", "--mount", "--pid", "--fork", "--mount-proc",
				filepath.Join(dir, c.init), "-c", script, "sh", dir).CombinedOutput()
			text := string(out)
			if (err != nil) != (c.verdict == refuses) || (text == "") != (c.verdict == accepts) ||
				!strings.Contains(text, c.verdict) || !strings.Contains(text, c.text) ||
				text != "" && !strings.Contains(text, "remedy: ") {
				t.Errorf("got %v, %q; want %q and %q", err, text, c.verdict, c.text)
			}
		})
	}
}
