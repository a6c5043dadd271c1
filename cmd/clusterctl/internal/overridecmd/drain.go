package overridecmd

import (
	"context"
	"io"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/node/directors"
)

// unknownSuccessorTimeout is how long a local or forced drain waits, because it may have no successor at all. Each
// status takes seconds while a member does not answer.
const unknownSuccessorTimeout = 15 * time.Second

// drainOutcome says whether a drained director may be stopped. Its fields are part of what -o json prints.
type drainOutcome struct {
	// Unsafe lists the reasons against stopping the director.
	Unsafe []string `json:"unsafe,omitempty"`
	// Unverified lists the owners of which only the adverts are known.
	Unverified []string `json:"unverified,omitempty"`
	// Undone says that the command has ended its own drain again.
	Undone bool `json:"undone,omitempty"`

	stranded  string // a VIP that has not returned after Undone
	undrained bool   // an undrain or the end of --for has ended the drain
	hasMoved  bool   // the director has been seen without its VIPs
}

// drain follows one drain from its plan to its outcome.
type drain struct {
	c   *cli.Session
	cl  *api.Client
	req api.MoveRequest
	vacancy
}

// newDrain must precede the override. It refuses a drain that is already known to end unsafely.
func newDrain(ctx context.Context, c *cli.Session, cl *api.Client, req api.MoveRequest,
	before *health.Status) (*drain, error) {
	d := &drain{c: c, cl: cl, req: req, vacancy: vacancy{name: req.Node, before: before}}
	if why := lastVote(before, req.Node); why != "" && !req.Force {
		return nil, api.Errorf(api.CodeConflict, "%s", why).WithHint("nothing was changed. First bring back or " +
			"add a member. To move the VIPs of a director that keeps running, add --force")
	}
	if silent := silentDirectors(before); len(silent) > 0 {
		if g, err := cli.Configuration(ctx, cl, false); err == nil { // otherwise no priority is compared
			d.files, _ = config.Render(g.Main, config.Files(g.Files), silent)
		}
	}
	return d, nil
}

// await waits for the new owners of a drain, for the routes, and for clients or test connections. It
// returns the lines about the routes. limited has the command's timeout.
func (d *drain) await(ctx, limited context.Context, answer api.MoveAnswer, probes *verification) (
	routes []string, err error) {
	d.answer = answer
	if err := d.awaitOwners(ctx, limited); err != nil {
		return nil, err
	}
	failed := len(d.Unsafe) > 0
	if !failed && len(answer.Routes)+len(probes.instances) > 0 {
		if routes, err = awaitRoutes(limited, d.cl, d.req, answer.Routes); err != nil {
			return nil, err
		}
		if err := probes.await(ctx, limited, d.c, d.cl); err != nil {
			return nil, err
		}
		d.routesSettled, failed = true, len(probes.failing) > 0
		if !failed { // a new owner may have failed meanwhile
			err = d.awaitOwners(ctx, limited)
		}
	}
	if failed && d.wasTrial() {
		err = d.undo(ctx)
	}
	return routes, err
}

// awaitOwners polls the status until the director may be stopped, until that cannot happen, or until the time is up.
func (d *drain) awaitOwners(ctx, limited context.Context) error {
	limit, expectsSuccessor := cli.DefaultTimeout, !d.req.Local && !d.req.Force
	if !expectsSuccessor {
		limit = unknownSuccessorTimeout
	}
	if d.c.Timeout != 0 {
		ctx, limit = limited, d.c.Timeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	early := make(chan string, 1)
	if d.wasTrial() {
		go d.watchAdverts(ctx, early, cancel)
	}
	err := cli.Await(ctx, d.cl, func(st *health.Status) string {
		if d.look(st) {
			return d.Unsafe[0]
		}
		d.hasMoved = d.hasMoved || len(d.Unsafe) == 0
		return ""
	})
	select {
	case why := <-early:
		d.Unsafe = []string{why}
		return nil
	default:
	}
	if !expectsSuccessor && ctx.Err() == context.DeadlineExceeded && len(d.Unsafe) > 0 {
		return nil // the lack of a successor is a result, and no timeout
	}
	return err
}

// watchAdverts ends the wait as soon as a successor shows a failed check. Clients fail from then on, and the
// cluster's status would take seconds, because it waits for the silent member.
func (d *drain) watchAdverts(ctx context.Context, found chan<- string, endWait func()) {
	for pulse.Sleep(ctx, 50*time.Millisecond) {
		own, err := d.cl.Node(ctx)
		if err != nil {
			continue
		}
		if why := d.loweredSuccessor(own.Instances); why != "" {
			found <- why
			endWait()
			return
		}
	}
}

// wasTrial reports whether the drain went ahead only because it could not ask the other directors. A director that
// fails its own clients stays drained, because any other owner is a gain.
func (d *drain) wasTrial() bool {
	own := lineOf(d.before, d.name)
	blind := d.req.Local && !d.req.Force && len(silentDirectors(d.before)) > 0
	return blind && own.Drained == nil && !slices.ContainsFunc(own.Instances, failsClients)
}

// undo ends the drain, and waits for the VIPs that have moved to return.
func (d *drain) undo(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, cli.DefaultTimeout)
	defer cancel()
	undo := api.MoveRequest{Node: d.name, Local: true, Undo: true, By: d.req.By, Why: "the drain has failed"}
	if _, err := d.cl.Move(ctx, undo); err != nil {
		return err
	}
	d.Undone = true
	var back []directors.Move
	for _, m := range d.answer.Moves {
		back = append(back, directors.Move{Instance: m.Instance, To: d.name})
	}
	d.stranded, _ = awaitReturn(ctx, d.cl, func(st *health.Status) string { return pendingMove(st, back) })
	return nil
}

// stillDrained adds the state that a drain leaves to an error of its wait.
func stillDrained(err error, summary string) error {
	if api.AsError(err).Code != api.CodeTimeout {
		return err
	}
	return api.AsError(err).WithHint("do not stop the director yet; see clusterctl status. %s", summary)
}

// show prints what stands against stopping the director, and what is not known.
func (o drainOutcome) show(w io.Writer) {
	for _, line := range o.Unverified {
		console.Say(w, "%s\n", console.Clean(line))
	}
	for _, line := range o.Unsafe {
		console.Say(w, "! %s\n", console.Clean(line))
	}
	if o.stranded != "" {
		console.Say(w, "! a VIP has not moved back: %s. Repair that director, or stop clusterd there\n",
			console.Clean(o.stranded))
	}
}
