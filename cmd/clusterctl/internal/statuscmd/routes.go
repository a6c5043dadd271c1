package statuscmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/console"
	"quorate/node/announce"
)

// routeRows limits the table of routes on a terminal. A file gets all.
const routeRows = 24

// routes prints each director's route for each VIP, except those of backups.
func (v view) routes(w io.Writer, s *health.Status) {
	if len(s.Routes) == 0 {
		return
	}
	list := slices.Clone(s.Routes)
	slices.SortStableFunc(list, func(a, b health.RouteLine) int { return api.CompareBool(a.Routed(), b.Routed()) })
	tw := console.Table(w)
	console.Say(tw, "\nBGP ROUTES\tDIRECTOR\tSTATE\tROUTE\tSHARE\tSINCE\n")
	for rows := 0; len(list) > 0 && (!v.relative || rows < routeRows); list = list[1:] {
		for _, d := range list[0].Directors {
			if d.State != announce.Standby || !list[0].Routed() {
				rows++
				console.Say(tw, "%v\t%s\t%s\t%s\t%s\t%s\n", list[0].VIP, d.Node, console.Clean(string(d.State)),
					d.Route(), d.Percent(), v.since(d.Since, s.Time))
			}
		}
	}
	_ = tw.Flush()
	if len(list) > 0 {
		console.Say(w, "and %s; to list all: clusterctl status | less\n", api.Plural(len(list), "more VIP"))
	}
}

func showNeighbors(w io.Writer, s *health.Status) {
	if len(s.Neighbors) == 0 {
		return
	}
	tw := console.Table(w)
	console.Say(tw, "\nBGP NEIGHBORS\tAS\tSESSIONS\tBFD\tDOWN\n")
	for _, l := range s.Neighbors {
		console.Say(tw, "%v\t%d\t%d/%d up\t%s\t%s\n", l.Neighbor, l.Sessions[0].RemoteAS, len(l.Directors(true)),
			len(l.Sessions), l.BFD(), cmp.Or(strings.Join(l.Directors(false), " "), "-"))
	}
	_ = tw.Flush()
}

// announcedBy is the condition that routers have an active route for a VIP, from node if that is set.
func announcedBy(l health.RouteLine, node string) string {
	for _, d := range l.Directors {
		if d.Serves() && (node == "" || d.Node == node) {
			return ""
		}
	}
	return fmt.Sprintf("%v has no active route from %s: %s", l.VIP, cmp.Or(node, "any director"),
		console.Clean(l.Reasons()))
}
