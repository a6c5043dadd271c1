package statuscmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/takeover"
	"quorate/internal/program/console"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// An answer fits a screen of this size.
const screenLines, screenColumns = 24, 80

// fit draws with as many of n items as leave the output within a number of lines.
func fit(w io.Writer, lines, n int, draw func(w io.Writer, n int)) {
	for n = min(n, lines); n > 1; n-- {
		var b strings.Builder
		if draw(console.Wrapped(&b, screenColumns), n); strings.Count(b.String(), "\n") <= lines {
			break
		}
	}
	draw(w, n)
}

// view holds the options for printing a status.
type view struct {
	relative bool // times as "2d4h" instead of instants
	color    bool
	width    int // of the terminal; 0 for a file
	omits    omission
}

// omission is what a status leaves out so that a problem fits the screen. Each includes those before it.
type omission int

const (
	omitNothing omission = iota
	omitNotes            // the takeover timing, and what other lines imply
	omitNodes            // the problems name each director that is not ready
	omitLesser           // all problems but the worst
)

// headline returns the first sentence of a long problem, which the end of the status has in full.
func headline(text string) string {
	if first, _, found := strings.Cut(text, ". "); found && len(text) > 3*screenColumns {
		return first
	}
	return text
}

func inFull(text string) string { return text }

// verdictLine is the verdict and, unless it is healthy, the worst problem as shorten returns it.
func verdictLine(s *health.Status, shorten func(string) string) string {
	v := string(s.Verdict)
	if problems := health.Grouped(s.Problems); s.Verdict != health.Healthy && len(problems) > 0 {
		v += ": " + shorten(problems[0].Text)
		problems = slices.DeleteFunc(problems, func(p health.Problem) bool {
			return p.Verdict == health.Healthy || p.ExplainedBy != ""
		})
		if n := len(problems) - 1; n > 0 {
			v += " (and " + api.Plural(n, "more problem") + ")"
		}
	}
	return console.Clean(v)
}

// showStatus prints as much as keeps the verdict on the screen, or everything if it cannot stay there.
func showStatus(w io.Writer, s *health.Status, v view) {
	for short := v; v.width > 0 && short.omits <= omitLesser; short.omits++ {
		var b strings.Builder
		if short.status(console.Wrapped(&b, v.width), s); strings.Count(b.String(), "\n") < screenLines {
			v = short
			break
		}
	}
	v.status(w, s)
}

// status prints the verdict first and the problems last, next to the prompt.
func (v view) status(w io.Writer, s *health.Status) {
	shorten := headline
	isOutside := s.Removed || len(s.Nodes) == 1 && s.Nodes[0].State == "clone"
	if isOutside { // the problem is not repeated
		shorten = inFull
	}
	console.Say(w, "%s\n", v.paint(s.Verdict, verdictLine(s, shorten)))
	if isOutside {
		console.Say(w, "-> %s\n", s.Problems[0].Todo)
		return
	}
	ready := 0
	for _, n := range s.Nodes {
		if n.State == "ready" {
			ready++
		}
	}
	quorum := "NO QUORUM"
	if s.Quorum {
		quorum = fmt.Sprintf("quorum ok   leader %s (term %d)", s.Leader, s.Term)
		if s.Etcd != "" {
			quorum = "etcd ok   leader " + cmp.Or(s.Leader, "-")
		}
	}
	gen := "no configuration yet"
	if s.Generation > 0 {
		run, all := 0, 0
		for _, n := range s.Nodes {
			if n.Witness {
				continue
			}
			if all++; n.Local != nil && n.Local.Config != nil {
				continue
			}
			if n.State != "unreachable" && n.Generation >= s.Generation && (n.Generation == s.Generation ||
				n.State == "ready") { // briefly ahead of the director that was asked
				run++
			}
		}
		gen = fmt.Sprintf("generation %d on %d/%d", s.Generation, run, all)
		if !s.PushedAt.IsZero() {
			when := "at " + s.PushedAt.UTC().Format(time.RFC3339)
			if v.relative {
				when = api.Ago(s.Time.Sub(s.PushedAt)) + " ago"
			}
			gen += fmt.Sprintf(" (%s, by %s)", when, console.Clean(s.PushedBy))
		}
	}
	if s.Standalone != "" {
		console.Say(w, "standalone  %s   configuration %s\n", console.Clean(s.From), console.Clean(s.Standalone))
	} else {
		console.Fields(w, "cluster  ", s.Cluster, fmt.Sprintf("%d/%d nodes ready", ready, len(s.Nodes)), quorum, gen)
	}
	if !s.Quorum && v.omits < omitNotes {
		console.Say(w, "%s\n", v.paint(health.Degraded,
			fmt.Sprintf("NO QUORUM: showing the local view of %s; changes need --local", s.From)))
	}
	v.vips(w, s)
	if timings := takeover.FromStatus(s); v.omits < omitNotes && takeover.Informative(timings, s.Counts.All > 0) {
		takeover.Show(w, timings, v.relative)
	}
	v.routes(w, s)
	showNeighbors(w, s)
	v.services(w, s)
	if s.Standalone == "" && v.omits < omitNodes {
		v.nodes(w, s)
	}
	if len(s.Problems) > 0 {
		console.Say(w, "\n")
	}
	problems := health.Grouped(s.Problems)
	if !v.relative {
		v.problems(w, problems, len(problems))
		return
	}
	most := len(problems)
	if v.omits == omitLesser {
		most = min(most, 1)
	}
	fit(w, screenLines-2, most, func(w io.Writer, n int) { v.problems(w, problems, n) })
}

// problems prints the first n problems. A terminal gets only the titles of their consequences.
func (v view) problems(w io.Writer, list []health.Problem, n int) {
	for k := 0; k < len(list); k++ {
		if n--; n < 0 {
			console.Say(w, "and %d more   -> clusterctl status | less\n", len(list)-k)
			return
		}
		p, todo := list[k], ""
		if p.Todo != "" {
			todo = "   -> " + p.Todo
		}
		mark := map[health.Verdict]string{health.Healthy: "-", health.Degraded: "!", health.Critical: "!!"}[p.Verdict]
		if p.ExplainedBy != "" {
			mark = "  " + mark
		}
		console.Say(w, "%s\n", v.paint(p.Verdict, mark+" "+console.Clean(p.Text)+console.Clean(todo)))
		var titles []string
		for ; v.relative && k+1 < len(list) && list[k+1].ExplainedBy != ""; k++ {
			if title := problem.Lookup(list[k+1].Code).Title; !slices.Contains(titles, title) {
				titles = append(titles, title)
			}
		}
		if len(titles) > 0 {
			console.Hanging(w, "  related: ", console.Clean(strings.Join(titles, "; ")))
		}
	}
}

// vipsShown limits a long list of VIPs on a terminal. VIPs without an owner come first, then those that
// moved last. A file gets all.
const vipsShown = 10

func (v view) vips(w io.Writer, s *health.Status) {
	if len(s.VIPs) == 0 {
		return
	}
	list, more := s.VIPs, 0
	drained := map[string]bool{}
	for _, n := range s.Nodes {
		drained[n.Name] = n.Drained != nil
	}
	if v.relative && len(list) > 2*vipsShown {
		list = slices.Clone(list)
		slices.SortStableFunc(list, func(a, b health.VIPLine) int {
			return cmp.Or(api.CompareBool(len(a.Owners) == 1, len(b.Owners) == 1), b.Since.Compare(a.Since))
		})
		list, more = list[:vipsShown], len(list)-vipsShown
	}
	tw := console.Table(w)
	console.Say(tw, "\nVIPS\tINSTANCE\tVRID\tOWNER\tSINCE\tNEXT IN LINE\tLAST MOVE\n")
	for _, x := range list {
		owner := x.Owner + " MASTER"
		switch {
		case len(x.Owners) > 1:
			owner = "!! TWO OWNERS " + strings.Join(x.Owners, " + ")
		case x.Beside != "":
			owner = console.Clean(x.Beside)
		case len(x.Owners) == 0 && x.Owner != "":
			owner = x.Owner + " (heard)"
		case x.Peer:
			owner = "peer " + x.Heard
		case len(x.Owners) == 0 && x.Heard != "":
			owner = x.Heard + " (heard)"
		case x.Unseen:
			owner = "?"
		case len(x.Owners) == 0:
			owner = "!! NONE"
		}
		var next []string
		for _, c := range x.Next {
			if drained[c.Node] && c.State == "BACKUP" {
				next = append(next, c.Node+" drained")
			} else if c.Standby {
				next = append(next, c.Node+" standby")
			} else if c.State == "BACKUP" && c.Unfit == "" {
				next = append(next, fmt.Sprintf("%s (%d)", c.Node, c.Priority))
			} else {
				next = append(next, fmt.Sprintf("%s !%s", c.Node, cmp.Or(string(c.Unfit), c.State)))
			}
		}
		why := x.Reason
		if x.Detail != "" && x.Detail != x.Reason {
			why = strings.TrimPrefix(why+": "+x.Detail, ": ")
		}
		console.Say(tw, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", cmp.Or(console.Clean(x.VIP), "-"),
			shellescape.Quote(console.Clean(x.Instance)), x.VRID, owner, v.since(x.Since, s.Time),
			cmp.Or(strings.Join(next, "  "), "-"), console.Clean(cmp.Or(x.Because, why, "-")))
	}
	_ = tw.Flush()
	if more > 0 {
		console.Say(w, "and %d more; to list all: clusterctl status | less\n", more)
	}
}

const (
	servicesShown = 10 // unhealthy services, worst first, if a status does not list all services
	serversShown  = 4  // real servers that are down, per service
)

func (v view) services(w io.Writer, s *health.Status) {
	list := s.Services
	if s.Counts.All > len(list) {
		list = slices.DeleteFunc(slices.Clone(list), func(x health.ServiceStatus) bool { return x.Well() })
		// by the share that is up
		slices.SortStableFunc(list, func(a, b health.ServiceStatus) int {
			return cmp.Compare(a.Up*b.Total, b.Up*a.Total)
		})
		list = list[:min(len(list), servicesShown)]
	}
	if len(list) > 0 {
		tw := console.Table(w)
		console.Say(tw, "\nSERVICES\tSCHED\tFWD\tREAL SERVERS\tON\tDOWN\n")
		for _, x := range list {
			on := x.On
			if x.At == node.Anywhere { // every director serves it
				on = "all"
			}
			console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", console.Name(x.Service), x.Scheduler, x.Forward,
				x.Share(), on, v.down(x, s.Time))
		}
		_ = tw.Flush()
	}
	more, ill := s.Counts.All-len(list), s.Counts.Dead+s.Counts.Partly
	for _, x := range list {
		if x.Up < x.Total {
			ill--
		}
	}
	switch {
	case more <= 0:
	case len(list) == 0:
		console.Say(w, "\nall real servers are up; to list the %d services: clusterctl services\n", more)
	case ill > 0:
		console.Say(w, "and %d more services (%d with failed real servers); to list the failures: "+
			"clusterctl services --down\n", more, ill)
	default:
		console.Say(w, "and %d more services, all healthy; to list them: clusterctl services\n", more)
	}
}

func (v view) down(x health.ServiceStatus, now time.Time) string {
	var down []string
	for _, rs := range x.Servers {
		if rs.Up && !rs.Taken || len(down) == serversShown {
			continue
		}
		d := rs.Server
		switch {
		case rs.Up:
			d += " out of service"
		case v.relative && !rs.Since.IsZero():
			d += " " + v.since(rs.Since, now)
		}
		down = append(down, d)
	}
	if more := x.Total - x.Up + x.Taken - len(down); more > 0 {
		down = append(down, fmt.Sprintf("and %d more", more))
	}
	return cmp.Or(strings.Join(down, "  "), "-")
}

func (v view) nodes(w io.Writer, s *health.Status) {
	tw := console.Table(w)
	version := func(string) string { return "" }
	if mixedVersions(s.Nodes) {
		version = func(is string) string { return "\t" + cmp.Or(is, "-") }
	}
	role, standby := "RAFT", ""
	if s.Etcd != "" {
		role = "ROLE"
	}
	console.Say(tw, "\nNODES\tSTATE\tVRRP\tGENERATION\t%s\tADDRESS%s\n", role, version("VERSION"))
	for _, n := range s.Nodes {
		if n.State == "unreachable" {
			console.Say(tw, "%s\t%s\t-\t-\t-\t%s%s\n", n.Name, n.State, n.Address, version(""))
			continue
		}
		if n.Drained != nil && n.State == "ready" {
			n.State = "drained"
		}
		if n.Witness {
			console.Say(tw, "%s\t%s\t-\t-\t%s\t%s%s\n", n.Name, n.State, n.Role, n.Address, version(n.Version))
			continue
		}
		gen := fmt.Sprint(n.Generation)
		if n.Generation != n.Saved {
			gen = fmt.Sprintf("%d (saved %d)", n.Generation, n.Saved)
		}
		if n.Local != nil && n.Local.Config != nil {
			gen = "local"
		}
		counts := fmt.Sprintf("M:%d B:%d F:%d", n.Masters, n.Backups, n.Faults)
		if n.Standbys > 0 {
			counts, standby = fmt.Sprintf("%s S:%d", counts, n.Standbys), ", S = standby"
		}
		console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s%s\n", n.Name, n.State, counts, gen, n.Role, n.Address, version(n.Version))
	}
	_ = tw.Flush()
	if v.omits < omitNotes {
		console.Say(w, "(VRRP column: number of instances in M = MASTER, B = BACKUP, F = FAULT%s)\n", standby)
	}
}

// mixedVersions reports whether the reachable directors run different versions, as during an upgrade.
func mixedVersions(nodes []health.NodeLine) bool {
	first := ""
	return slices.ContainsFunc(nodes, func(n health.NodeLine) bool {
		first = cmp.Or(first, n.Version)
		return n.Version != "" && n.Version != first
	})
}

// since formats a time, or its age.
func (v view) since(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	if !v.relative {
		return t.UTC().Format(time.RFC3339)
	}
	return api.Ago(now.Sub(t))
}

// paint colors a line by its verdict. The text is complete without color.
func (v view) paint(verdict health.Verdict, s string) string {
	if !v.color {
		return s
	}
	return map[health.Verdict]string{health.Healthy: "\x1b[32m", health.Degraded: "\x1b[33m",
		health.Critical: "\x1b[1;31m"}[verdict] + s + "\x1b[0m"
}
