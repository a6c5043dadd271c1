package sim

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/sim/scenario"
)

// vip is the VIP asked about; it need not be named if there is only one.
func (b backend) vip(named netip.Addr) (netip.Addr, error) {
	vips := b.w.judge.vips
	switch {
	case named.IsValid() && !slices.Contains(vips, named):
		return named, fmt.Errorf("%v is not a configured VIP: expected one of %v", named, vips)
	case named.IsValid():
		return named, nil
	case len(vips) != 1:
		return named, fmt.Errorf("select a VIP with vip=: expected one of %v", vips)
	}
	return vips[0], nil
}

// node is the director that a claim is about, nil for all of them.
func (b backend) node(name string) (*Host, error) {
	if name == "" {
		return nil, nil
	}
	return b.host(name)
}

func (b backend) ExpectOwner(c scenario.Owner) (string, error) {
	vip, err := b.vip(c.VIP)
	if err != nil {
		return "", err
	}
	for _, name := range c.Hosts() {
		if _, err := b.host(name); err != nil {
			return "", err
		}
	}
	since, held := b.w.judge.since(vip, c.Holds)
	if !c.Holds(held) {
		if len(held) == 0 {
			return "", scenario.Failed("%v has no owner, expected %s", vip, c.Text)
		}
		return "", scenario.Failed("%v is owned by %s, expected %s", vip, scenario.Owners(held), c.Text)
	}
	took := since - b.mark
	if c.Within > 0 && took > c.Within {
		return "", scenario.Failed("%v has been owned by %s since %s (%s after the last fault), "+
			"expected within=%v",
			vip, scenario.Owners(held), stamp(since), seconds(took), c.Within)
	}
	if took < 0 {
		return fmt.Sprintf("ok: %v is owned by %s all the while\n", vip, scenario.Owners(held)), nil
	}
	return fmt.Sprintf("ok: %v is owned by %s since %s, %s after the fault\n", vip, scenario.Owners(held),
		stamp(since), seconds(took)), nil
}

// since returns who holds a VIP now and since when holds was true without a break.
func (j *judge) since(vip netip.Addr, holds func([]string) bool) (time.Duration, []string) {
	var since time.Duration
	var now []string
	first := true
	for i := len(j.history) - 1; i >= 0; i-- {
		h := j.history[i]
		if h.vip != vip {
			continue
		}
		if first {
			now, first = h.held, false
		}
		if !holds(h.held) {
			break
		}
		since = h.at
	}
	return since, now
}

func (b backend) ExpectClient(c scenario.Client) (string, error) {
	h, err := b.host(c.Name)
	if err != nil {
		return "", err
	}
	var l *load
	if c.VIP.IsValid() {
		if i := slices.IndexFunc(h.loads, func(l *load) bool { return l.vip == c.VIP }); i >= 0 {
			l = h.loads[i]
		}
	} else if len(h.loads) == 1 {
		l = h.loads[0]
	}
	if l == nil {
		return "", fmt.Errorf("%s sends requests to %d VIPs: start the requests with a \"load\" line, and "+
			"select one VIP with vip=", h.Name, len(h.loads))
	}
	if len(c.Lost) > 0 && l.port == 0 {
		return "", fmt.Errorf("\"lost%v\" counts connections, so the \"load\" line needs a port: use "+
			"\"load %s %v:PORT\"",
			c.Lost[0], h.Name, l.vip)
	}
	var said []string
	for _, o := range c.Outage {
		if !o.Holds(int64(l.outage())) {
			return "", scenario.Failed("%s had an outage of %s on %v, expected outage%v", h.Name,
				seconds(l.outage()), l.vip, o)
		}
		said = append(said, "longest outage "+seconds(l.outage()))
	}
	if len(c.Served) > 0 {
		if !slices.Contains(c.Served, l.server) || l.gapIsOutage(h.w.now-l.last) {
			return "", scenario.Failed("%s was last served by %q %s ago, expected served=%s",
				h.Name, l.server, seconds(h.w.now-l.last), strings.Join(c.Served, "|"))
		}
		said = append(said, "served by "+l.server)
	}
	for _, o := range c.Lost {
		if !o.Holds(int64(l.lostSince)) {
			return "", scenario.Failed("%s lost %d connections to %v since the last fault%s, expected lost%v",
				h.Name, l.lostSince, l.vip, inBrackets(l.why()), o)
		}
		said = append(said, fmt.Sprintf("%d connections lost", l.lostSince))
	}
	return "ok: " + strings.Join(said, ", ") + "\n", nil
}

// inBrackets turns the result of load.why into a parenthesis.
func inBrackets(why string) string {
	if why == "" {
		return ""
	}
	return " (" + strings.TrimPrefix(why, ", ") + ")"
}

// ExpectConnections judges those that clients keep open.
func (b backend) ExpectConnections(c scenario.Connections) (string, error) {
	open, lost, silent, why := 0, 0, 0, ""
	for _, h := range b.w.hosts {
		for _, l := range h.loads {
			if l.held != nil && (!c.VIP.IsValid() || c.VIP == l.vip) {
				open, lost, silent, why = open+l.opened, lost+l.lostSince, silent+l.silent(), why+l.why()
			}
		}
	}
	return c.Judge(open, lost, silent, why)
}

func (b backend) ExpectEvent(c scenario.Event) (string, error) {
	node, err := b.node(c.Node)
	if err != nil {
		return "", err
	}
	var n int64
	var first time.Duration
	for _, e := range b.w.journal[b.marked:] {
		match := e.Kind == EventReport && string(e.Entry.Event) == c.Event
		if c.Notify != "" {
			match = e.Kind == EventNotify && e.Entry.To == c.Notify
		}
		if !match || node != nil && e.Host != node.Name || c.Reason != "" && e.Entry.Reason != c.Reason {
			continue
		}
		if n == 0 {
			first = e.At
		}
		n++
	}
	what, noun := c.Event+c.Notify, "event"
	if c.Notify != "" {
		noun = "notification"
	}
	if broken, ok := scenario.Broken(c.Counts, n); ok {
		return "", scenario.Failed("the number of %s %ss since the last fault is %d, expected count%v",
			what, noun, n, broken)
	}
	if c.Within > 0 && n > 0 && first-b.mark > c.Within {
		return "", scenario.Failed("the first %s %s occurred %s after the last fault, expected within=%v",
			what, noun,
			seconds(first-b.mark), c.Within)
	}
	if n == 0 {
		return fmt.Sprintf("ok: no %s\n", what), nil
	}
	return fmt.Sprintf("ok: %d× %s, the first %s after the fault\n", n, what, seconds(first-b.mark)), nil
}

func (b backend) ExpectRejected(c scenario.Rejected) (string, error) {
	node, err := b.host(c.Node)
	if err == nil {
		err = node.daemon()
	}
	if err != nil {
		return "", err
	}
	var n uint64
	for _, st := range node.proc.m.Status() {
		n += st.Rejected[c.Reason]
	}
	if broken, ok := scenario.Broken(c.Counts, int64(n)); ok {
		return "", scenario.Failed("%s has rejected %d adverts with reason %s, expected count%v",
			node.Name, n, c.Reason,
			broken)
	}
	return fmt.Sprintf("ok: %s has rejected %d for %s\n", node.Name, n, c.Reason), nil
}

func (b backend) ExpectAdverts(c scenario.Adverts) (string, error) {
	h, err := b.host(c.Host)
	if err != nil {
		return "", err
	}
	sending := false
	for _, st := range h.adverts {
		if !st.active {
			continue
		}
		sending = true
		gap := max(st.maxGap, h.w.now-st.last)
		if broken, ok := scenario.Broken(c.Gap, int64(gap)); ok {
			return "", scenario.Failed("%s had a gap of %s between adverts for VRID %d, expected gap%v",
				h.Name,
				seconds(gap), st.vrid, broken)
		}
	}
	if !sending {
		return "", scenario.Failed("%s is not sending adverts", h.Name)
	}
	return fmt.Sprintf("ok: %s advertises without a longer pause\n", h.Name), nil
}

// ExpectGeneration asks one director, or every one that works.
func (b backend) ExpectGeneration(c scenario.Generation) (string, error) {
	one, err := b.node(c.Node)
	if err != nil {
		return "", err
	}
	var names []string
	for _, h := range b.w.hosts {
		if !h.director || !h.works() || one != nil && h != one {
			continue
		}
		m, ok := h.proc.m.(interface{ Generation() int64 })
		if !ok {
			return "", errors.New("this simulated daemon does not report its generation")
		}
		if m.Generation() != c.Number {
			return "", scenario.Failed("%s runs generation %d, expected generation=%d",
				h.Name, m.Generation(), c.Number)
		}
		names = append(names, h.Name)
	}
	if len(names) == 0 {
		return "", scenario.Failed("no director is running")
	}
	return fmt.Sprintf("ok: generation %d on %s\n", c.Number, strings.Join(names, " ")), nil
}

func (b backend) Check(c scenario.Check) (string, error) {
	judge := &b.w.judge
	var lines []string
	ok := true
	if !c.Live {
		line, good := judge.exclusive()
		lines, ok = append(lines, line), good
	}
	if line, good := judge.byLease(); line != "" {
		lines, ok = append(lines, line), ok && good
	}
	line, good := judge.lawful()
	lines, ok = append(lines, line), ok && good
	services, good := judge.balanced()
	lines, ok = append(lines, services...), ok && good
	if line, good := judge.together(); line != "" {
		lines, ok = append(lines, line), ok && good
	}
	shared, good := judge.shared()
	lines, ok = append(lines, shared...), ok && good
	if !c.Safe {
		more, good := judge.liveness()
		lines, ok = append(lines, more...), ok && good
	}
	safe := true
	if b.w.members != nil {
		line, safe = judge.consistent()
		lines = append(lines, line)
	}
	if !c.Safe {
		more, good := judge.agreed()
		lines, ok = append(lines, more...), ok && good
	}
	text := strings.Join(lines, "\n") + "\n"
	if ok && safe && c.Violated {
		text = "expected a violation, but all invariants hold:\n" + text
	}
	if ok == c.Violated || !safe { // nothing excuses a store that forgets
		return "", scenario.Failed("%s", strings.TrimSuffix(text, "\n"))
	}
	return text, nil
}
