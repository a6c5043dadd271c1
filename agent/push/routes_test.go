package push

import (
	"net/netip"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/announce"
)

// A session that is still up with the old password must not pass the new one through the health gate.
func TestStaleSessionIsNoEvidence(t *testing.T) {
	router := netip.MustParseAddr("10.0.0.254")
	with := func(password string) *config.Config {
		n := &config.BGPNeighbor{Addr: router, Password: config.Value[string]{V: password}}
		return &config.Config{Cluster: config.Cluster{BGP: &config.BGP{Neighbors: []*config.BGPNeighbor{n}}}}
	}
	upSince := func(second int64) *announce.Status {
		return &announce.Status{Sessions: []announce.Session{{Neighbor: router, Up: true, Since: time.Unix(second, 0)}}}
	}
	for _, x := range []struct {
		password    string
		since       int64
		changed, up bool
	}{{"old", 1, false, true}, {"new", 1, true, false}, {"new", 2, true, true}} {
		c, changed := compareBGP(with("old"), with(x.password))
		p := push{bgp: map[string]bgpChange{"d1": c, "d2": c},
			configs: map[string]*config.Config{"d1": with(x.password), "d2": with(x.password)}}
		if p.checkResets(false) != nil || (p.checkResets(true) != nil) != x.changed {
			t.Errorf("%+v: only a reset of all sessions at once must be refused", x)
		}
		if up := c.withoutStale(upSince(1), upSince(x.since)).Sessions[0].Up; up != x.up || changed != x.changed {
			t.Errorf("%+v: changed %v, up %v", x, changed, up)
		}
	}
}
