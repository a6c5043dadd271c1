package releaser

import (
	"net/netip"
	"slices"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/rtnetlink"
)

// Clients on a director need more than the new owner's tickles.

// endLocal aborts the sockets of those clients that run on this host. An IPv6 socket keeps its route to the former
// owner, so it does not answer this host. It returns an answer in the name of each.
func endLocal(conns []stranded.Probe) (answers stranded.Answers) {
	if len(conns) == 0 {
		return nil
	}
	own := map[netip.Addr]bool{}
	networks, _ := rtnetlink.Networks() // the next tickle tries again
	for _, prefixes := range networks {
		for _, p := range prefixes {
			own[p.Addr()] = true
		}
	}
	for _, c := range conns {
		if !own[c.Client().Addr()] || conntable.Exists(conntable.SocketOf(c.Service(), c.Client())) {
			continue
		}
		missing, err := conntable.Destroy([]conntable.Socket{conntable.SocketOf(c.Client(), c.Service())})
		if err == nil && len(missing) == 0 {
			answers = append(answers, stranded.Answer{Conn: c.Conn, Kind: stranded.Holds},
				stranded.Answer{Conn: c.Conn, Kind: stranded.Ended})
		}
	}
	return answers
}

// ofContainers returns those of some sockets whose clients are containers or guests of this host. The new owner has no
// route to those.
func ofContainers(sockets []conntable.Socket, targets *conntable.Targets) map[stranded.Conn]bool {
	var inner []netip.Prefix
	networks, _ := rtnetlink.Networks() // without them, no client is taken for a container
	for name, prefixes := range networks {
		if !slices.Contains(targets.Shared, name) {
			inner = append(inner, prefixes...)
		}
	}
	conns := map[stranded.Conn]bool{}
	for _, s := range sockets {
		client := s.Remote().Addr()
		isInner := func(p netip.Prefix) bool { return p.Contains(client) && p.Addr() != client }
		if slices.ContainsFunc(inner, isInner) && targets.IsHere(client) {
			conns[stranded.ConnOf(s.Local(), s.Remote())] = true
		}
	}
	return conns
}
