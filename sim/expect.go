package sim

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/sim/internal/sched"
	"quorate/sim/scenario"
)

// vip is the VIP asked about; it need not be named if there is only one.
func (b backend) vip(named netip.Addr) (netip.Addr, error) {
	vips := b.w.check.VIPs()
	switch {
	case named.IsValid() && !slices.Contains(vips, named):
		return named, fmt.Errorf("%v is not a configured VIP: expected one of %v", named, vips)
	case named.IsValid():
		return named, nil
	case len(vips) != 1:
		return named, fmt.Errorf("add vip=ADDRESS to this line; the VIPs are %v", vips)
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
	since, held := b.w.check.History().Since(vip, c.Holds)
	if !c.Holds(held) {
		if len(held) == 0 {
			return "", scenario.Failed("%v has no owner, expected %s", vip, c.Text)
		}
		return "", scenario.Failed("%v is owned by %s, expected %s", vip, scenario.Owners(held), c.Text)
	}
	took := since - b.mark
	if c.Within > 0 && took > c.Within {
		return "", scenario.Failed(`%v moved to %s too late, at %s (%s after the last fault); the `+
			`scenario expects "within=%v"`,
			vip, scenario.Owners(held), sched.Stamp(since), sched.Seconds(took), c.Within)
	}
	if took < 0 {
		return fmt.Sprintf("ok: %v has been owned by %s since before the last fault\n",
			vip, scenario.Owners(held)), nil
	}
	return fmt.Sprintf("ok: %v is owned by %s since %s, %s after the fault\n", vip, scenario.Owners(held),
		sched.Stamp(since), sched.Seconds(took)), nil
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
		return "", fmt.Errorf(`client %s has no matching "load" line, or has several: add one, or choose `+
			`one with vip=`, h.Name)
	}
	if len(c.Lost) > 0 && l.port == 0 {
		return "", fmt.Errorf("\"lost%v\" counts connections, so the \"load\" line needs a port: use "+
			"\"load %s %v:PORT\"",
			c.Lost[0], h.Name, l.vip)
	}
	var said []string
	for _, o := range c.Outage {
		if !o.Holds(int64(l.outage())) {
			return "", scenario.Failed(`%s had an outage of %s on %v; the scenario expects "outage%v"`, h.Name,
				sched.Seconds(l.outage()), l.vip, o)
		}
		said = append(said, "longest outage "+sched.Seconds(l.outage()))
	}
	if len(c.Served) > 0 {
		if !slices.Contains(c.Served, l.server) || l.gapIsOutage(h.w.Now()-l.last) {
			return "", scenario.Failed("%s got its last answer from %q, %s ago; expected a recent answer from %s",
				h.Name, l.server, sched.Seconds(h.w.Now()-l.last), strings.Join(c.Served, " or "))
		}
		said = append(said, "served by "+l.server)
	}
	for _, o := range c.Lost {
		if !o.Holds(int64(l.lostSince)) {
			return "", scenario.Failed(`%s lost %d connections to %v since the last fault%s; the `+
				`scenario expects "lost%v"`,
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
	for _, e := range b.w.Journal()[b.marked:] {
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
		return "", scenario.Failed(`the number of %s %ss since the last fault is %d; the scenario expects "count%v"`,
			what, noun, n, broken)
	}
	if c.Within > 0 && n > 0 && first-b.mark > c.Within {
		return "", scenario.Failed(`the first %s %s occurred %s after the last fault; the `+
			`scenario expects "within=%v"`,
			what, noun,
			sched.Seconds(first-b.mark), c.Within)
	}
	if n == 0 {
		return fmt.Sprintf("ok: no %s\n", what), nil
	}
	return fmt.Sprintf("ok: %d× %s, the first %s after the fault\n", n, what, sched.Seconds(first-b.mark)), nil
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
	for _, st := range node.d.proc.m.Status() {
		n += st.Rejected[c.Reason]
	}
	if broken, ok := scenario.Broken(c.Counts, int64(n)); ok {
		return "", scenario.Failed(`%s has rejected %d adverts with reason %s; the scenario expects "count%v"`,
			node.Name, n, c.Reason,
			broken)
	}
	return fmt.Sprintf("ok: %s has rejected %d adverts with reason %s\n", node.Name, n, c.Reason), nil
}

func (b backend) ExpectAdverts(c scenario.Adverts) (string, error) {
	h, err := b.host(c.Host)
	if err != nil {
		return "", err
	}
	sending := false
	for _, st := range h.d.adverts {
		if !st.active {
			continue
		}
		sending = true
		gap := max(st.maxGap, h.w.Now()-st.last)
		if broken, ok := scenario.Broken(c.Gap, int64(gap)); ok {
			return "", scenario.Failed(`%s had a gap of %s between adverts for VRID %d; the scenario `+
				`expects "gap%v"`,
				h.Name,
				sched.Seconds(gap), st.vrid, broken)
		}
	}
	if !sending {
		return "", scenario.Failed("%s is not sending adverts", h.Name)
	}
	return fmt.Sprintf("ok: the gaps between adverts from %s are within the limit\n", h.Name), nil
}

// ExpectGeneration asks one director, or every one that works.
func (b backend) ExpectGeneration(c scenario.Generation) (string, error) {
	one, err := b.node(c.Node)
	if err != nil {
		return "", err
	}
	var names []string
	for _, h := range b.w.hosts {
		if !h.director || !h.d.works() || one != nil && h != one {
			continue
		}
		m, ok := h.d.proc.m.(interface{ Generation() int64 })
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
	r, storeSafe := b.w.check.Check(!c.Live, !c.Safe, b.w.history.LastLeaderChange())
	text := strings.Join(r.Lines, "\n")
	switch {
	case storeSafe && r.Failed == c.Violated:
		return text + "\n", nil
	case storeSafe && c.Violated:
		text = "expected a violation, but all invariants hold:\n" + text
	}
	return "", scenario.Failed("%s", text)
}

// ExpectWeight asks the kernel's table of one director, or of every one whose checker works.
func (b backend) ExpectWeight(c scenario.Weight) (string, error) {
	h, err := b.host(c.Server)
	if err != nil {
		return "", err
	}
	if !h.server {
		return "", fmt.Errorf("%s is not a real server", h.Name)
	}
	one, err := b.node(c.Node)
	if err != nil {
		return "", err
	}
	var names []string
	var latest time.Duration
	for _, d := range b.w.hosts {
		if one != nil && d != one || one == nil && (d.d.checks == nil || !d.d.works()) {
			continue
		}
		since, bad := d.weightSince(h, c)
		if bad != "" {
			return "", scenario.Failed(`on director %[2]s, real server %[1]s %[3]s; the `+
				`scenario expects "weight=%[4]s"`,
				h.Name, d.Name, bad, c.Text())
		}
		if took := since - b.mark; c.Within > 0 && took > c.Within {
			return "", scenario.Failed(`on director %[2]s, real server %[1]s reached weight %[3]s at `+
				`%[4]s (%[5]s after the last fault); the scenario expects "within=%[6]v"`,
				h.Name, d.Name, c.Text(), sched.Stamp(since), sched.Seconds(took), c.Within)
		}
		names, latest = append(names, d.Name), max(latest, since)
	}
	if len(names) == 0 {
		return "", scenario.Failed("no director is running health checks")
	}
	if took := latest - b.mark; took >= 0 {
		return fmt.Sprintf("ok: weight of %s is %s on %s, %s after the fault\n", h.Name, c.Text(),
			strings.Join(names, " "), sched.Seconds(took)), nil
	}
	return fmt.Sprintf("ok: weight of %s has been %s on %s since before the last fault\n", h.Name, c.Text(),
		strings.Join(names, " ")), nil
}

// weights are those of a real server in all services, or those of one VIP.
func weights(table ipvs.Table, h *Host, vip netip.Addr) (list []int) {
	for _, e := range table {
		if vip.IsValid() && e.Service.Addr != vip {
			continue
		}
		for _, d := range e.Destinations {
			if h.k.BootsWith(d.Addr) {
				list = append(list, d.Weight)
			}
		}
	}
	return list
}

// weightSince returns since when the host's IPVS table has had a real server with the expected weight.
// bad describes what the table has instead.
func (h *Host) weightSince(server *Host, c scenario.Weight) (since time.Duration, bad string) {
	if _, used := h.k.IPVSTable(); !used && c.Weight >= 0 {
		return 0, "has no weight because the IPVS table is empty"
	}
	history := h.k.IPVSHistory()
	for i, t := range slices.Backward(history) {
		list := weights(t.Table, server, c.VIP)
		if c.Weight < 0 && !h.d.inhibits(server) {
			list = slices.DeleteFunc(list, func(weight int) bool { return weight == 0 }) // it only keeps its connections
		}
		switch {
		case c.Holds(list):
			since = t.At
		case i < len(history)-1:
			return since, ""
		case len(list) > 0:
			return 0, fmt.Sprintf("has weight %v", list)
		default:
			return 0, "is not in the IPVS table"
		}
	}
	return since, ""
}

// inhibits reports whether the director's file keeps a real server in the table while it is down.
func (d *daemon) inhibits(server *Host) bool {
	return d.conf != nil && slices.ContainsFunc(d.conf.VirtualServers, func(v *config.VirtualServer) bool {
		return slices.ContainsFunc(v.RealServers, func(r *config.RealServer) bool {
			return r.InhibitOnFailure.V && server.k.BootsWith(r.Addr.V)
		})
	})
}
