package config

import (
	"strings"
	"testing"
	"unsafe"
)

// The vrrp worker parses with NoServices and keeps the result, in locked memory.
func TestNoServicesReleasesText(t *testing.T) {
	const text = "global_defs {\n router_id LVS\n}\n"
	cfg, _ := Parse("k", Files{"k": text}, Options{NoServices: true, Memo: &Memo{}})
	if id := cfg.Global.RouterID.V; id != "LVS" || unsafe.StringData(id) == unsafe.StringData(text[strings.Index(text, id):]) {
		t.Errorf("router_id %q points into the text of the file", id)
	}
}
