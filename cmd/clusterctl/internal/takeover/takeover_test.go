package takeover

import (
	"fmt"
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/config"
)

func TestShowTimings(t *testing.T) {
	render := func(last string) map[string]*config.Config {
		var b strings.Builder
		for k := 1; k <= 255; k++ {
			fmt.Fprintf(&b, "vrrp_instance V%d {\n interface eth0\n virtual_router_id %[1]d\n virtual_ipaddress {\n 10.0.0.%[1]d\n }\n", k)
			if k == 255 {
				b.WriteString(last)
			}
			b.WriteString("}\n")
			if k > 2 {
				fmt.Fprintf(&b, "virtual_server 10.0.0.%d 80 {\n}\n", k)
			}
		}
		configs, _ := config.Render("k", config.Files{"k": b.String()}, []string{"d1", "d2"})
		return configs
	}
	var got strings.Builder
	Show(&got, FromConfigs(render("@d2 nopreempt\n"), render("")), true)
	const want = `
TAKEOVER              INSTANCES                WHY
fast (0.3 s) -> VRRP  V255                     on d2: nopreempt is set
fast (0.3 s)          V3, V4, V5 and 249 more  virtual servers with connection sync
fast (0.3 s)          V255                     on d1: virtual servers with connection sync
VRRP                  V1, V2                   no VIP has a virtual server
`
	if got.String() != want {
		t.Errorf("got%s\nwant%s", &got, want)
	}
}

func TestFromStatus(t *testing.T) {
	timing := config.Timing{Auto: true, Why: "nopreempt is set"}
	got := FromStatus(&health.Status{VIPs: []health.VIPLine{{Instance: "A", Timing: timing},
		{Instance: "A", Timing: timing}, {Instance: "older version"}}})
	if len(got) != 1 || got[0].Instance != "A" || got[0].Timing != timing {
		t.Errorf("got %#v", got)
	}
}

func TestInformative(t *testing.T) {
	const (
		vip     = "vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
		service = "virtual_server 10.0.0.1 80 {\n}\n"
		fast    = "cluster {\n dead_interval 0.5\n}\n"
	)
	render := func(text string) map[string]*config.Config {
		configs, _ := config.Render("k", config.Files{"k": text}, []string{"d1", "d2"})
		return configs
	}
	for _, c := range []struct {
		name, before, after string
		want                bool
	}{
		{"a plain VIP", vip, vip, false},
		{"a virtual server", vip + service, vip + service, true},
		{"dead_interval", vip + fast, vip + fast, true},
		{"the last virtual server is removed", vip + service, vip, true},
		{"no instance", service, service, false},
	} {
		after := render(c.after)
		if got := Informative(FromConfigs(after, render(c.before)), HasServices(after)); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
