package doctor

import (
	"encoding/json"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"quorate/node/doctor/firewall"
)

// nftSet is a set in the output of "nft -j".
type nftSet struct {
	Family, Table, Name string
	Elem                []json.RawMessage
}

// filledSets returns the sets that have elements.
func filledSets(dumps []firewall.Dump) (sets []nftSet) {
	for _, d := range dumps {
		var ruleset struct{ Nftables []struct{ Set nftSet } }
		if d.Program != "nft" || json.Unmarshal([]byte(d.Text), &ruleset) != nil {
			continue
		}
		for _, item := range ruleset.Nftables {
			if len(item.Set.Elem) > 0 {
				sets = append(sets, item.Set)
			}
		}
	}
	return sets
}

// silencedVIPs returns the VIPs that a drain of clusterd keeps out of ARP.
func silencedVIPs(dumps []firewall.Dump) (vips []netip.Addr) {
	for _, s := range filledSets(dumps) {
		suffix, isKept := strings.CutPrefix(s.Table, "quorate-kept.")
		vip, err := netip.ParseAddr(suffix)
		if isKept && err == nil && s.Name == "silent" {
			vips = append(vips, vip)
		}
	}
	return vips
}

// abandonedFences returns the tables quorate-fence-ID that list a VIP, but get no heartbeat. A running daemon
// sends heartbeats whenever its fence lists one.
func abandonedFences(dumps []firewall.Dump) (tables []string) {
	name := regexp.MustCompile(`^quorate-fence-[0-9a-z]+$`)
	beats := map[string]bool{}
	for _, s := range filledSets(dumps) {
		switch {
		case !name.MatchString(s.Table):
		case s.Name == "running":
			beats[s.Table] = true
		case s.Family != "inet":
		case strings.HasPrefix(s.Name, "held"), strings.HasPrefix(s.Name, "lost"), strings.HasPrefix(s.Name, "fenced"):
			tables = append(tables, s.Table)
		}
	}
	slices.Sort(tables)
	return slices.DeleteFunc(slices.Compact(tables), func(t string) bool { return beats[t] })
}
