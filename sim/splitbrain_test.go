package sim

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var rewriteDocs = flag.Bool("rewrite-docs", false, "rewrite the table in docs/reference/faults.md")

// brainCases are what parts an owner from the others.
var brainCases = []struct{ what, fault string }{
	{"the owner loses power", "crash d1"},
	{"all processes of the owner are killed", "kill d1"},
	{"the owner's daemon hangs for 10 s", "pause d1 10s"},
	{"the owner's cable is pulled", "nic d1 down"},
	{"one backup receives no adverts", "cut d1>d2 proto=vrrp"},
	{"all traffic from the owner to the backups is lost", "cut d1>d2 d1>d3"},
	{"the owner can send but receives nothing", "nic d1 deaf"},
	{"all traffic from the backups to the owner is lost", "cut d2>d1 d3>d1"},
	{"adverts are filtered everywhere", "cut *>* proto=vrrp"},
	{"the cluster port is blocked, but adverts arrive", "cut *>* proto=raft"},
	{"the owner and the backups are partitioned, but clients reach both", "cut d1>d2 d1>d3 d2>d1 d3>d1"},
	{"a foreign router advertises the VIP with priority 254", "advert c1 vrid=51 prio=254 vips=(10.0.0.100) count=15"},
}

// TestSplitBrainDocument proves that the table in docs/reference/faults.md is what the directors do.
func TestSplitBrainDocument(t *testing.T) {
	var b strings.Builder
	b.WriteString("| fault | `takeover witness` | `takeover quorum` | `takeover vrrp` | keepalived |\n|---|---|---|---|---|\n")
	for _, c := range brainCases {
		b.WriteString("| " + c.what)
		for _, policy := range []string{"witness", "quorum", "vrrp"} {
			b.WriteString(" | " + splitBrain(t, c.fault, &Session{}, "push",
				"cluster {\n dead_interval 0.3\n takeover "+policy+"\n}\n"))
		}
		b.WriteString(" | " + splitBrain(t, c.fault, &Session{Programs: map[string]string{"d1": "keepalived",
			"d2": "keepalived", "d3": "keepalived"}}, "conf d1 d2 d3", "") + " |\n")
	}
	const path, begin, end = "../docs/reference/faults.md", "<!-- table -->\n", "<!-- end of the table -->"
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(doc), begin)
	old, tail, ok := strings.Cut(rest, end)
	switch {
	case !ok:
		t.Fatal("there is no place for the table")
	case *rewriteDocs:
		if err := os.WriteFile(path, []byte(head+begin+b.String()+end+tail), 0o644); err != nil {
			t.Fatal(err)
		}
	case old != b.String():
		t.Errorf("go test ./sim -run TestSplitBrainDocument -rewrite-docs writes\n%s", b.String())
	}
}

// splitBrain plays a fault for half a minute, and says for how long the address had two owners, or
// none.
func splitBrain(t *testing.T, fault string, s *Session, configure, block string) string {
	t.Helper()
	do := func(line, input string) {
		t.Helper()
		if _, err := s.Exec(line, input); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	do("world nodes=(d1,d2,d3) client=c1 seed=1", "")
	do(configure, `vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 @d1 priority 150
 @d2 priority 100
 @d3 priority 90
 virtual_ipaddress {
  10.0.0.100
 }
}
`+block)
	do("run 15s", "")
	began := s.w.Now()
	do(fault, "")
	do("run 30s", "")
	var times [3]time.Duration // with so many owners
	vip := netip.MustParseAddr("10.0.0.100")
	at, owners := began, 1
	until := func(next time.Duration) {
		if next > at {
			times[min(owners, 2)] += next - at
			at = next
		}
	}
	deaf := func(name string) bool { return name == "d1" && fault == "nic d1 deaf" } // it answers nobody
	if deaf("d1") {
		owners = 0
	}
	for _, h := range s.w.check.History() {
		if h.VIP == vip {
			until(h.At)
			if owners = len(h.Held); slices.ContainsFunc(h.Held, deaf) {
				owners--
			}
		}
	}
	until(s.w.Now())
	var words []string
	for k, what := range []string{2: "two owners", 0: "no owner"} {
		switch d := times[k]; {
		case what == "" || d < time.Millisecond: // what a frame takes from the old owner to the new one
		case k == 2 && owners > 1:
			words = append(words, "**two owners** as long as it lasts")
		case k == 0 && owners == 0:
			words = append(words, "**no owner** as long as it lasts")
		case d < 100*time.Millisecond:
			words = append(words, fmt.Sprintf("%s for %d ms", what, d.Milliseconds()))
		default:
			words = append(words, fmt.Sprintf("%s for %.1f s", what, d.Seconds()))
		}
	}
	if len(words) == 0 {
		return "-"
	}
	return strings.Join(words, ", ")
}
