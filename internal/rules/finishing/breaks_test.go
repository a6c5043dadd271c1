package finishing

import (
	"strings"
	"testing"

	"quorate/internal/rules/stranded"
)

func TestBreaks(t *testing.T) {
	paths := []stranded.Path{{Node: "d2"}, {Node: "d3", Obstacle: stranded.NotEthernet}}
	plain := Count{Instance: "WEB", Connections: 3}
	draining := Count{Instance: "API", Connections: 1, Drains: true, Paths: paths}
	const (
		keyword = ` on d1. With "drain_connections SECONDS" in the cluster block, d1 finishes its connections`
		inSpite = "the move breaks 1 connection to API on d1 in spite of drain_connections: "
	)
	for _, c := range []struct {
		counts   []Count
		to, want string
	}{
		{[]Count{{Instance: "WEB"}}, "d2", ""},
		{[]Count{plain, draining}, "d2", "the move breaks 3 connections to WEB" + keyword},
		{[]Count{plain, {Instance: "DNS", Connections: 2}}, "",
			"the move breaks 5 connections to WEB, DNS" + keyword},
		{[]Count{draining}, "", ""},
		{[]Count{draining}, "d3", inSpite + "the VIP is not on an Ethernet interface on both directors"},
		{[]Count{draining}, "d4", inSpite + "the path from d4 to d1 has not been tested yet"},
		{[]Count{{Instance: "API", Connections: 1, Drains: true}}, "",
			inSpite + "d1 hears no member that has the VIP"},
	} {
		var list []Break
		for _, count := range c.counts {
			if b, breaks := count.Break("d1", c.to); breaks {
				list = append(list, b)
			}
		}
		if got := strings.Join(Warnings(list), "\n"); got != c.want {
			t.Errorf("%+v to %q:\ngot  %s\nwant %s", c.counts, c.to, got, c.want)
		}
	}
}
