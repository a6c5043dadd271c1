package doctor

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"quorate/node/doctor/firewall"
)

// abandonedFences returns the tables quorate-fence-ID that list a VIP, but get no heartbeat. A running daemon
// sends heartbeats whenever its fence lists one.
func abandonedFences(dumps []firewall.Dump) (tables []string) {
	name := regexp.MustCompile(`^quorate-fence-[0-9a-z]+$`)
	beats := map[string]bool{}
	for _, d := range dumps {
		var ruleset struct {
			Nftables []struct {
				Set struct {
					Family, Table, Name string
					Elem                []json.RawMessage
				}
			}
		}
		if d.Program != "nft" || json.Unmarshal([]byte(d.Text), &ruleset) != nil {
			continue
		}
		for _, item := range ruleset.Nftables {
			switch s := item.Set; {
			case len(s.Elem) == 0 || !name.MatchString(s.Table):
			case s.Name == "running":
				beats[s.Table] = true
			case s.Family != "inet":
			case strings.HasPrefix(s.Name, "held"), strings.HasPrefix(s.Name, "lost"), strings.HasPrefix(s.Name, "fenced"):
				tables = append(tables, s.Table)
			}
		}
	}
	slices.Sort(tables)
	return slices.DeleteFunc(slices.Compact(tables), func(t string) bool { return beats[t] })
}
