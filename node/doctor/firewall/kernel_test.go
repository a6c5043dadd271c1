package firewall

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

func sh(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin:/sbin\n"+script)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, &stderr)
	}
	return string(out)
}

func parseOutput(t *testing.T, programs ...string) *Ruleset {
	t.Helper()
	var dumps []Dump
	for _, program := range programs {
		command := program + "-save"
		if program == "nft" {
			command = "nft -j list ruleset"
		}
		dumps = append(dumps, Dump{program, sh(t, command)})
	}
	s, err := Parse(dumps)
	hosttest.Must(t, err)
	return s
}

// nativeChain is a command that adds a base chain with nft.
func nativeChain(table, name, hook, rules string) string {
	kind := "filter"
	if strings.HasSuffix(table, " nat") {
		kind = "nat"
	}
	return "nft 'table " + table + " { chain " + name + " { type " + kind + " hook " + hook +
		" priority 0; " + rules + "; }; }'\n"
}

// TestSharedTables compares the verdict on tables that have iptables' names with what the kernel does to a
// client of port 80. The remedy must then let the client in.
func TestSharedTables(t *testing.T) {
	testenv.Need(t, "ip", "nft", "iptables", "ip6tables")
	if !hosttest.InNetns(t) {
		return
	}
	const (
		drop80       = "tcp dport 80 drop"
		reject80     = "iptables -A INPUT -p tcp -m multiport --dports 80,81 -j REJECT\n"
		reject81     = "iptables -A INPUT -p tcp -m multiport --dports 81,82 -j REJECT\n"
		incompatible = "nft add rule ip filter INPUT ct state invalid drop\n"
		add          = "nft add rule ip filter INPUT "
		ufw          = "iptables -N ufw-user-input; iptables -A INPUT -j ufw-user-input\n"
	)
	input := func(table, rules string) string { return nativeChain(table, "input", "input", rules) }
	sh(t, "ip link set lo up")
	listener, err := net.Listen("tcp", ":80")
	hosttest.Must(t, err)
	defer func() { _ = listener.Close() }()
	for _, c := range []struct {
		name, rules string
		remedy      string // its program; empty: the client connects
	}{
		{"filter", input("ip filter", drop80), "nft"},
		{"another port", input("ip filter", "tcp dport 81 drop"), ""},
		{"ip6 filter", input("ip6 filter", drop80), "nft"},
		{"mangle", input("ip mangle", drop80), "nft"},
		{"security", input("ip security", drop80), "nft"},
		{"raw", nativeChain("ip raw", "pre", "prerouting", drop80), "nft"},
		{"called chain", "nft 'table ip filter { chain sub { " + drop80 + "; }; }'\n" +
			input("ip filter", "jump sub"), "nft"},
		{"called chain of iptables", "iptables -N sub\n" + strings.Replace(reject80, "INPUT", "sub", 1) +
			input("ip filter", "jump sub"), "nft"},
		{"INPUT at another hook", nativeChain("ip filter", "INPUT", "prerouting", drop80), "nft"},
		{"beside iptables", reject81 + input("ip filter", drop80), "nft"},
		{"beside ufw", ufw + input("ip filter", drop80), "nft"},
		{"beside ufw, incompatible", ufw + incompatible + input("ip filter", drop80), "nft"},
		{"iptables alone", reject80, "iptables"},
		{"iptables without an extension", "iptables -A INPUT -p tcp --dport 80 -j DROP", "iptables"},
		{"iptables beside nft", reject80 + input("ip filter", "tcp dport 81 drop"), "iptables"},
		{"INPUT with another priority", strings.Replace(nativeChain("ip filter", "INPUT", "input",
			"tcp dport 80 counter drop"), "priority 0", "priority 10", 1), "nft"},
		{"extension after a native rule", reject81 + add + "tcp dport '{ 83, 84 }' drop\n" + reject80, "nft"},
		{"iptables-save omits the set", reject81 + add + "tcp dport '{ 83, 84 }' counter drop", ""},
		{"iptables-save omits the map", reject81 + add + "tcp dport vmap '{ 80 : drop, 83 : drop }'", "nft"},
		{"incompatible", reject81 + incompatible + add + drop80, "nft"},
		{"incompatible with REJECT",
			"iptables -A INPUT -p tcp --dport 80 -m comment --comment x -j REJECT\n" + incompatible, "nft"},
	} {
		sh(t, "nft flush ruleset\n"+c.rules)
		addr := netip.MustParseAddr("127.0.0.1")
		if strings.HasPrefix(c.name, "ip6") {
			addr = netip.IPv6Loopback()
		}
		connects := func(limit time.Duration) bool {
			conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(addr, 80).String(), limit)
			if err == nil {
				_ = conn.Close()
			}
			return err == nil
		}
		const refusedAfter, patience = 100 * time.Millisecond, 5 * time.Second
		p := Packet{Hook: Input, In: "lo", Src: addr, Dst: addr, Proto: 6, DPort: 80, Flags: "syn",
			State: "new"}
		drops := parseOutput(t, "nft", "iptables", "ip6tables").Follow(p, nil).Drops
		if c.remedy == "" {
			if len(drops) > 0 || !connects(patience) {
				t.Errorf("%s: the client must connect, and %d chains are said to drop it", c.name, len(drops))
			}
			continue
		}
		if connected := connects(refusedAfter); connected || len(drops) != 1 {
			t.Errorf("%s: connected is %v, and %d chains are said to drop it", c.name, connected, len(drops))
			continue
		}
		command, _ := drops[0].Allow(p)
		if !strings.HasPrefix(command, c.remedy+" ") {
			t.Errorf("%s: got %q, want a command of %s", c.name, command, c.remedy)
			continue
		}
		sh(t, command)
		if !connects(patience) {
			t.Errorf("%s: no connection after %s", c.name, command)
		}
	}
}

func TestNativeNATTable(t *testing.T) {
	testenv.Need(t, "nft", "iptables")
	if !hosttest.InNetns(t) {
		return
	}
	sh(t, nativeChain("ip nat", "pre", "prerouting", "tcp dport 80 redirect to :8080")+
		nativeChain("ip nat", "post", "postrouting", "oifname eth1 masquerade")+
		"iptables -A INPUT -p tcp --dport 8080 -j DROP")
	s := parseOutput(t, "nft", "iptables")
	in := packet(t, strings.Fields("input in=eth0 dst=192.0.2.80 proto=6 dport=80 flags=syn"))
	fate := s.Follow(in, nil)
	if !fate.Translated || len(fate.Drops) != 1 {
		t.Errorf("got %+v, want a redirect to the closed port", fate)
	}
	out := packet(t, strings.Fields("output out=eth1 dst=10.0.0.5 proto=6 dport=80"))
	if found, _ := s.SourceNAT(out); !found.Certain {
		t.Errorf("got %+v, want the masquerade rule", found)
	}
}

// TestBothViewsAgree: nft's view of rules that iptables wrote changes no verdict, remedy or rule text.
func TestBothViewsAgree(t *testing.T) {
	testenv.Need(t, "nft", "iptables", "ip6tables")
	if !hosttest.InNetns(t) {
		return
	}
	for file, program := range map[string]string{"ufw-podman.rules": "iptables", "ufw6.rules": "ip6tables"} {
		text, err := os.ReadFile("testdata/" + file)
		hosttest.Must(t, err)
		sh(t, "nft flush ruleset; "+program+"-restore <<'END'\n"+string(text)+"END")
		alone, both := parseOutput(t, program), parseOutput(t, "nft", program)
		for _, line := range append(stockPackets, "input in=eth0 dst=192.0.2.80 proto=6 dport=80 flags=syn") {
			p := packet(t, strings.Fields(line))
			p.ICMP = "echo-request"
			if got, want := describe(both, p), describe(alone, p); got != want {
				t.Errorf("%s, %s:\n%swant\n%s", file, line, got, want)
			}
		}
	}
}

func describe(s *Ruleset, p Packet) (text string) {
	fate := s.Follow(p, nil)
	for _, d := range fate.Drops {
		command, _ := d.Allow(p)
		text += d.Program + " " + d.Chain + ": " + d.Rule + ": " + command + "\n"
	}
	for _, d := range fate.Doubts {
		text += "doubt: " + d.Rule.Rule + "\n"
	}
	return text
}
