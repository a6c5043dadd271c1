package netnstests

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/netns-tests/scenarios"
	"quorate/sim"
)

// control is a scenario that our directors pass and keepalived's fail, and how they fail.
type control struct {
	name, fails, why string
}

// controls are documented in docs/reference/faults.md.
var controls = []control{
	{"stranger-other-vips", `vrrp\.backup events since the last fault is [1-9]`,
		"a rejected advert restarts the owner's advert timer, so its backup repeatedly takes over and yields"},
	{"crash-loop", `(is owned by d2|has no owner), expected owner=d1`,
		"after a restart, keepalived removes the VIP and waits for an election, whereas clusterd stays " +
			"the owner"},
	{"vip-deleted-by-hand", `too late: .*limit: 1ms,`,
		"the owner becomes BACKUP, and the VIP is missing until the next election"},
	{"heal-owner-first", `c2 had an outage of [1-9]\.\d+s`,
		"after a split brain, the lower-priority owner yields without a last advert, and clients keep " +
			"using that host until their ARP entries expire"},
	{"arp-poisoned", `c1 had an outage of [1-9]\.\d+s`,
		"keepalived does not monitor ARP, so it does not notice another host that claims the VIP"},
	{"forged-long-interval", `has no owner, expected owner=d2`,
		"one forged VRRPv3 advert with an interval of 40.95 s keeps the backup waiting for 163 s; " +
			"clusterd waits at most 36 s"},
}

// Where keepalived fails and we do not: the same file with clusterd and with Debian's keepalived on
// every director, in the same run.
func TestKeepalivedAsControl(t *testing.T) {
	testenv.Need(t, "keepalived")
	var parts []part
	for _, c := range controls {
		b, err := scenarios.FS.ReadFile(c.name + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		nodes := regexp.MustCompile(`nodes=\(([^)]*)\)`).FindStringSubmatch(string(b))
		if nodes == nil {
			t.Fatalf("%s: no directors", c.name)
		}
		all := map[string]string{}
		for _, n := range strings.Split(nodes[1], ",") {
			all[n] = sim.Keepalived
		}
		parts = append(parts, part{name: c.name}, part{name: c.name, programs: all, fails: c.fails})
	}
	playReal(t, parts...)
}

// docs/reference/faults.md tells all of them, and nothing that is not played.
func TestControlsDocumented(t *testing.T) {
	b, err := os.ReadFile("../docs/reference/faults.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range controls {
		if line := "| `" + c.name + "` | " + c.why + " |"; !strings.Contains(string(b), line) {
			t.Errorf("docs/reference/faults.md lacks the line\n%s", line)
		}
	}
}
