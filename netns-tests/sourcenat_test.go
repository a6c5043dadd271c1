package netnstests

import (
	"strings"
	"testing"
)

// TestSourceNAT: with masquerading, connections do not survive a move although every kernel has
// them, and the commands say so.
func TestSourceNAT(t *testing.T) {
	if !inGuest(t) {
		return
	}
	f := sharingPair(t)
	for _, d := range []string{"d1", "d2"} {
		f.script(d, "echo 1 >/proc/sys/net/ipv4/vs/conntrack\n"+
			"iptables-legacy -t nat -A POSTROUTING -d 10.0.0.0/24 -j MASQUERADE")
	}
	conn, err := (&clientLoad{f: f}).open("192.168.2.240:80")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
	}{
		{[]string{"doctor"}, 1},
		{[]string{"sync", "verify"}, 1},
		{[]string{"failover", vip.String(), "--to", "d2", "--yes"}, 0},
	} {
		r := f.tryCtl("d1", c.args...)
		text := strings.Join(strings.Fields(r.out), " ")
		if r.code != c.code || !strings.Contains(text, "connections to 192.168.2.240:80 break") ||
			strings.Contains(text, "connections to 192.168.2.240:83") || strings.Contains(text, "done after") {
			t.Errorf("%v: want exit status %d and a warning about the NAT services only: %v", c.args, c.code, r)
		}
	}
	if conn.Ask() == nil {
		t.Error("the connection has survived the move, so the warning is wrong")
	}
}
