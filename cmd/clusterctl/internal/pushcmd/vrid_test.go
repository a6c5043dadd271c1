package pushcmd

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/api/health"
	"quorate/node"
)

func TestVRIDList(t *testing.T) {
	d1, d1v6, s := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fe80::1"),
		netip.MustParseAddr("10.0.0.9")
	inst := func(state string, prio int) node.InstanceStatus {
		return node.InstanceStatus{Name: "VI_1", Interface: "eth0", VRID: 51, State: state, Priority: prio,
			Master: d1,
			VIPs:   []string{"10.0.0.100"}}
	}
	six := node.InstanceStatus{Name: "VI_6", Interface: "eth0", VRID: 52, State: "BACKUP", Priority: 150,
		Source: d1v6,
		VIPs:   []string{"fe80::100"}}
	now := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	st := &health.Status{Time: now, Nodes: []health.NodeLine{
		{Name: "d1", Address: "192.168.9.1:7946", Ahead: time.Minute,
			Instances: []node.InstanceStatus{inst("MASTER", 150), six}, Heard: []node.HeardRouter{
				{Interface: "eth0", VRID: 51, Family: "ipv4", Address: s, MAC: "02:00:00:00:00:09", Priority: 200,
					VIPs: []string{"10.0.0.200"}, Ours: true, Rejected: "addr_list",
					Last: now.Add(time.Minute - 130*time.Second)},
				{Interface: "eth0", VRID: 2, Family: "ipv4", Address: s, VIPs: []string{"10.0.0.5"}, Left: true},
				{Interface: "eth0", VRID: 1, Family: "ipv4", Address: s, MAC: "02:00:00:00:00:09", Priority: 200,
					VIPs: []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"},
					Last: now.Add(time.Minute - 4*time.Second)},
			}},
		{Name: "d2", Address: "192.168.9.2:7946", Instances: []node.InstanceStatus{inst("BACKUP", 100)}, Heard: []node.HeardRouter{
			// Over IPv6 d1 is heard at another address, and it may be owner no more.
			{Interface: "eth0", VRID: 52, Family: "ipv6", Address: d1v6, MAC: "02:00:00:00:00:01", Priority: 150, VIPs: []string{"fe80::100"}},
			{Interface: "eth0", VRID: 51, Family: "ipv4", Address: d1, MAC: "02:00:00:00:00:01",
				Priority: 150, VIPs: []string{"10.0.0.100"}, Ours: true},
		}},
	}}
	var b strings.Builder
	showVRIDs(&b, listVRIDs(st), now)
	want := `VRID  FAMILY  WHO      SEEN BY  SENDER    MAC                PRIORITY  VIPS                                   HEARD      NOTE
1     ipv4    foreign  d1:eth0  10.0.0.9  02:00:00:00:00:09  200       10.0.0.1 10.0.0.2 10.0.0.3 and 1 more  4s ago
51    ipv4    ours     d1:eth0  -         -                  150       10.0.0.100                             -          VI_1 MASTER
51    ipv4    ours     d2:eth0  -         -                  100       10.0.0.100                             -          VI_1 BACKUP
51    ipv4    foreign  d1:eth0  10.0.0.9  02:00:00:00:00:09  200       10.0.0.200                             2m10s ago  CONFLICT: same VRID, but the directors reject this router's adverts (reason: addr_list)
52    ipv6    ours     d1:eth0  -         -                  150       fe80::100                              -          VI_6 BACKUP

free (no adverts seen): 2 3 4 5 6 7 8 9 10 11
`
	trim := func(s string) string {
		lines := strings.Split(s, "\n")
		for k := range lines {
			lines[k] = strings.TrimRight(lines[k], " ")
		}
		return strings.Join(lines, "\n")
	}
	if got := trim(b.String()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	if got := claimants(st, "VI_1"); len(got) > 0 {
		t.Errorf("nobody wants 10.0.0.100, and %q is told", got)
	}
	st.Nodes[0].Heard[0].VIPs = []string{"10.0.0.200", "10.0.0.100"}
	if got := claimants(st, "VI_1"); !slices.Equal(got,
		[]string{"10.0.0.9 (02:00:00:00:00:09) also advertises 10.0.0.100"}) {
		t.Errorf("the move of an id is said to help against %q", got)
	}
}
