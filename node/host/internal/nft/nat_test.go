package nft

import (
	"testing"

	"github.com/google/nftables"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestNATTable: only a translating rule that a NAT chain of the hooks leads to counts.
func TestNATTable(t *testing.T) {
	testenv.Need(t, "nft", "iptables-nft")
	if !hosttest.InNetns(t) {
		return
	}
	const (
		recorded = "nft -j -f ../../../doctor/firewall/testdata/firewalld.json"
		chains   = `nft 'add table ip t; add chain ip t pre { type nat hook prerouting priority -100; }
			add chain ip t idle; add rule ip t idle counter
			add chain ip t to; add rule ip t to tcp dport 80 redirect to :8080'
			`
		docker = `iptables-nft -t nat -N DOCKER; iptables-nft -t nat -A DOCKER -i docker0 -j RETURN
			iptables-nft -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
			iptables-nft -t nat -A DOCKER -p tcp `
	)
	for _, c := range []struct{ name, script, want string }{
		{"no rules", "", ""},
		{"stock firewalld", recorded, ""},
		{"firewalld with a forwarded port",
			recorded + "; nft add rule inet firewalld nat_PRE_public_allow tcp dport 80 dnat ip to 10.0.0.5",
			"firewalld"},
		{"an unreachable redirect", chains + "nft add rule ip t pre jump idle", ""},
		{"a goto", chains + "nft add rule ip t pre goto to", "t"},
		{"a verdict map",
			chains + "nft 'add rule ip t pre tcp dport vmap { 1 : jump idle, 80 : goto to }'", "t"},
		{"an idle verdict map",
			chains + "nft 'add rule ip t pre tcp dport vmap { 1 : jump idle, 2 : accept }'", ""},
		{"a named verdict map", chains + `nft 'add map ip t m { type inet_service : verdict; }
			add element ip t m { 80 : jump to }; add rule ip t pre tcp dport vmap @m'`, "t"},
		{"a set", chains + "nft 'add rule ip t pre tcp dport { 1, 2 } accept'", ""},
		{"a rewritten address", chains + "nft add rule ip t pre ip daddr set 10.0.0.5", "t"},
		{"Docker without a published port", docker + "-j MARK --set-mark 1", ""},
		{"Docker with a published port", docker + "--dport 80 -j DNAT --to-destination 172.17.0.2", "nat"},
		{"MASQUERADE", "iptables-nft -t nat -A POSTROUTING -j MASQUERADE", "nat"},
		{"another hook", "iptables-nft -t nat -A OUTPUT -p tcp -j REDIRECT --to-ports 8080", ""},
		{"REDIRECT", docker + "--dport 80 -j REDIRECT --to-ports 8080", "nat"},
	} {
		sh(t, "nft flush ruleset\n"+c.script)
		if got, err := NATTable(nftables.ChainHookPrerouting, nftables.ChainHookPostrouting); got != c.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}
