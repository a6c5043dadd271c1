package overridecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/internal/rules/finishing"
	"quorate/internal/rules/stranded"
	"quorate/node/directors"
)

const (
	finishPoll = 250 * time.Millisecond
	// statusTimeout keeps a request that hangs from stopping a wait without a time limit.
	statusTimeout = 10 * time.Second
	// seesMoveWithin is how long a command that does not wait gives a former owner to report the move.
	seesMoveWithin = 2 * time.Second
)

// finishOutcome says what former owners do with their connections. -o json prints its fields.
type finishOutcome struct {
	// Finishing lists the former owners that still have connections.
	Finishing []finishing.Progress `json:"finishing,omitempty"`
	// Finished lists the instances whose former owner has none left.
	Finished []finishing.Result `json:"finished,omitempty"`
}

func (o finishOutcome) show(w io.Writer) {
	for _, r := range o.Finished {
		mark := ""
		if r.Lost() {
			mark = "! "
		}
		console.Say(w, "%s%s\n", mark, console.Clean(r.String()))
	}
	for _, p := range o.Finishing {
		console.Say(w, "%s\n", console.Clean(p.String()))
	}
}

// finish waits until the drained director has finished its connections, unless the drain has failed. Only
// --timeout limits that, through limited.
func (d *drain) finish(ctx, limited context.Context, probes *verification) (finishOutcome, error) {
	if d.Undone {
		return finishOutcome{}, nil
	}
	if len(d.Unsafe)+len(probes.failing) > 0 {
		return glance(ctx, d.cl, d.before, d.answer.Moves), nil
	}
	r := newRemainder(d.name, d.before, d.files, d.answer.Moves)
	if len(r.open) == 0 {
		return finishOutcome{}, nil
	}
	waitCtx := ctx
	if d.c.Timeout != 0 {
		waitCtx = limited
	}
	m := newMeter(d.c)
	status := func(ctx context.Context) (*health.Status, error) { return health.Of(ctx, d.cl) }
	waited, err := r.await(waitCtx, status, m)
	d.Unsafe, d.undrained = r.unsafe, r.undrained
	if err == nil && waited && len(r.unsafe) == 0 {
		err = d.awaitOwners(ctx, limited) // a new owner may have failed meanwhile
	}
	return finishOutcome{Finished: r.results}, err
}

// await polls until the remainder ends. waited says that the first status has not ended it.
func (r *remainder) await(ctx context.Context, status func(context.Context) (*health.Status, error),
	m *meter) (waited bool, err error) {
	defer m.clear()
	for ; ; waited = true {
		bounded, cancel := context.WithTimeout(ctx, statusTimeout)
		st, err := status(bounded)
		cancel()
		if err != nil { // the director that is asked may be restarting
			st = nil
		}
		if ctx.Err() == nil {
			if !r.look(st, time.Now()) {
				return waited, nil
			}
			m.update(r.String(), r.progress, time.Now())
		}
		if pulse.Sleep(ctx, finishPoll) {
			continue
		}
		if err := cli.Interrupted(ctx); err != nil {
			m.say("the drain goes on, and " + r.name + " goes on finishing its connections. " +
				"To wait again, repeat the command")
			return waited, err
		}
		return waited, api.Errorf(api.CodeTimeout, "gave up waiting: %s", console.Clean(r.String()))
	}
}

// unreachedOwners warns of moves with drain_connections whose former owner cannot be asked. A successor passes
// packets on only to a member that it hears.
func unreachedOwners(before *health.Status, moves []directors.Move) (warnings []string) {
	for _, m := range moves {
		owner := lineOf(before, m.From)
		_, drains := drainOf(lineOf(before, m.To), m.Instance)
		if drains && (owner.Name == "" || isSilent(owner)) {
			warnings = append(warnings, fmt.Sprintf("the move can break the connections to %s on %s in spite of "+
				"drain_connections: that host does not answer on the cluster port", m.Instance, m.From))
		}
	}
	return warnings
}

// glance reports what the former owners of some moves do with their connections, without waiting for the end.
// before is nil if the plan has expected no move.
func glance(ctx context.Context, cl *api.Client, before *health.Status,
	moves []directors.Move) (o finishOutcome) {
	if before == nil {
		return o
	}
	moves = slices.DeleteFunc(slices.Clone(moves), func(m directors.Move) bool {
		_, reported := drainOf(lineOf(before, m.From), m.Instance)
		return !reported
	})
	if len(moves) == 0 {
		return o
	}
	ctx, cancel := context.WithTimeout(ctx, seesMoveWithin)
	defer cancel()
	_ = cli.Await(ctx, cl, func(st *health.Status) string { // the move has succeeded in any case
		var complete bool
		if o, complete = formerOwners(st, moves); complete {
			return ""
		}
		return "the former owner"
	})
	return o
}

// formerOwners reads the outcome of moves from a status. complete says that each former owner has seen
// its move.
func formerOwners(st *health.Status, moves []directors.Move) (o finishOutcome, complete bool) {
	complete = true
	for _, m := range moves {
		n := lineOf(st, m.From)
		d, _ := drainOf(n, m.Instance)
		isListed := slices.ContainsFunc(o.Finishing, func(p finishing.Progress) bool { return p.Node == m.From })
		switch {
		case d.Phase == stranded.Owning:
			complete = false
		case d.Phase == stranded.Finishing && !isListed:
			o.Finishing = append(o.Finishing, progressOf(st, n))
		case d.Phase == stranded.Idle && d.Last != nil && d.Last.Connections > 0:
			o.Finished = append(o.Finished, finishing.Result{Instance: m.Instance, From: m.From, Outcome: *d.Last})
		}
	}
	return o, complete
}
