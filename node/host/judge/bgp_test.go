package judge

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/host/hosttest"
)

func TestBGPOnHost(t *testing.T) {
	data, err := os.ReadFile("../../../examples/bgp-owner.conf")
	hosttest.Must(t, err)
	have := map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("192.168.3.210/24")}}
	for line, want := range map[string]int{"": 0, "source_ip 192.168.3.210": 0, "source_ip 192.168.2.210": 1} {
		text := strings.Replace(string(data), "remote_as", line+"\nremote_as", 1)
		cfg, _ := config.Parse("k", config.Files{"k": text}, config.Options{ConfigID: "d2"})
		if ds := Networks(cfg, have, "d2"); len(ds) != want {
			t.Errorf("%q: want %d findings, got %v", line, want, ds)
		}
	}
}
