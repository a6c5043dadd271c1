package demo

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/lab"
)

// report is what came of it.
type report struct {
	level      Level
	why        string
	fault      Fault
	began      time.Time
	hit        time.Duration // when the fault happened, since began
	from, to   string        // owners before and after
	believed   string        // owner in the new owner's status
	verdict    string        // of that status
	measure    lab.Summary
	moves      []move
	entries    []entry
	recovered  bool
	held       int   // connections that were open before the fault
	survived   int   // and are after it
	died       error // what the last of the others ended with
	pcap, logs string
	planned    *maintenance // nil if the demo has none
}

// line is one line of the time line.
type line struct {
	at   time.Duration
	text string
}

// timeline puts everything in order; instants are relative to the fault.
func (r *report) timeline() []line {
	var out []line
	add := func(at time.Duration, format string, args ...any) {
		if r.planned == nil || at >= r.planned.undrained { // the drain was shown as it happened
			out = append(out, line{at - r.hit, fmt.Sprintf(format, args...)})
		}
	}
	for _, m := range r.moves {
		if m.has {
			add(m.at, "%s: kernel has %s", m.host, vip)
		} else {
			add(m.at, "%s: kernel no longer has %s", m.host, vip)
		}
	}
	for _, e := range r.entries {
		text := fmt.Sprintf("%s: %s %s -> %s", e.Node, e.Instance, e.From, e.To)
		if e.Reason != "" {
			text += ", " + e.Reason
		}
		if e.Detail != "" {
			text += ": " + e.Detail
		}
		add(e.Time.Sub(r.began), "%s", text)
	}
	switch r.fault {
	case Power:
		add(r.hit, "%s: power lost", r.from)
	case Hang:
		add(r.hit, "%s: kill -STOP", r.from)
	case Route:
		add(r.hit, "%s: default route deleted", r.from)
	case Cable:
		add(r.hit, "%s: cable pulled", r.from)
	default:
		add(r.hit, "%s: kill -9", r.from)
	}
	if r.measure.Lost > 0 {
		add(r.measure.FirstLost.Sub(r.began), "client: sent the first request that was lost (%v)", r.measure.LastError)
		add(r.measure.LastLost.Sub(r.began), "client: sent the last request that was lost")
	}
	if !r.measure.Recovered.IsZero() {
		add(r.measure.Recovered.Sub(r.began), "client: first successful response after the gap")
	}
	slices.SortStableFunc(out, func(a, b line) int { return int(a.at - b.at) })
	return out
}

// write prints the report and returns nil if the client was served again.
func (r *report) write(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nlevel      %s (%s)\n", r.level, r.why)
	fmt.Fprintf(&b, "timeline   seconds since the fault\n")
	for _, l := range r.timeline() {
		fmt.Fprintf(&b, "  %+8.2f  %s\n", l.at.Seconds(), l.text)
	}
	m := r.measure
	fmt.Fprintf(&b, "owner      %s -> %s", r.from, r.to)
	if r.believed != "" {
		fmt.Fprintf(&b, "   (clusterctl status on %s: owner %s, %s)", r.to, r.believed, r.verdict)
	}
	fmt.Fprintf(&b, "\nrequests   %d sent, %d lost", m.Sent, m.Lost)
	if m.Lost == 0 && (r.fault == Kill || r.fault == Hang) {
		fmt.Fprintf(&b, " (the kernel of %s kept answering until %s announced the VIP)", r.from, r.to)
	}
	b.WriteString("\n")
	r.writeGap(&b)
	if r.held > 0 {
		fmt.Fprintf(&b, "held open  %d connections were open before the fault, %d survived\n", r.held,
			r.survived)
	}
	fmt.Fprintf(&b, "served by  %s\n", servedBy(m))
	r.planned.write(&b)
	fmt.Fprintf(&b, "capture    %s   (tshark -r %[1]s -Y 'vrrp || arp')\nlogs       %[2]s\n",
		r.pcap, r.logs)
	problem := r.problem()
	if problem == nil {
		fmt.Fprintf(&b, "result     ok: the client was served again\n")
	} else {
		fmt.Fprintf(&b, "result     FAILED: %v\n", problem)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return problem
}

// servedBy lists each server with its number of answers.
func servedBy(m lab.Summary) string {
	var parts []string
	for _, server := range slices.Sorted(maps.Keys(m.Served)) {
		parts = append(parts, fmt.Sprintf("%s %d", server, m.Served[server]))
	}
	return strings.Join(parts, " ")
}

// writeGap prints the time from the first lost request to the recovery. Summary.Gap would understate it: a
// request that a retransmission saves ends a run of losses, and a paused client loses fewer requests.
func (r *report) writeGap(b *strings.Builder) {
	m := r.measure
	sinceFault := func(t time.Time) float64 { return (t.Sub(r.began) - r.hit).Seconds() }
	switch {
	case m.Lost == 0:
	case m.Recovered.IsZero():
		fmt.Fprintf(b, "gap        from the first lost request (%+.2f s) to the end of the run\n",
			sinceFault(m.FirstLost))
	default:
		fmt.Fprintf(b, "gap        %.2f s from the first lost request (%+.2f s) until losses ended (%+.2f s)\n",
			m.Recovered.Sub(m.FirstLost).Seconds(), sinceFault(m.FirstLost), sinceFault(m.Recovered))
	}
	if m.Pause > 0 {
		fmt.Fprintf(b, "client     got no CPU time for %.2f s, starting at %+.2f s; it measured nothing meanwhile\n",
			m.Pause.Seconds(), sinceFault(m.PauseFrom))
	}
}

// problem says what is wrong, nil if the job was done.
func (r *report) problem() error {
	switch {
	case !r.recovered:
		return errors.New("the client is still losing requests")
	case r.from == r.to:
		return fmt.Errorf("%s is still the owner after the fault", r.from)
	case r.believed != "" && r.believed != r.to:
		return fmt.Errorf("the kernel of %s has the VIP, but clusterctl status shows %s as the owner",
			r.to, r.believed)
	case len(r.measure.Served) == 0:
		return errors.New("no request was served")
	case r.survived < r.held:
		return fmt.Errorf("%d of %d open connections were lost in the failover: %w", r.held-r.survived, r.held,
			r.died)
	}
	return r.planned.problem()
}
