package firewall

import (
	"os"
	"strings"
	"testing"
)

var stockPackets = []string{
	"input in=eth0 dst=0.0.0.0 proto=1",
	"input in=eth0 dst=:: proto=58",
	"output out=eth0 src=0.0.0.0 proto=1",
	"output out=eth0 src=:: proto=58",
	"input in=eth0 dst=ff02::12 proto=112",
	"output out=eth0 dst=ff02::12 proto=112",
	"input in=eth0 dst=192.0.2.80 proto=17 dport=53",
	"input in=eth0 dst=2001:db8::80 proto=17 dport=53",
	"input in=eth0 dst=192.0.2.80 proto=6 dport=81 flags=ack state=invalid",
	"output out=eth0 dst=2001:db8::5 proto=6 dport=80 flags=syn",
	"forward in=eth1 out=eth0 src=10.0.0.5 dst=198.51.100.1 proto=6 sport=80 state=invalid",
	"forward in=eth1 out=eth0 src=fd00::5 dst=2001:db8::1 proto=6 sport=80 state=established",
}

// TestStockRulesLeaveNoDoubt: doctor would print a doubt as "not checked" on every ordinary host.
func TestStockRulesLeaveNoDoubt(t *testing.T) {
	for file, program := range map[string]string{"firewalld.json": "nft", "ufw.rules": "iptables",
		"ufw6.rules": "ip6tables", "ufw-podman.rules": "iptables"} {
		text, err := os.ReadFile("testdata/" + file)
		if err != nil {
			t.Fatal(err)
		}
		s, err := Parse([]Dump{{program, string(text)}})
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range stockPackets {
			p := packet(t, strings.Fields(line))
			p.ICMP = "echo-request"
			if doubts := s.Follow(p, nil).Doubts; len(doubts) > 0 {
				t.Errorf("%s, %s: doubt about %s", file, line, doubts[0].Rule.Rule)
			}
		}
	}
}
