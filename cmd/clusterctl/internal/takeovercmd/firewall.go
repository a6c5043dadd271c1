package takeovercmd

import (
	"cmp"
	"context"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/google/nftables"

	"quorate/config"
)

// removeFirewall deletes the rules of a killed keepalived, which only its clean stop removes. They drop the packets
// for VIPs with no_accept, and would still do so after that line is deleted. clusterd has its own rules for this.
func removeFirewall(ctx context.Context, theirs *config.Config) {
	deleteTables(cmp.Or(theirs.Global.Nftables.V, "keepalived"), nftables.TableFamilyIPv4, nftables.TableFamilyIPv6)
	var refused []netip.Addr
	for _, i := range theirs.Instances {
		for _, a := range i.Addresses() {
			if !i.Accept.V {
				refused = append(refused, a.Prefix.Addr())
			}
		}
	}
	if len(refused) == 0 {
		return
	}
	for _, program := range []string{"iptables", "ip6tables"} {
		rules, _ := exec.CommandContext(ctx, program, "-w", "-S").Output() // without the program there are none
		for rule := range strings.Lines(string(rules)) {
			if words := strings.Fields(rule); isKeepalivedRule(words, refused) {
				_ = exec.CommandContext(ctx, program, append([]string{"-w", "-D"}, words[1:]...)...).Run()
			}
		}
	}
}

// isKeepalivedRule recognizes the two forms in which keepalived drops packets with iptables: by one of its ipsets,
// and by nothing but a VIP.
func isKeepalivedRule(words []string, vips []netip.Addr) bool {
	if len(words) < 6 || words[0] != "-A" || !slices.Equal(words[len(words)-2:], []string{"-j", "DROP"}) {
		return false
	}
	if at := slices.Index(words, "--match-set"); at >= 0 {
		return strings.HasPrefix(words[at+1], "keepalived")
	}
	p, err := netip.ParsePrefix(words[3])
	matchesOnlyAddress := len(words) == 6 && (words[2] == "-d" || words[2] == "-s")
	isVIP := err == nil && p.IsSingleIP() && slices.Contains(vips, p.Addr())
	return matchesOnlyAddress && isVIP
}

// deleteTables deletes those of the nftables tables that exist.
func deleteTables(name string, families ...nftables.TableFamily) {
	for _, family := range families {
		if c, err := nftables.New(); err == nil {
			c.DelTable(&nftables.Table{Name: name, Family: family})
			_ = c.Flush() // it fails for a missing table, and on a kernel without nftables
		}
	}
}
