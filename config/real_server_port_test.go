package config

import "testing"

// DR cannot change the port of the traffic, but the check goes to the port in the real_server line.
func TestCheckKeepsWrittenPort(t *testing.T) {
	c, _ := Parse("k", Files{"k": "virtual_server 192.0.2.1 80 {\n lb_kind DR\n real_server 192.0.2.2 8080 {\n" +
		"  TCP_CHECK {\n  }\n }\n}\n"}, Options{})
	if r := c.VirtualServers[0].RealServers[0]; r.Port.V != 80 || r.Checks[0].ConnectPort.V != 8080 {
		t.Errorf("traffic goes to port %d and the check to port %d", r.Port.V, r.Checks[0].ConnectPort.V)
	}
}
