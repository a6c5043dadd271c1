package netnstests

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// otherUse gives an LVS VIP connections that connection sync does not carry.
type otherUse struct {
	name    string
	port    uint16
	prepare func(*group)
	reason  string // in status
}

// A stall of the owner's switch port for 1 s moves no VIP under keepalived. Fast takeover would move it, so it is off
// where that breaks connections.
func TestStallBesideOtherUses(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived", "nft")
	programOn := func(hosts ...string) func(*group) {
		return func(g *group) {
			for _, h := range hosts {
				g.webOn(h, 443)
			}
		}
	}
	forwardPort := func(g *group) {
		for _, d := range g.directors {
			g.sh(d, forwardsQuietly)
			g.nft(d, fmt.Sprintf("table ip site {\nchain in {\ntype nat hook prerouting priority dstnat\n"+
				"ip daddr %s tcp dport 443 dnat to %s:80\n}\nchain out {\ntype nat hook postrouting priority srcnat\n"+
				"ct status dnat masquerade\n}\n}\n", vip, addresses["rs1"]))
		}
	}
	for _, use := range []otherUse{
		{"program", 443, programOn("d1", "d2"), "a program listens on tcp"},
		{"program-on-owner", 443, programOn("d1"), "a program listens on tcp"},
		{"dnat", 443, forwardPort, "table site has NAT rules"},
	} {
		for _, kind := range []daemonKind{kindCluster, kindKeepalived} {
			t.Run(use.name+"-"+string(kind), func(t *testing.T) {
				t.Parallel()
				use.survivesStall(newGroup(t, contender{kind, 2}, setup{virtualServer: true}))
			})
		}
	}
}

// The same for connections through IPVS that the directors masquerade.
func TestStallWithMasquerading(t *testing.T) {
	if !inGuest(t) {
		return
	}
	testenv.Need(t, "iptables")
	masquerade := func(g *group) {
		for _, d := range g.directors {
			g.sh(d, forwardsQuietly+"; echo 1 >/proc/sys/net/ipv4/vs/conntrack; "+
				"iptables-legacy -t nat -A POSTROUTING -d "+addresses["rs1"]+" -j MASQUERADE")
		}
	}
	for _, kind := range []daemonKind{kindCluster, kindKeepalived} {
		t.Run(string(kind), func(t *testing.T) {
			g := newGroup(t, contender{kind, 2}, setup{virtualServer: true, ipvs: true, nat: true})
			otherUse{port: 80, prepare: masquerade, reason: "iptables-legacy has NAT rules"}.survivesStall(g)
		})
	}
}

// forwardsQuietly lets a director forward between hosts on one segment.
const forwardsQuietly = "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects"

func (u otherUse) survivesStall(g *group) {
	u.prepare(g)
	time.Sleep(time.Until(g.ownedSince.Add(settleTime))) // which is longer than clusterd takes to notice
	conns, err := g.clientOf(netip.AddrPortFrom(vip, u.port)).OpenMany(g.ctx, 10)
	g.must(err)
	defer conns.Close()
	for k, c := range conns { // in turns, so that some send while the VIP would be away
		time.AfterFunc(time.Duration(k)*heldTurn, func() { c.Keep(g.Context(), time.Second) })
	}
	g.began = g.tap.nextAdvert("d1")
	portPause(time.Second, "d1")(g)
	g.at(4 * time.Second)
	if broken, why := conns.Ask(); broken > 0 {
		g.Errorf("%d of %d connections broke: %v", broken, len(conns), why)
	}
	if g.kind == kindCluster {
		if out := g.tryCtl("d2", "status", "-o", "json").out; !strings.Contains(out, u.reason) {
			g.Errorf("status does not say %q:\n%s", u.reason, out)
		}
	}
}
