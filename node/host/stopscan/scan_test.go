package stopscan

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorate/config"
)

// find returns the position of the Stop, or "", for a command and the files of a director.
func find(t *testing.T, files map[string]string, argv ...string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mkfifo(dir+"/fifo", 0o600); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(dir+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	script := &config.Script{Command: config.Command{Argv: argv, Pos: config.At("k.conf", 9, 0)}}
	for _, s := range Find([]*config.Script{script}, func(p string) string { return filepath.Join(dir, p) }) {
		return s.At.String()
	}
	return ""
}

func TestCommands(t *testing.T) {
	t.Parallel()
	for want, list := range map[string][]string{
		"/check:3": {
			"systemctl stop keepalived", "sudo -n /usr/bin/systemctl stop keepalived.service >/dev/null 2>&1",
			"sudo -u root service keepalived stop", "/etc/init.d/keepalived stop", "killall -9 keepalived",
			"pkill -f 'keepalived'", "kill $(cat /run/keepalived.pid)", "kill -TERM `pidof keepalived`",
			`/bin/kill -s 15 "$(pgrep -o keepalived)"`, "systemctl disable --now keepalived",
			"ps ax | grep keepalived | awk '{print $1}' | xargs -r kill -9", "p=$(pidof keepalived); kill $p",
			"S=keepalived; systemctl stop ${S}", `STOP="service keepalived stop"; $STOP`,
			"[ $# -eq 0 ] || { timeout 5 systemctl stop \\\n keepalived; }", "if ! true; then pkill keepalived; fi",
			`bash -c "systemctl stop keepalived"`, "for p in $(pidof keepalived); do kill $p; done",
			"systemctl stop keepalived>/dev/null # why", "pkill -F /run/keepalived.pid",
		},
		"": {
			"# systemctl stop keepalived", "true # ; killall keepalived", `echo "down; systemctl stop keepalived"`,
			"logger systemctl stop keepalived", "killall -0 keepalived", "pkill -HUP keepalived",
			"kill -s USR1 $(cat /run/keepalived.pid)", "systemctl status keepalived", "systemctl stop nginx",
			"systemctl stop keepalived-exporter", "kill $(cat /etc/keepalived/nginx.pid)", "pidof keepalived || kill $x",
			"pkill -f /etc/keepalived/probe.sh", "ssh other systemctl stop keepalived", "/check", "/fifo",
			"cat <<-'EOF'\nsystemctl stop keepalived\nEOF", "echo '", "echo `", "echo $(", `echo \`, "a=$a$a; eval eval $a",
		},
	} {
		for _, line := range list {
			if got := find(t, map[string]string{"/check": "#!/bin/sh\n# don't\n" + line}, "/check"); got != want {
				t.Errorf("%s: found %q, want %q", line, got, want)
			}
		}
	}
}

func TestWhereTheCommandIs(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"/stop":   "cat <<EOF\nit's down\nEOF\nkillall keepalived\n",
		"/outer":  "#!/bin/sh\npidof nginx || . /stop\n",
		"/py":     "#!/usr/bin/env python3\nprint('systemctl stop keepalived')\nsubprocess.run(['systemctl', 'stop', 'keepalived'])\n",
		"/binary": "\x7fELF\x00\nkillall keepalived\n",
		"/long":   strings.Repeat("true\n", maxBytes) + "killall keepalived\n",
	}
	for want, list := range map[string][][]string{
		"k.conf:9": {{"/usr/bin/killall", "keepalived"}, {"/bin/sh", "-c", "pidof nginx || systemctl stop keepalived"}},
		"/stop:4":  {{"/stop"}, {"/bin/bash", "-e", "/stop"}, {"/outer"}, {"sudo", "/stop"}},
		"/py:3":    {{"/py"}, {"python3", "/py"}},
		"":         {{"/binary"}, {"/long"}, {"/missing"}, {"/bin/cat", "/stop"}, {""}, nil},
	} {
		for _, argv := range list {
			if got := find(t, files, argv...); got != want {
				t.Errorf("%q: found %q, want %q", argv, got, want)
			}
		}
	}
}
