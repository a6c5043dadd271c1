package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/announce"
)

// NeighborLine is one router, with each director's BGP session to it.
type NeighborLine struct {
	Neighbor netip.Addr        `json:"neighbor"`
	Sessions []DirectorSession `json:"sessions"`
}

// DirectorSession is one director's session with a router.
type DirectorSession struct {
	Node string `json:"node"`
	announce.Session
}

// Directors lists the directors whose session is up, or those whose session is down.
func (l NeighborLine) Directors(up bool) (names []string) {
	for _, x := range l.Sessions {
		if x.Up == up {
			names = append(names, x.Node)
		}
	}
	return names
}

// RemoteAS returns the router's AS number.
func (l NeighborLine) RemoteAS() uint32 {
	if len(l.Sessions) == 0 {
		return 0
	}
	return l.Sessions[0].RemoteAS
}

// BFD summarizes the BFD sessions, as in "2/3 up".
func (l NeighborLine) BFD() string {
	count := map[string]int{}
	for _, x := range l.Sessions {
		count[x.BFD]++
	}
	if count[""] == len(l.Sessions) {
		return "-"
	}
	return fmt.Sprintf("%d/%d up", count["up"], len(l.Sessions))
}

func (s *Status) mergeNeighbors(reports []Report) {
	for _, r := range reports {
		if r.Status.Routing() == nil {
			continue
		}
		for _, x := range r.Status.BGP.Sessions {
			i := slices.IndexFunc(s.Neighbors, func(l NeighborLine) bool { return l.Neighbor == x.Neighbor })
			if i < 0 {
				i, s.Neighbors = len(s.Neighbors), append(s.Neighbors, NeighborLine{Neighbor: x.Neighbor})
			}
			s.Neighbors[i].Sessions = append(s.Neighbors[i].Sessions, DirectorSession{r.Member.Name, x})
		}
	}
	for _, l := range s.Neighbors {
		s.checkNeighbor(l)
	}
}

// checkNeighbor reports each kind of problem with a router in one line, however many directors have it.
func (s *Status) checkNeighbor(l NeighborLine) {
	var down, noBFD, remarks []DirectorSession
	for _, x := range l.Sessions {
		switch {
		case !x.Up:
			down = append(down, x)
		case x.BFD == "down":
			x.Error = "without BFD, the router notices a failed director only when the BGP hold_time expires"
			x.Todo = "if this persists, enable BFD on the router; to check the firewall: clusterctl doctor"
			noBFD = append(noBFD, x)
		case x.Error != "":
			remarks = append(remarks, x)
		}
	}
	note := func(v Verdict, which, what string, list []DirectorSession) {
		if len(list) == 0 {
			return
		}
		var names, causes []string
		todo := ""
		for _, x := range list {
			if names, todo = append(names, x.Node), cmp.Or(todo, x.Todo); x.Error != "" &&
				!slices.Contains(causes, x.Error) && len(causes) < downShown {
				causes = append(causes, x.Error)
			}
		}
		s.note(v, problem.SessionDown, l.Neighbor.String(), fmt.Sprintf("%s between router %v and %s: %s", what,
			l.Neighbor, strings.Join(names, ", "), cmp.Or(strings.Join(causes, "; "), "connecting")),
			cmp.Or(todo, "if this persists: clusterctl doctor")).as(which).Kind = node.EventBGPDown
	}
	note(Degraded, "", "no BGP session", down)
	note(Degraded, "bfd", "BFD is down", noBFD)
	note(Healthy, "remark", "BGP session", remarks)
}
