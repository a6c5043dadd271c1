package checkworker

import (
	"net/netip"
	"testing"

	"quorate/config"
)

func TestDrainableServices(t *testing.T) {
	const file = `vrrp_script leader {
 script /bin/true
 primary
}
vrrp_instance WEB {
 interface eth0
 virtual_router_id 1
 virtual_ipaddress { 10.0.0.1 }
}
vrrp_instance DB {
 interface eth0
 virtual_router_id 2
 virtual_ipaddress { 10.0.0.2 }
 track_script { leader }
}
virtual_server 10.0.0.1 80 {
 protocol TCP
 real_server 10.0.0.9 80 {
 }
}
`
	c, found := config.Parse("k", config.Files{"k": file}, config.Options{})
	if found.HasErrors() {
		t.Fatal(found)
	}
	services := drainableServices(c)
	counts := map[string]bool{"10.0.0.1:443": true, "10.0.0.1:80": false, "10.0.0.2:5432": false}
	for service, want := range counts {
		if got := services.Has(netip.MustParseAddrPort(service)); got != want {
			t.Errorf("%s counts: %v", service, got)
		}
	}
	if len(c.Instances) != 2 || len(c.Cluster.ReleaseClients) > 0 {
		t.Error("the running configuration has changed")
	}
}
