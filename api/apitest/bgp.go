package apitest

import (
	"net/netip"
	"strings"
	"time"

	"quorate/api"
	"quorate/node/announce"
)

// addBGP reads a "session" or "route" line of Reports.
func addBGP(st *api.NodeStatus, words []string, one func(string) string, num func(string) int64) {
	if st.BGP == nil {
		st.BGP, st.VIPPackets = &announce.Status{}, map[string]float64{}
	}
	addr, state, since := netip.MustParseAddr(words[2]), announce.State(words[3]), Now.Add(-time.Hour)
	if words[0] == "session" {
		s := announce.Session{Neighbor: addr, RemoteAS: 65000, Up: state == "up", Since: since, Error: one("error"),
			Todo: one("todo"), Flaps: int(num("flaps")), BFD: one("bfd")}
		if s.Up {
			s.Sent, s.GracefulRestart = 1, true
		}
		st.BGP.Sessions = append(st.BGP.Sessions, s)
		return
	}
	st.VIPPackets[words[2]] = float64(num("pps"))
	st.BGP.Routes = append(st.BGP.Routes, announce.RouteStatus{VIP: addr, State: state, Since: since,
		Instance: strings.ReplaceAll(one("of"), " ", "_"), Announced: num("med") > 0, MED: uint32(num("med"))})
}
