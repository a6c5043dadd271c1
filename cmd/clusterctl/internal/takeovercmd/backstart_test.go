package takeovercmd

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"quorate/config"
)

// A keepalived that starts beside clusterd must not flush the table that serves clients, nor wait for the boot delay.
func TestHandBackStartsWithoutFlush(t *testing.T) {
	const text = "global_defs {\n    lvs_flush\n    lvs_flush_on_stop VS\n    vrrp_delay_after_boot 600\n    router_id a\n}\n"
	if got := withoutNotifications(text); got != "global_defs {\n    router_id a\n}\n" {
		t.Errorf("keepalived starts with\n%s", got)
	}
}

// A test of a port passes in the shell that keepalived uses for it.
func TestPortTestKeepsWorking(t *testing.T) {
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	test := "</dev/tcp/" + strings.Replace(ln.Addr().String(), ":", "/", 1)
	for _, value := range []string{test, `"` + test + `"`} {
		text := withBash("vrrp_script s {\n    script " + value + "\n}\n")
		cfg, _ := config.Parse("k", config.Files{"k": text}, config.Options{})
		argv := cfg.Programs()[0].Argv
		if len(argv) == 1 {
			argv = []string{"/bin/sh", "-c", argv[0]}
		}
		if out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%q: %v: %s", argv, err, out)
		}
	}
}
