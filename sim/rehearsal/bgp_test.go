package rehearsal

import (
	"strings"
	"testing"

	"quorate/config"
)

func TestSaysThatBGPIsNotCovered(t *testing.T) {
	const active = "cluster {\nbgp {\nlocal_as 65010\nneighbor 10.0.0.254 {\nremote_as 65000\n}\n" +
		"active_active 198.51.100.10\n}\n}\n" +
		"virtual_server 198.51.100.10 80 {\nprotocol TCP\nlb_algo mh\nlb_kind DR\nreal_server 10.0.0.21 80 {\n}\n}\n"
	const instance = "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n10.0.0.100\n}\n}\n"
	plan := func(text string) (*Plan, error) {
		return For([]File{{Path: "f", Source: config.Files{"f": text}}}, nil, false)
	}
	if _, err := plan(active); err == nil || !strings.Contains(err.Error(), "cover only VRRP") {
		t.Errorf("without an instance: %v", err)
	}
	p, err := plan(strings.Replace(active, "local_as", "announce VI\nlocal_as", 1) + instance)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(strings.Join(p.Head, "\n"), "not covered") != 1 {
		t.Errorf("head: %q", p.Head)
	}
	for _, c := range p.Cases {
		if f, err := c.play(); err != nil || f.Result == "fail" {
			t.Errorf("%s: %+v, %v", c.Name, f, err)
		}
	}
}
