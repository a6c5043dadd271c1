package conffile

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/config"
	"quorate/node/host/hosttest"
)

// A reload must not replace a running secret with its mask. A first start must still bring up the VIPs.
func TestLoadMaskedFile(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "keepalived.conf"), &hosttest.LogBuffer{}
	load := Load(path, config.Options{ConfigID: "d1"}, Kept{}, log.Logger(), log.Logger())
	for _, c := range []struct {
		argument string
		refused  bool
	}{{config.Stars, false}, {"s3cr3t", false}, {config.Stars, true}} {
		hosttest.Must(t, os.WriteFile(path, []byte("vrrp_script s {\nscript \"/x "+c.argument+"\"\n}\n"), 0o600))
		if _, _, err := load(); (err != nil) != c.refused {
			t.Errorf("%s: %v", c.argument, err)
		}
	}
}
