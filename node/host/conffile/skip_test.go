package conffile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/host/hosttest"
	"quorate/node/host/supervisor"
)

func TestLoadSkipsOnlyAsKeepalived(t *testing.T) {
	dir, log := t.TempDir(), &hosttest.LogBuffer{}
	path := filepath.Join(dir, "keepalived.conf")
	write := func(line string) {
		hosttest.Must(t, os.WriteFile(path, []byte("vrrp_instance VI {\ninterface eth0\nvirtual_router_id 7\n"+line+
			"\nvirtual_ipaddress {\n192.0.2.10\n}\n}\nglobal_defs {\nenable_dbus\n}\n"), 0o644))
	}
	start := func(first supervisor.Inheritance) func() (*config.Config, int64, error) {
		return Load(path, config.Options{}, Kept{KeptPath(dir, "vrrp"), first}, log.Logger(), log.Logger())
	}
	write("garp_interval 1")
	if _, _, err := start(supervisor.InheritNothing)(); err == nil {
		t.Error("clusterd started with an invalid line")
	}

	t.Setenv("QUORATE_KEEPALIVED", "default")
	load := start(supervisor.InheritNothing)
	skips := func(step, keyword string) {
		t.Helper()
		cfg, _, err := load()
		if err != nil || len(cfg.Skipped()) != 1 || cfg.Skipped()[0].Keyword != keyword {
			t.Fatalf("%s: %v\n%s", step, err, log)
		}
	}
	skips("start", "garp_interval")
	write("priority\r90\nmisspelt")
	skips("reload", "misspelt")
	write("priority")
	if _, _, err := load(); err == nil {
		t.Error("a reload accepted a file with which keepalived exits")
	}
	load = start(supervisor.InheritAll)
	skips("restart", "misspelt")
	for _, want := range []string{"skipped, as in keepalived", "line=4", "keyword=misspelt", "D-Bus is not supported"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
}
