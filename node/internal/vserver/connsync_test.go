package vserver

import (
	"net/netip"
	"testing"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

func flowServices(t *testing.T) *FlowServices {
	t.Helper()
	c, ds := config.Parse("k.conf", config.Files{"k.conf": `
virtual_server fwmark 1 {
  ip_family inet
  lb_kind DR
  persistence_timeout 50
  real_server 10.0.1.1 80 {
  }
}
virtual_server fwmark 2 {
  ip_family inet
  lb_kind NAT
  persistence_timeout 50
  real_server 10.0.1.4 80 {
  }
}
virtual_server 10.0.0.100 21 {
  lb_kind NAT
  protocol TCP
  persistence_timeout 50
  real_server 10.0.1.2 2121 {
  }
}
virtual_server 10.0.0.101 80 {
  lb_kind NAT
  protocol TCP
  real_server 10.0.1.3 8080 {
  }
}`}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	return NewFlowServices(len(c.VirtualServers), func(k int) (*config.VirtualServer, []ipvs.Service) {
		return c.VirtualServers[k], Frontends(c.VirtualServers[k], nil)
	})
}

func flow(t *testing.T, c connsync.Conn, virtual, server string) connsync.Entry {
	t.Helper()
	c.Client = netip.MustParseAddrPort("10.0.9.9:999")
	if c.Flags&connsync.Template != 0 {
		c.Client = netip.MustParseAddrPort("10.0.9.9:0")
	}
	c.Virtual, c.Server = netip.MustParseAddrPort(virtual), netip.MustParseAddrPort(server)
	e, err := c.Entry()
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// Every entry that the kernel makes for a service is synced, and no entry for another address or port.
func TestSyncedPorts(t *testing.T) {
	f := flowServices(t)
	tcp, marked := connsync.Conn{Protocol: 6}, connsync.Conn{Protocol: 6, Mark: 1}
	for _, c := range []struct {
		name            string
		conn            connsync.Conn
		virtual, server string
		want            bool
	}{
		{"fwmark", marked, "10.0.0.102:80", "10.0.1.1:80", true},
		{"fwmark, another port", marked, "10.0.0.102:443", "10.0.1.1:443", true},
		{"fwmark from /proc, beside FTP", tcp, "10.0.0.100:8443", "10.0.1.1:8443", true},
		{"fwmark, a port that was not dialled", marked, "10.0.0.102:443", "10.0.1.1:22", false},
		{"fwmark, another host", marked, "10.0.0.102:443", "10.6.6.6:443", false},
		{"FTP control", tcp, "10.0.0.100:21", "10.0.1.2:2121", true},
		{"passive FTP", tcp, "10.0.0.100:40000", "10.0.1.2:40000", true},
		{"active FTP", tcp, "10.0.0.100:20", "10.0.1.2:2120", true},
		{"FTP template", connsync.Conn{Protocol: 6, Flags: connsync.Template}, "10.0.0.100:0", "10.0.1.2:0", true},
		{"FTP, a privileged port", tcp, "10.0.0.100:22", "10.0.1.2:22", false},
		{"one port", tcp, "10.0.0.101:80", "10.0.1.3:8080", true},
		{"one port, not translated", tcp, "10.0.0.101:80", "10.0.1.3:80", false},
		{"no such service", tcp, "10.0.0.101:40000", "10.0.1.3:40000", false},
	} {
		if got := f.Complete(flow(t, c.conn, c.virtual, c.server)); got != c.want {
			t.Errorf("%s: accepted is %v", c.name, got)
		}
	}
}

func TestTemplateOfAMark(t *testing.T) {
	f := flowServices(t)
	e := flow(t, connsync.Conn{Flags: connsync.Template, Timeout: 77}, "0.0.0.2:0", "10.0.1.4:0")
	if !f.Bind(e) || e.Server().Port() != 80 {
		t.Errorf("the kernel gets real server %v", e.Server())
	}
	if !f.Complete(e) || e.Server().Port() != 0 {
		t.Errorf("the other directors get real server %v", e.Server())
	}
	if !f.Renew(e) || e.Timeout() != 50 {
		t.Errorf("the margin of a copy stays in the timeout, which is %d", e.Timeout())
	}
}
