package statuscmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/why"
	"quorate/internal/program/console"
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
		console.Say(tw, "%v\t%d\t%d/%d up\t%s\t%s\n", l.Neighbor, l.RemoteAS(), len(l.Directors(true)),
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

// showRouteStory explains each director's route for one VIP.
func showRouteStory(w io.Writer, s *why.Story) {
	l := s.Route
	if l.Instance == "" {
		console.Say(w, "%v is active-active\n", l.VIP)
	} else {
		console.Say(w, "%v is announced by the owner of %s\n", l.VIP, console.Name(l.Instance))
	}
	tw := console.Table(w)
	console.Say(tw, "\nDIRECTOR\tROUTE\tMED\tSHARE\tBECAUSE\n")
	for _, d := range l.Directors {
		med := "-"
		if d.Announced {
			med = fmt.Sprint(d.MED)
		}
		console.Say(tw, "%s\t%s\t%s\t%s\tit %s\n", d.Node, d.Route(), med, d.Percent(), console.Clean(d.Reason()))
	}
	_ = tw.Flush()
	if s.OnlyRoutes() && len(s.Unseen) > 0 {
		console.Say(w, "not checked %s\n", console.Clean(strings.Join(s.Unseen, "; ")))
	}
	if len(s.Changes) > 0 {
		console.Say(w, "\nlast changes (UTC):\n")
	}
	for _, e := range s.Changes {
		if e.Event.Subject() == "bgp" {
			e.Detail = "router " + e.Instance + ": " + e.Detail
		}
		console.Say(tw, "  %s\t%s\t%s\n", e.Time.UTC().Format("01-02 15:04:05"), e.Node, console.Clean(e.Detail))
	}
	_ = tw.Flush()
}
