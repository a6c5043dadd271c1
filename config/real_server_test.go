package config

import (
	"fmt"
	"slices"
	"testing"
)

func TestServersThatDifferOnlyInPort(t *testing.T) {
	for _, c := range []struct {
		service, method, first, second string
		warns                          bool
	}{
		{"192.0.2.1 80", "DR", "10.0.0.1 8080 {", "10.0.0.1 8081 {", true},
		{"192.0.2.1 80", "TUN", "10.0.0.1 80 {", "10.0.0.1 8081 {", true},
		{"2001:db8::1 0", "DR", "2001:db8::2 80 {", "2001:db8::2 443 {", true},
		{"fwmark 7", "DR", "10.0.0.1 80 {", "10.0.0.1 443 {", true},
		{"group g", "TUN", "10.0.0.1 80 {", "10.0.0.1 443 {", true},
		{"192.0.2.1 80", "NAT", "10.0.0.1 81 { lvs_method DR", "10.0.0.1 80 {", true},
		{"192.0.2.1 80", "NAT", "10.0.0.1 80 { lvs_method DR", "10.0.0.1 81 {", false},
		{"192.0.2.1 80", "NAT", "10.0.0.1 8080 {", "10.0.0.1 8081 {", false},
		{"192.0.2.1 80", "DR", "10.0.0.1 8080 {", "10.0.0.2 8081 {", false},
	} {
		src := Files{"k": fmt.Sprintf("virtual_server %s {\n lb_kind %s\n real_server %s\n }\n real_server %s\n }\n}\n"+
			"virtual_server_group g {\n 192.0.2.2 80\n}\n", c.service, c.method, c.first, c.second)}
		memo := &Memo{}
		kept, _ := Parse("k", src, Options{Memo: memo})
		for _, opt := range []Options{{}, {NoServices: true}, {Memo: memo}} {
			_, ds := Parse("k", src, opt)
			warns := slices.ContainsFunc(ds, func(d Diagnostic) bool {
				return d.Code == "same-destination" && d.Severity == Warning && d.Line == 5
			})
			if warns != c.warns || ds.HasErrors() || len(kept.VirtualServers) != 1 {
				t.Errorf("%+v with %+v:\n%s", c, opt, ds.Text(nil))
			}
		}
	}
}
