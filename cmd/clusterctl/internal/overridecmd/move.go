package overridecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/sourcenat"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/internal/rules/finishing"
	"quorate/node"
	"quorate/node/directors"
)

// moveFlags are the flags of the overrides that move VIPs.
type moveFlags struct {
	req api.MoveRequest
	yes bool
}

func (m *moveFlags) add(cmd *cobra.Command) {
	reasonFlags(cmd, &m.req.Why, `reason for the move, shown by "clusterctl status" and "clusterctl why"`)
	console.DurationVar(cmd.Flags(), &m.req.For, "for", 0, "undo the move automatically after this time")
	cmd.Flags().BoolVarP(&m.yes, "yes", "y", false, "do not ask for confirmation before VIPs move")
}

// nodeArg requires the name of a director, unless --local implies it.
func (m *moveFlags) nodeArg(cmd *cobra.Command, args []string) error {
	if m.req.Local && len(args) == 0 {
		return nil
	}
	return console.OneArg("NODE")(cmd, args)
}

// reasonFlags adds both spellings of the flag that gives the reason for an override.
func reasonFlags(cmd *cobra.Command, reason *string, usage string) {
	cmd.Flags().StringVarP(reason, "message", "m", "", usage)
	cmd.Flags().StringVar(reason, "why", "", "same as --message")
	cmd.Flags().Lookup("why").Hidden = true
}

func Drain(c *cli.Session) *cobra.Command {
	var m moveFlags
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "move all VIPs off a director for maintenance",
		SuggestFor: []string{"maintenance"},
		Args:       m.nodeArg, ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `Put a director into maintenance mode. The fittest director with the highest
priority takes over its VIPs. The VIPs stay reachable, because the drained
director serves them until the takeover. Its other functions keep running.

The drain lasts until undrain and survives restarts. A drained director takes a
VIP only if no other director is available. In VRRP terms, it sends priority 0
when it releases a VIP, and then uses priority 1.

For an active-active VIP, the director makes its BGP route less preferred, and
withdraws it once traffic has moved away. The command waits for the withdrawal.

The command also waits, for up to 85 s, until the new owner serves clients or
test connections.

With drain_connections in the cluster block, the director finishes the TCP
connections of its own programs, such as nginx. The command shows their number,
and waits until none is left or the keyword's time is up. The rest are then
reset, which does not change the exit status. Only --timeout shortens this
wait. Interrupting the command does not end the drain. Without
the keyword, the command says how many connections the move breaks.

The exit status is 0 only if the director holds no VIP, and its VIPs are on
directors that serve them as well. The host may then be stopped. If that cannot
happen, the command changes nothing and exits with 7. If it has not happened in
time, the drain stays, and the exit status is 9 or 1. --force lifts the refusal,
but does not change this rule.

With --local, a director that does not answer is judged by its adverts. If none
takes over within 15 s (see --timeout), or its priority shows a failed check,
the command undoes the drain and exits with 1.

A VIP that follows a "primary" script stays on the primary, because the database
decides. The command then moves the other VIPs and exits with status 1, or with
status 0 if you add --force.`,
		Example: "  clusterctl drain d1 -m 'kernel update'\n  clusterctl undrain d1",
		RunE: func(cmd *cobra.Command, args []string) error {
			m.req.Node = strings.Join(args, "")
			return move(cmd.Context(), c, &m, func(until string) string {
				undo := "clusterctl undrain " + shellescape.Quote(m.req.Node)
				if m.req.Local {
					undo += " --local"
				}
				if until != "" {
					return fmt.Sprintf("%s is drained until %s; to undo earlier: %s", m.req.Node, until, undo)
				}
				return fmt.Sprintf("%s is drained; to undo: %s", m.req.Node, undo)
			})
		},
	}
	m.add(cmd)
	c.LocalFlag(cmd, &m.req.Local)
	cmd.Flags().BoolVar(&m.req.Force, "force", false,
		"drain even if no other director appears able to serve the VIPs")
	return cmd
}

func Undrain(c *cli.Session) *cobra.Command {
	var m moveFlags
	cmd := &cobra.Command{
		Use: "undrain NODE", Short: "return a drained director to service", Args: m.nodeArg,
		ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `End maintenance mode and restore the director's configured priorities. The
director takes a VIP back if it has the highest priority and preemption is
allowed. It announces its active-active VIPs again.

With drain_connections, the former owner finishes its connections. The command
does not wait for that.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			m.req.Node, m.req.Undo = strings.Join(args, ""), true
			return move(cmd.Context(), c, &m, func(string) string { return m.req.Node + " is no longer drained" })
		},
	}
	cli.AcceptYes(cmd)
	reasonFlags(cmd, &m.req.Why, "reason, shown in the log")
	c.LocalFlag(cmd, &m.req.Local)
	return cmd
}

func Failover(c *cli.Session) *cobra.Command {
	var m moveFlags
	cmd := &cobra.Command{
		Use:   "failover VIP|INSTANCE",
		Short: "move a VIP, with its instance and sync group, to another director",
		Args:  console.OneArg("VIP, instance or sync group"), ValidArgsFunction: c.CompleteArg(cli.InstanceNames),
		Long: `Move a VIP to another director immediately, together with the rest of its
instance and sync group. The new owner gets a priority above all others.

This administrative override lasts until you run "failover --undo", the --for
time expires, or the new owner loses the VIP. The configured priorities then
apply again.

The command waits, for up to 85 s, until the new owner serves clients or test
connections. If it does not, the override stays, and the exit status is 1.

With drain_connections, the former owner finishes its connections. The command
does not wait for that; before you stop the former owner, drain it.

A VIP that follows a "primary" script cannot be moved this way. Switch the
database over instead.`,
		Example: `  # Move a VIP to d2
  clusterctl failover 192.0.2.80 --to d2
  # Let the configured priorities decide again
  clusterctl failover --undo 192.0.2.80`,
		RunE: func(cmd *cobra.Command, args []string) error {
			m.req.Instance = args[0]
			return move(cmd.Context(), c, &m, func(until string) string {
				if m.req.Undo {
					return "the configured priorities apply again"
				}
				if until != "" {
					until = "at " + until + ", or "
				}
				return "the manual failover ends " + until + "when the new owner loses the VIP; to end it now: " +
					"clusterctl failover --undo " + shellescape.Quote(args[0])
			})
		},
	}
	m.add(cmd)
	cmd.Flags().StringVar(&m.req.Node, "to", "",
		"`name` of the new owner (default: the next in line)")
	cmd.Flags().BoolVar(&m.req.Force, "force", false, "move the VIP even if the new owner would fail clients")
	cmd.Flags().BoolVar(&m.req.Undo, "undo", false, "end the override that moved the VIP, manual or automatic")
	c.CompleteFlag(cmd, "to", cli.MemberNames)
	return cmd
}

// moveResult is what -o json prints.
type moveResult struct {
	api.MoveAnswer
	Seconds float64 `json:"seconds"`
	// Failing are the services whose clients or test connections passed before the move, and have not since.
	Failing []string `json:"failing,omitempty"`
	drainOutcome
	finishOutcome
}

// move previews an override, asks for confirmation, sets it and waits for the new owners. summary returns
// the last line of the output, given the time at which the override expires, or "" if it does not.
func move(unlimited context.Context, c *cli.Session, m *moveFlags, summary func(until string) string) error {
	ctx, cl, done := c.Client(unlimited, cli.DefaultTimeout)
	defer done()
	if m.req.Local && m.req.Node == "" {
		own, err := cl.Node(ctx)
		if err != nil {
			return err
		}
		m.req.Node = own.Name
	}
	m.req.By, m.req.DryRun = cli.Author(), true
	plan, err := cl.Move(ctx, m.req)
	if err != nil {
		return err
	}
	var before *health.Status
	if m.isDrain() || len(plan.Moves) > 0 {
		if before, err = health.Of(ctx, cl); err != nil {
			return err
		}
	}
	var d *drain
	if m.isDrain() {
		if d, err = newDrain(ctx, c, cl, m.req, before); err != nil {
			return err
		}
	}
	if err := m.confirm(c, plan, before); err != nil {
		return err
	}
	own, err := cl.Node(ctx)
	if err != nil {
		return err
	}
	m.req.DryRun = false
	began := time.Now()
	r := moveReport{probes: verificationOf(before, plan.Moves)}
	if r.answer, err = cl.Move(ctx, m.req); err != nil {
		return err
	}
	r.answer.Breaks = plan.Breaks
	until := ""
	if !r.answer.Until.IsZero() {
		until = r.answer.Until.UTC().Format(time.DateTime) + " UTC"
	}
	if r.summary = summary(until); m.isDrain() {
		if r.routes, err = d.await(unlimited, ctx, r.answer, r.probes); err != nil {
			return stillDrained(err, r.summary)
		}
		if r.finishOutcome, err = d.finish(unlimited, ctx, r.probes); err != nil {
			return stillDrained(err, r.summary)
		}
		r.drainOutcome = d.drainOutcome
	} else if err := m.await(unlimited, ctx, c, cl, &r); err != nil {
		return err
	} else if r.late == "" {
		r.finishOutcome = glance(unlimited, cl, before, r.answer.Moves)
	}
	if !r.Undone {
		awaitOverrides(ctx, cl, own.Orders)
	}
	r.took = time.Since(began)
	err = c.Print(moveResult{r.answer, r.took.Seconds(), r.probes.failing, r.drainOutcome, r.finishOutcome},
		func(w io.Writer) { m.show(w, r) })
	stays := len(r.answer.Stays) > 0 && !m.req.Force // a script must not take the host for idle
	if err == nil && (stays || len(r.probes.failing)+len(r.Unsafe) > 0) {
		return console.ExitCode(1)
	}
	return err
}

// confirm prints the warnings of a plan, and asks before VIPs move.
func (m *moveFlags) confirm(c *cli.Session, plan api.MoveAnswer, before *health.Status) error {
	for _, mv := range plan.Moves {
		if mv.Unfit != "" {
			console.Say(c.Err, "warning: %s may serve %s worse than %s: it %s\n", mv.To, console.Name(mv.Instance),
				mv.From, console.Clean(mv.Unfit))
		}
	}
	breaks := append(finishing.Warnings(plan.Breaks), unreachedOwners(before, plan.Moves)...)
	if len(plan.Moves) == 0 || m.yes || m.req.Undo { // confirming an override also confirms its undo
		for _, line := range breaks {
			if c.Output == "table" { // JSON has a field
				console.Say(c.Err, "warning: %s\n", console.Clean(line))
			}
		}
		return nil
	}
	effects := append(m.lines(m.withRivals(before, plan.Moves), "moves"), sourcenat.List(plan.SourceNAT).Lines()...)
	for _, s := range plan.Stays {
		effects = append(effects, console.Clean(s.String()))
	}
	for _, l := range plan.Late {
		effects = append(effects, "clients may have to reconnect: "+console.Clean(l))
	}
	for _, line := range breaks {
		effects = append(effects, console.Clean(line))
	}
	return c.Confirm(strings.Join(effects, "; "), "Continue?", "add --yes")
}

// moveReport is what the wait for an override has found.
type moveReport struct {
	answer        api.MoveAnswer
	probes        *verification
	routes, unfit []string
	late          string // a VIP that has not moved back yet
	summary       string
	took          time.Duration
	drainOutcome
	finishOutcome
}

// await waits for a failover or an undo. limited has the command's timeout.
func (m *moveFlags) await(ctx, limited context.Context, c *cli.Session, cl *api.Client,
	r *moveReport) (err error) {
	missing := func(st *health.Status) string {
		r.unfit = unfitBackups(st, m.req)
		if m.req.Instance != "" && m.req.Undo {
			nameWinners(st, r.answer.Moves)
		}
		return pendingMove(st, r.answer.Moves)
	}
	if m.req.Undo { // a preempt_delay may postpone a return for a long time
		r.late, err = awaitReturn(limited, cl, missing)
	} else {
		err = cli.Await(limited, cl, missing)
	}
	if err != nil {
		return err
	}
	if r.routes, err = awaitRoutes(limited, cl, m.req, r.answer.Routes); err != nil || r.late != "" {
		return err
	}
	return r.probes.await(ctx, limited, c, cl)
}

func (m *moveFlags) show(w io.Writer, r moveReport) {
	verb, unsynced := "moved", "some clients may have to reconnect, because connection sync was incomplete"
	switch {
	case r.late != "":
		verb, unsynced = "is due to move", "connection sync is incomplete"
	case len(r.Unsafe) > 0 && !r.hasMoved || r.Undone:
		verb = "was to move"
	}
	for _, line := range append(m.lines(r.answer.Moves, verb), r.routes...) {
		console.Say(w, "%s\n", console.Clean(line))
	}
	for _, l := range r.answer.Late {
		console.Say(w, "%s: %s\n", unsynced, console.Clean(l))
	}
	sourcenat.List(r.answer.SourceNAT).Show(w)
	r.finishOutcome.show(w)
	if !r.probes.show(w, r.took) && len(r.Unsafe) == 0 {
		m.showOutcome(w, r.answer, r.late, r.took)
	}
	r.drainOutcome.show(w)
	if m.req.Undo && (r.late != "" || len(r.answer.Moves) == 0) {
		for _, line := range r.unfit {
			console.Say(w, "! %s\n", console.Clean(line))
		}
	}
	if r.Undone {
		r.summary = "the drain was undone; to keep it in any case, add --force"
	} else if r.undrained {
		r.summary = m.req.Node + " is no longer drained: clusterctl undrain was run, or the drain has expired"
	}
	if m.isDrain() && len(r.Unsafe)+len(r.probes.failing) > 0 {
		console.Say(w, "do not stop %s; see clusterctl status\n", console.Clean(m.req.Node))
	}
	console.Say(w, "%s\n", console.Clean(r.summary))
	for _, s := range r.answer.Stays {
		console.Say(w, "! %s\n", console.Clean(s.String()))
	}
	if len(r.answer.Stays) > 0 {
		console.Say(w, "before you stop %s, %s\n", console.Clean(m.req.Node), directors.SwitchOver)
	}
}

func (m *moveFlags) isDrain() bool { return m.req.Instance == "" && !m.req.Undo }

// showOutcome says whether the VIPs moved. late describes one that has not moved back yet.
func (m *moveFlags) showOutcome(w io.Writer, answer api.MoveAnswer, late string, took time.Duration) {
	switch {
	case late != "":
		console.Say(w, "a VIP has not moved back yet: %s (see clusterctl status)\n", console.Clean(late))
	case sourcenat.List(answer.SourceNAT).Certain():
		console.Say(w, "the VIPs moved after %.1f s, but clients must reconnect to the virtual servers "+
			"listed above\n", took.Seconds())
	case len(answer.Moves)+len(answer.Routes) > 0:
		console.Say(w, "done after %.1f s\n", took.Seconds())
	case m.req.Undo:
		console.Say(w, "no VIP moves back. This is expected with nopreempt or preempt_below, or if the current owner "+
			"has an equal or higher priority, is fitter, or has local changes or a failover; see clusterctl status. "+
			"To move a VIP anyway, run clusterctl failover VIP --to NODE\n")
	}
}

// awaitOverrides waits until the director has read the changed overrides back from the store, so that the
// next status shows them. It gives up silently: the change is stored, and may already have expired.
func awaitOverrides(ctx context.Context, cl *api.Client, old []node.VIPOrder) {
	ctx, cancel := context.WithTimeout(ctx, returnTimeout)
	defer cancel()
	for {
		st, err := cl.Node(ctx)
		if err != nil || !slices.EqualFunc(st.Orders, old, node.VIPOrder.Same) || !pulse.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// returnTimeout is longer than an election with the usual advert intervals.
const returnTimeout = 10 * time.Second

// awaitReturn waits for VIPs to move back. late describes one that has not after returnTimeout.
func awaitReturn(ctx context.Context, cl *api.Client, missing func(*health.Status) string) (late string,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, returnTimeout)
	defer cancel()
	err = cli.Await(ctx, cl, func(st *health.Status) string {
		late = missing(st)
		return late
	})
	if late != "" && ctx.Err() == context.DeadlineExceeded {
		err = nil
	}
	return late, err
}

// lines describes each move, with verb as its predicate.
func (m *moveFlags) lines(list []directors.Move, verb string) (lines []string) {
	override := "drain"
	if m.req.Instance != "" {
		override = "manual failover"
	}
	for _, mv := range list {
		line := fmt.Sprintf("%s (%s) %s from %s to %s", console.Name(mv.Instance),
			strings.Join(mv.VIPs, ", "), verb, mv.From, cmp.Or(mv.To, "the next director"))
		if mv.Back {
			line += fmt.Sprintf(" and will return when the %s ends (%s has the higher priority)", override,
				mv.From)
		}
		lines = append(lines, line)
		if mv.LosesLocal && !m.req.Undo && !slices.Contains(lines, mv.LocalWarning()) {
			lines = append(lines, mv.LocalWarning())
		}
		if mv.LosesRoute {
			lines = append(lines, mv.RouteWarning())
		}
		if mv.Lowered != "" {
			line = fmt.Sprintf("warning: %s has a failing tracker on %s: %s", console.Name(mv.Instance), mv.To,
				console.Clean(mv.Lowered))
			if m.req.Instance != "" {
				line += ". The failover overrides this, but a failed script, process or service still yields to a healthy director"
			}
			lines = append(lines, line)
		}
	}
	return lines
}

// nameWinners replaces the predicted new owners by the actual ones. Among backups of equal priority, the
// fastest takes over.
func nameWinners(st *health.Status, moves []directors.Move) {
	for k, m := range moves {
		for _, l := range st.VIPs {
			if l.Instance == m.Instance && len(l.Owners) == 1 && l.Owner != m.From {
				moves[k].To = l.Owner
			}
		}
	}
}

// pendingMove describes a VIP that has not moved yet, or returns "".
func pendingMove(st *health.Status, moves []directors.Move) string {
	for _, m := range moves {
		for _, l := range st.VIPs {
			if m.LosesLocal && len(l.Owners) == 0 && slices.ContainsFunc(st.VIPs,
				func(o health.VIPLine) bool { return o.Instance == l.Instance && o.Owner != "" }) && l.Owner == "" {
				continue // only the local configuration has this VIP
			}
			one := len(l.Owners) == 1 || len(l.Owners) == 0 && l.Heard != ""
			if l.Instance == m.Instance && (!one || l.Owner != m.To) {
				return fmt.Sprintf("%s (%s) is on %s", console.Name(m.Instance), l.VIP,
					cmp.Or(strings.Join(l.Owners, " and "), l.Heard, "no director")) + problemOf(st, l.Owner)
			}
		}
	}
	return ""
}
