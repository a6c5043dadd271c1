package keepalived

import (
	"encoding/json"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// TestExporterFields checks what mehdy/keepalived-exporter and gen2brain/keepalived_exporter read from the dumps.
// TestDump has the names of the JSON fields.
func TestExporterFields(t *testing.T) {
	for _, c := range []struct{ keywords, device, inData, inJSON string }{
		{"", "", "eth0", "eth0"},
		{"use_vmac", "vrrp.51", "vrrp.51, vmac on eth0", "vrrp.51"},
		{"use_vmac\nvmac_xmit_base", "vrrp.51", "vrrp.51, vmac on eth0, xmit base i/f", "vrrp.51"},
		{"use_ipvlan 10.9.0.2", "vrrp.51", "vrrp.51, ipvlan on eth0", "vrrp.51"},
	} {
		conf := "vrrp_instance V {\ninterface eth0\nvirtual_router_id 51\ngarp_master_delay 2\n" + c.keywords +
			"\nvirtual_ipaddress {\n10.9.0.100/24\n}\nvirtual_ipaddress_excluded {\n10.9.0.101\n}\n}\n"
		cfg, ds := config.Parse("k.conf", config.Files{"k.conf": conf}, config.Options{})
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		d := node.Detail{Config: cfg.Instances[0], VMAC: c.device, Devs: []string{"eth0", "eth0"},
			Status: node.InstanceStatus{Name: "V", State: "FAULT", Detail: "two\nlines"}}
		d.Counters.AdvertsReceived, d.Counters.AdvertsSent = 1, 2
		render := func(k Dump) []byte {
			text, err := Snapshot{Instances: []node.Detail{d}}.Render(k)
			hosttest.Must(t, err)
			return text
		}

		// An instance ends at the first line that is not indented.
		instance, _, _ := strings.Cut(string(render(Data)), "\n------< VRRP routers heard")
		for _, line := range strings.Split(instance, "\n")[2:] {
			if !strings.HasPrefix(line, "   ") {
				t.Errorf("%q ends the instance early", line)
			}
		}
		for _, want := range []string{" VRRP Instance = V", "   State = FAULT", "   Wantstate = BACKUP",
			"   Interface = " + c.inData, "   Gratuitous ARP delay = 2", "   Virtual Router ID = 51",
			"   Virtual IP (1):\n     10.9.0.100/24 dev eth0 scope global",
			"   Virtual IP Excluded :\n     10.9.0.101 dev eth0 scope global"} {
			if !strings.Contains(instance, "\n"+want+"\n") {
				t.Errorf("keepalived.data lacks %q:\n%s", want, instance)
			}
		}

		const stats = "VRRP Instance: V\n  Advertisements:\n    Received: 1\n    Sent: 2\n" +
			"  Became master: 0\n  Released master: 0\n  Packet Errors:\n    Length: 0\n    TTL: 0\n" +
			"    Invalid Type: 0\n    Advertisement Interval: 0\n    Address List: 0\n  Authentication Errors:\n" +
			"    Invalid Type: 0\n    Type Mismatch: 0\n    Failure: 0\n  Priority Zero:\n    Received: 0\n    Sent: 0\n"
		if got := string(render(Stats)); got != stats {
			t.Errorf("keepalived.stats is\n%s", got)
		}

		type data struct {
			Iname                  string
			Interface              string `json:"ifp_ifname"`
			Delay                  int    `json:"garp_delay"`
			VRID, State, Wantstate int
		}
		var got []struct {
			Data  data
			Stats map[string]int
		}
		hosttest.Must(t, json.Unmarshal(render(JSON), &got))
		if want := (data{"V", c.inJSON, 2, 51, 3, 1}); got[0].Data != want {
			t.Errorf("keepalived.json has %+v, want %+v", got[0].Data, want)
		}
	}
}
