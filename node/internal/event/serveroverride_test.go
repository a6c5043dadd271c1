package event_test

import (
	"testing"

	"quorate/node/internal/event"
)

// TestOrderNames: an order names a service as status, services, ipvsadm or track_service do.
func TestOrderNames(t *testing.T) {
	for service, names := range map[string][]string{
		"tcp 192.0.2.80:443": {"", "tcp 192.0.2.80:443", "192.0.2.80:443"},
		"group WEB tcp":      {"group WEB tcp", "WEB tcp", "WEB"},
		"fwmark 7 inet6":     {"fwmark 7 inet6", "fwmark-7"},
	} {
		for _, name := range append(names, "other") {
			o := event.ServerOrder{Service: name, Server: "10.0.0.11"}
			if got := o.Covers("10.0.0.11:80", "10.0.0.11", service); got != (name != "other") {
				t.Errorf("%q covers a server of %q: %v", name, service, got)
			}
		}
	}
}
