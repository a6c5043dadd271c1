package overridecmd

import (
	"context"
	"fmt"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/node/announce"
	"quorate/node/directors"
)

// awaitRoutes waits until a drained director has withdrawn its active-active routes, or an undrained one
// has announced them. It returns the lines that describe the outcome.
func awaitRoutes(ctx context.Context, cl *api.Client, req api.MoveRequest,
	vips []directors.SharedVIP) (lines []string, err error) {
	if len(vips) == 0 {
		return nil, nil
	}
	missing := func(st *health.Status) (pending string) {
		lines = nil
		for _, v := range vips {
			line, final := routeOutcome(st, req, v)
			if lines = append(lines, line); !final {
				pending = console.Clean(line)
			}
		}
		return pending
	}
	if req.Undo { // the drain is over even if the director cannot serve
		_, err = awaitReturn(ctx, cl, missing)
	} else {
		err = cli.Await(ctx, cl, missing)
	}
	return lines, err
}

// routeOutcome describes the route of the director that req names. final is false while it should change.
func routeOutcome(st *health.Status, req api.MoveRequest, v directors.SharedVIP) (line string, final bool) {
	l, _ := st.Route(v.VIP)
	d, known := l.Of(req.Node)
	line = fmt.Sprintf("%v: %s ", v.VIP, req.Node)
	switch {
	case !known:
		return line + "does not report its route", false
	case req.Undo && d.Serves():
		return line + "announces its route again", true
	case req.Undo:
		return line + "has no active route yet, because it " + d.Reason(), false
	case !d.Announced && len(v.Others) > 0:
		return line + "has withdrawn its route; traffic goes to " + strings.Join(v.Others, ", "), true
	case !d.Announced:
		return line + "has withdrawn its route", true
	case d.State == announce.Active:
		return line + "has not yet made its BGP route less preferred, so routers may still send it traffic", false
	case len(v.Others) == 0 && !d.NoLastResort:
		return line + "keeps announcing its route as a last resort, because no other director has " +
			"an active route", true
	}
	return line + "has made its route less preferred, and will withdraw it when traffic has moved away " +
		"or drain_wait expires", false
}
