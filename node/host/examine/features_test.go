package examine

import (
	"maps"
	"net/netip"
	"os"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node/doctor"
	"quorate/node/host/hosttest"
)

// TestFeatures: the simulated kernel has this kernel's version, so only a probe can find what it lacks.
// The tunnel options need IPVS, which scripts/qemu-test has.
func TestFeatures(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	const text = "vrrp_instance V {\n interface lo\n virtual_router_id 1\n" +
		" virtual_ipaddress {\n 10.0.0.1\n }\n}\n" +
		"virtual_server 10.0.0.1 80 {\n real_server 10.0.0.2 80 {\n }\n}\n"
	c, _ := config.Parse("c", config.Files{"c": text}, config.Options{})
	current := oldkernel.Simulated() == ""
	want := map[string]bool{"pidfd_open": current, "notrack": current}
	expect := func() {
		t.Helper()
		var f doctor.Facts
		if features(&f, c); !maps.Equal(f.Features, want) {
			t.Errorf("got %v, want %v", f.Features, want)
		}
	}
	expect()
	if os.Getenv("QUORATE_TEST_QEMU") == "" {
		if current {
			oldkernel.NoFib.Run(t, t.Name())
		}
		return
	}
	b, err := kernel.Open(nil)
	hosttest.Must(t, err)
	s := ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP, Addr: netip.MustParseAddr("10.0.0.1"), Port: 80},
		Scheduler: "rr"}
	d := ipvs.Destination{Addr: netip.MustParseAddr("10.0.0.2"), Port: 80, Forward: ipvs.Direct}
	hosttest.Must(t, b.Apply([]ipvs.Op{{Kind: ipvs.AddService, Service: s},
		{Kind: ipvs.AddDestination, Service: s, Destination: d}}))
	want["tun_type"], want["tun_flags"] = true, true
	expect()
}
