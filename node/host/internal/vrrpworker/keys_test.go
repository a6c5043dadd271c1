package vrrpworker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/host/internal/loop"
	"quorate/node/host/judge"
)

// A key is read from its file; a running worker refuses a configuration without it, a push is told,
// and nobody is told what the file has.
func TestKeyFiles(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, tt := range map[string]struct {
		path, secret, finding string
	}{
		"hex":      {file("hex", "hex:"+strings.Repeat("6b", 32)+"\n", 0o600), strings.Repeat("k", 32), ""},
		"plain":    {file("plain", strings.Repeat("p", 40), 0o600), strings.Repeat("p", 40), ""},
		"readable": {file("readable", strings.Repeat("r", 32), 0o644), strings.Repeat("r", 32), "readable-secret"},
		"short":    {file("short", "s3cr3t", 0o600), "", "no-key"},
		"missing":  {filepath.Join(dir, "missing"), "", "no-key"},
	} {
		t.Run(name, func(t *testing.T) {
			parsed, ds := config.Parse("k", config.Files{"k": "vrrp_instance V {\n interface eth0\n virtual_router_id 7\n" +
				" virtual_ipaddress { 10.0.0.7 }\n auth_hmac {\n  key 1 file:" + tt.path + "\n  active_key 1\n }\n}\n"},
				config.Options{})
			if ds.HasErrors() {
				t.Fatal(ds.Text(nil))
			}
			load := loadWithKeys(loop.Config{Load: func() (*config.Config, int64, error) { return parsed, 3, nil }})
			cfg, _, err := load()
			if cfg == nil || cfg.Instances[0].AuthHMAC.Keys[0].Secret != tt.secret {
				t.Errorf("%+v", cfg)
			}
			if lacks := errors.As(err, new(*loop.FatalError)); lacks != (tt.secret == "") {
				t.Error(err)
			}
			if parsed.Instances[0].AuthHMAC.Keys[0].Secret != "" {
				t.Error("what may be running was changed")
			}
			found := judge.Lacking(judge.ErrandsOf(parsed), nil, "d1")
			if len(found) != min(1, len(tt.finding)) || len(found) > 0 && found[0].Code != tt.finding {
				t.Error(found.Text(nil))
			}
			if text := found.Text(nil); err != nil && strings.Contains(text+err.Error(), "s3cr3t") {
				t.Error(text, err)
			}
		})
	}
}
