package real

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// patience is how long an expectation may take to become true: what the kernels and processes
// need to do what they have decided already. A slow machine has its slack.
const patience = 200 * time.Millisecond

// claim judges a claim, again and again for a moment.
func (s *session) claim(step scenario.Step) error {
	for over := s.patient(); ; time.Sleep(10 * time.Millisecond) {
		s.judge()
		if err := s.settle(); err != nil {
			return err
		}
		_, err := step.Do(s)
		if err == nil || !errors.Is(err, scenario.ErrExpect) || over() {
			return err
		}
	}
}

// beyond is the first bound that a number does not keep, allow being what counts for one of them.
func beyond(bounds []scenario.Bound, n int64, allow func(int64) int64) (scenario.Bound, bool) {
	for _, b := range bounds {
		if b.Op != ">=" && n > allow(b.N) || b.Op != "<=" && allow(n) < b.N {
			return b, true
		}
	}
	return scenario.Bound{}, false
}

// late is the first bound that a time does not keep, with slack.
func (s *session) late(bounds []scenario.Bound, d time.Duration) (scenario.Bound, bool) {
	return beyond(bounds, int64(d), func(n int64) int64 { return int64(s.slack(time.Duration(n))) })
}

// patient returns what says whether there has been time enough for something to come true. How
// long clusterctl needs for a push that is on its way is not the scenario's time.
func (s *session) patient() (over func() bool) {
	began := time.Now()
	end := began.Add(max(patience, s.p.Slack))
	return func() bool {
		s.watch.Lock()
		pushing := s.onTheirWay > 0
		s.watch.Unlock()
		if pushing && time.Since(began) < pushWait {
			end = time.Now().Add(max(patience, s.p.Slack))
		}
		return time.Now().After(end)
	}
}

func (s *session) ExpectOwner(c scenario.Owner) (string, error) {
	vip := c.VIP
	if !vip.IsValid() {
		if len(s.vips) != 1 {
			return "", fmt.Errorf("add vip=ADDRESS to this line; the VIPs are %v", s.vips)
		}
		vip = s.vips[0]
	}
	s.watch.Lock()
	defer s.watch.Unlock()
	since, held := s.watch.history.Since(vip, c.Holds)
	if !c.Holds(held) {
		if len(held) == 0 {
			return "", scenario.Failed("%v has no owner, expected %s", vip, c.Text)
		}
		return "", scenario.Failed("%v is owned by %s, expected %s", vip, scenario.Owners(held), c.Text)
	}
	if took := since - s.mark; c.Within > 0 && took > s.slack(c.Within) {
		return "", scenario.Failed(`%v met the condition "%s" too late: %v after the last fault (limit: `+
			`%v, or %v with this backend's tolerance)`,
			vip, c.Text, took.Round(time.Millisecond), c.Within, s.slack(c.Within))
	}
	return "", nil
}

func (s *session) ExpectClient(c scenario.Client) (string, error) {
	h, err := s.host(c.Name)
	if err != nil {
		return "", err
	}
	if !s.ipvs && slices.ContainsFunc(h.loads, func(l *load) bool { return l.port > 0 }) {
		s.missed++ // without IPVS connections lead nowhere
		return "", nil
	}
	s.watch.Lock()
	defer s.watch.Unlock()
	loads := h.loads
	if c.VIP.IsValid() {
		loads = slices.DeleteFunc(slices.Clone(loads), func(l *load) bool { return l.vip != c.VIP })
	}
	if len(loads) != 1 {
		return "", fmt.Errorf(`client %s has no matching "load" line, or has several: add one, or choose `+
			`one with vip=`, h.name)
	}
	l, now := loads[0], s.fabric.now()
	if b, bad := s.late(c.Outage, l.outage(now)); bad {
		return "", scenario.Failed(`%s had an outage of %v on %v; the scenario expects "outage%v" (plus `+
			`this backend's tolerance); unanswered requests: %d`,
			h.name, l.outage(now).Round(time.Millisecond), l.vip, b, l.unanswered(now))
	}
	if len(c.Lost) > 0 && l.port == 0 {
		return "", errors.New("\"lost\" counts connections, so the \"load\" line needs a port: use \"load " +
			"CLIENT VIP:PORT\"")
	}
	if b, bad := s.lostBeyond(l, c.Lost); bad {
		return "", scenario.Failed(`lost connections to %[2]v since the last fault: %[1]d%[3]s; the `+
			`scenario expects "lost%[4]v" (plus this backend's tolerance)`, l.lost, l.vip, inBrackets(l.why()), b)
	}
	if len(c.Served) > 0 && (!slices.Contains(c.Served, l.server) || now-l.last > s.slack(3*l.every)) {
		return "", scenario.Failed("%s got its last answer from %q, %v ago; expected a recent answer from %s",
			h.name, l.server, (now - l.last).Round(time.Millisecond), strings.Join(c.Served, " or "))
	}
	return "", nil
}

// inBrackets turns the result of load.why into a parenthesis.
func inBrackets(why string) string {
	if why == "" {
		return ""
	}
	return " (" + strings.TrimPrefix(why, ", ") + ")"
}

func (s *session) ExpectAdverts(c scenario.Adverts) (string, error) {
	s.watch.Lock()
	defer s.watch.Unlock()
	g := s.watch.adverts[c.Host]
	if g == nil {
		return "", scenario.Failed("%s is not sending adverts", c.Host)
	}
	gap := g.longest
	if g.active {
		gap = max(gap, s.fabric.now()-g.last)
	}
	if b, bad := s.late(c.Gap, gap); bad {
		return "", scenario.Failed(`%s had a gap of %v between adverts; the scenario expects "gap%v" `+
			`(plus this backend's tolerance)`,
			c.Host, gap.Round(time.Millisecond), b)
	}
	return "", nil
}

// logEntry is a line of clusterd's log.
type logEntry struct {
	Time       time.Time `json:"time"`
	Event      string    `json:"event"`
	From       string    `json:"from"`
	To         string    `json:"to"`
	Reason     string    `json:"reason"`
	Detail     string    `json:"detail"`
	Generation int64     `json:"generation"`
	Inst       string    `json:"instance"`
	Msg        string    `json:"msg"`
	Term       uint64    `json:"term"`
	Self       bool      `json:"self"`
	Part       string    `json:"part"`

	at time.Duration // after the start
}

// entering is what keepalived -D -l says of a transition.
var entering = regexp.MustCompile(`^(\w{3} \w{3} [ \d]\d [\d:]{8} \d{4}): \(([^)]+)\) Entering (\w+) STATE`)

// events reads what a director has logged.
func (h *host) events() (list []logEntry, err error) {
	if h.log == nil {
		return nil, nil
	}
	f, err := os.Open(h.logPath())
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for n := 0; lines.Scan(); n++ {
		var e logEntry
		if h.program == sim.FRR {
			if e, ok := frrEvent(lines.Text()); ok {
				e.at = h.log.when(n, e.Time)
				list = append(list, e)
			}
			continue
		}
		if h.program == sim.Keepalived {
			if m := entering.FindStringSubmatch(lines.Text()); m != nil {
				// It logs whole seconds of local time: the last instant of that one, so that
				// nothing seems to be from before a fault.
				if at, err := time.ParseInLocation("Mon Jan _2 15:04:05 2006", m[1], time.Local); err == nil {
					at = at.Add(time.Second - 1)
					list = append(list,
						logEntry{at: h.log.when(n, at), Event: "vrrp." + strings.ToLower(m[3]), To: m[3],
							Inst: m[2]})
				}
			}
			continue
		}
		if json.Unmarshal(lines.Bytes(), &e) == nil && (e.Event != "" || e.Part == "store" &&
			strings.HasPrefix(e.Msg, "cluster ")) {
			e.at = h.log.when(n, e.Time)
			list = append(list, e)
		}
	}
	return list, lines.Err()
}

func (s *session) ExpectEvent(c scenario.Event) (string, error) {
	if c.Notify != "" {
		return "", scenario.Cannot("notify scripts are not checked on real kernels")
	}
	var n int64
	var first time.Duration
	for _, h := range s.hosts {
		if !h.director || c.Node != "" && c.Node != h.name {
			continue
		}
		if h.program != "" && c.Reason != "" {
			return "", scenario.Cannot("%s runs %s, which does not log a reason for its events",
				h.name, h.program)
		}
		list, err := h.events()
		if err != nil {
			return "", err
		}
		for _, e := range list {
			if e.Event != c.Event || e.at < s.begun || c.Reason != "" && e.Reason != c.Reason {
				continue
			}
			if n == 0 || e.at < first {
				first = e.at
			}
			n++
		}
	}
	if b, bad := scenario.Broken(c.Counts, n); bad {
		return "", scenario.Failed(`the number of %s events since the last fault is %d; the `+
			`scenario expects "count%v"`,
			c.Event, n, b)
	}
	if c.Within > 0 && n > 0 && !s.anyKeepalived() && first-s.mark > s.slack(c.Within) {
		return "", scenario.Failed("the first %s event occurred too late: %v after the last fault (limit: "+
			"%v, or %v with this backend's tolerance)",
			c.Event, first-s.mark, c.Within, s.slack(c.Within))
	}
	return "", nil
}

// ExpectRejected looks into the log, which names a reason once a minute: how often is not judged
// here.
func (s *session) ExpectRejected(c scenario.Rejected) (string, error) {
	h, err := s.host(c.Node)
	if err != nil {
		return "", err
	}
	if h.program != "" {
		return "", scenario.Cannot("%s runs %s, which does not count rejected "+
			"adverts by reason", h.name, h.program)
	}
	list, err := h.events()
	if err != nil {
		return "", err
	}
	seen := slices.ContainsFunc(list, func(e logEntry) bool {
		return e.Event == "vrrp.rejected" && e.Reason == c.Reason
	})
	_, wanted := scenario.Broken(c.Counts, 0)
	none := slices.ContainsFunc(c.Counts, func(b scenario.Bound) bool { return b.Op != ">=" && b.N == 0 })
	if wanted && !seen {
		return "", scenario.Failed("%s has rejected no adverts with reason %s, expected at least one",
			h.name, c.Reason)
	}
	if none && seen {
		return "", scenario.Failed("%s has rejected adverts with reason %s, expected none", h.name, c.Reason)
	}
	return "", nil
}

func (s *session) anyKeepalived() bool {
	return slices.ContainsFunc(s.hosts, func(h *host) bool { return h.program == sim.Keepalived })
}

// Check judges S1 over the whole run and L1 now, on what kernels hold.
func (s *session) Check(c scenario.Check) (string, error) {
	var wrong []string
	if !c.Safe {
		wrong = append(s.liveness(), s.storeWrong()...)
	}
	if !c.Live {
		s.watch.Lock()
		wrong = append(wrong, s.watch.broken...)
		s.watch.Unlock()
	}
	switch {
	case c.Violated && len(wrong) == 0:
		return "", scenario.Failed("expected a violation, but all invariants hold")
	case !c.Violated && len(wrong) > 0:
		return "", scenario.Failed("%s", strings.Join(wrong, "; "))
	}
	return "", nil
}

// What the simulator prints of itself there is nothing of here, and Player.Record has every frame.

func (s *session) Show(scenario.Show) (string, error) { return "", nil }
func (s *session) Trace() (string, error)             { return "", nil }
func (s *session) Pcap(scenario.Pcap) error           { return nil }

// liveness is L1: every VIP that a working director in reach is configured for has one owner in
// reach of each client, and the client's neighbour entry points there.
func (s *session) liveness() (wrong []string) {
	type question struct {
		vip    netip.Addr
		c      *host
		owners []*host
	}
	var ask []question
	s.fabric.mu.Lock()
	s.watch.Lock()
	for _, vip := range s.vips {
		for _, c := range s.hosts {
			if c.director || c.server {
				continue
			}
			q := question{vip: vip, c: c}
			candidates := false
			for _, h := range s.hosts {
				for lan, nic := range h.cards {
					if !s.hear(h, c, lan, wire.ClassICMP|wire.ClassARP) {
						continue
					}
					if s.watch.holds(h, nic, vip) {
						q.owners = append(q.owners, h)
					}
					candidates = candidates || h.director && h.daemon != nil && !h.paused &&
						h.configured(vip, nic.name)
				}
			}
			switch {
			case len(q.owners) == 0 && candidates:
				wrong = append(wrong, fmt.Sprintf("client %[2]s can reach at least one director, but no "+
					"reachable director holds %[1]v",
					vip, c.name))
			case len(q.owners) > 1:
				wrong = append(wrong, fmt.Sprintf("%v is held by both %s and %s, and both are "+
					"reachable from %s", vip,
					q.owners[0].name, q.owners[1].name, c.name))
			case len(q.owners) == 1:
				ask = append(ask, q)
			}
		}
	}
	s.watch.Unlock()
	s.fabric.mu.Unlock()
	for _, q := range ask {
		mac, known := q.c.neighbour(q.vip)
		s.watch.Lock()
		if known && s.byMAC(mac) != q.owners[0].name {
			wrong = append(wrong, fmt.Sprintf("%s holds %v, but the ARP/ND cache on %s maps that VIP to %s",
				q.owners[0].name, q.vip, q.c.name, s.byMAC(mac)))
		}
		s.watch.Unlock()
	}
	return wrong
}

func (h *host) configured(vip netip.Addr, card string) bool {
	if h.conf == nil {
		return false
	}
	return slices.ContainsFunc(h.conf.Instances, func(i *config.Instance) bool {
		return i.Interface.V == card && i.Has(vip)
	})
}
