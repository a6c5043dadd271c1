package serving

import (
	"net/netip"
	"testing"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

func TestVerdict(t *testing.T) {
	type probes = []fitness.ProbeResult
	for _, tt := range []struct {
		clients fitness.ClientState
		probes  probes
		want    fitness.ProbeResult
	}{
		{fitness.ClientsServed, probes{fitness.Down, fitness.Down}, fitness.Passed},
		{fitness.ClientsFailing, probes{fitness.Passed}, fitness.Down},
		{fitness.ClientsInDoubt, probes{fitness.Passed}, fitness.Pending},
		{fitness.ClientsInDoubt, probes{fitness.Down}, fitness.Pending},
		{"", probes{fitness.Down, fitness.Passed}, fitness.Passed},
		{"", probes{fitness.Down, fitness.Pending}, fitness.Pending},
		{"", probes{fitness.Down}, fitness.Down},
		{"", nil, ""},
	} {
		if got := Verdict(tt.clients, tt.probes...); got != tt.want {
			t.Errorf("clients %q and probes %v: got %q, want %q", tt.clients, tt.probes, got, tt.want)
		}
	}
}

func TestClientsOfRelease010(t *testing.T) {
	service := netip.MustParseAddrPort("192.0.2.1:80")
	o := Owner{Conditions: []node.Condition{{Case: fitness.ClientsConnect, Subject: service.String()}}}
	if got := o.Clients(service); got != fitness.ClientsServed {
		t.Errorf("got %q", got)
	}
	if got := o.Clients(netip.MustParseAddrPort("192.0.2.1:443")); got != "" {
		t.Errorf("another service: got %q", got)
	}
}
