package real

import (
	"net/netip"
	"strings"
	"time"

	"quorate/sim"
	"quorate/sim/scenario"
)

func (s *session) Wires(change func([]scenario.Segment) error) error {
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	segments := make([]scenario.Segment, len(s.fabric.lans))
	for i, lan := range s.fabric.lans {
		segments[i] = scenario.Segment{LAN: lan, Card: s.hosts[0].cards[i].name}
	}
	return change(segments)
}

func (s *session) NIC(n scenario.NIC) error {
	h, c, err := s.card(n.Host, n.Card)
	if err != nil {
		return err
	}
	s.half(h, c, n.State == "deaf", n.State == "mute")
	return h.cable(c, n.State != "down")
}

// half makes a port half open, or whole.
func (s *session) half(h *host, c *card, deaf, mute bool) {
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	s.fabric.lans[c.lan].SetHalf(h.index, deaf, mute)
}

func (s *session) STP(c scenario.STP) error {
	s.stp = c.For
	return nil
}

// cable pulls or plugs the cable of a card; with stp its port is blocked for a while afterwards.
func (h *host) cable(c *card, up bool) error {
	if c.up == up {
		return nil
	}
	h.s.set(func() { c.up = up })
	what := "link down"
	if len(h.cards) > 1 {
		what = c.name + " down"
	}
	if up {
		what = ""
	}
	h.condition(what)
	if !h.on {
		return nil
	}
	return h.carrier(c, up)
}

func (h *host) carrier(c *card, up bool) error {
	f := h.s.fabric
	lan := f.lans[c.lan]
	blocked := up && h.s.stp > 0
	if c.open != nil {
		c.open.Stop()
	}
	f.mu.Lock()
	lan.SetBlocked(h.index, blocked)
	f.mu.Unlock()
	if blocked {
		c.forwards = time.Now().Add(h.s.stp)
		c.open = time.AfterFunc(h.s.stp, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			lan.SetBlocked(h.index, false)
		})
	}
	return f.carrier(c.lan, h.index, up)
}

// blockLonger has ports that are blocked go on so for what is not the scenario's time.
func (h *host) blockLonger(d time.Duration) {
	for _, c := range h.cards {
		if c.open != nil && c.open.Stop() {
			c.forwards = c.forwards.Add(d)
			c.open.Reset(time.Until(c.forwards))
		}
	}
}

func (s *session) Addr(a scenario.Addr) error {
	h, c, err := s.card(a.Host, a.Card)
	switch {
	case err != nil:
		return err
	case a.Do == "add":
		return h.AddAddress(c.name, a.Addr.String())
	}
	return h.DeleteAddress(c.name, a.Addr.String())
}

// GARP announces an address from a host's port, between two adverts.
func (s *session) GARP(a scenario.GARP) error {
	h, c, err := s.card(a.Host, a.Card)
	if err != nil {
		return err
	}
	if err := s.awaitAdvertGap(); err != nil {
		return err
	}
	s.fabric.send(c.lan, h.index, s.build.Announcement(c.mac, a.Addr))
	return nil
}

// awaitAdvertGap delays a fault by up to half a second, until no advert is near. A standalone owner
// ignores a claim right after its own advert, and a real daemon's adverts are not in phase with the
// scenario's clock, so the outcome would otherwise depend on how long the daemons took to start.
func (s *session) awaitAdvertGap() error {
	for end := s.fabric.now() + 500*time.Millisecond; s.fabric.now() < end && s.watch.nearAdvert(s.fabric.now()); {
		if err := s.sleep(5 * time.Millisecond); err != nil {
			return err
		}
		s.set(func() { s.mark = s.fabric.now() })
		s.from = s.mark
	}
	return nil
}

// Advert sends forged adverts from a host's port.
func (s *session) Advert(a scenario.Advert) error {
	h, c, err := s.card(a.Host, "")
	if err != nil {
		return err
	}
	forged, err := sim.Forge(a, c.base.Addr(), c.mac)
	if err != nil {
		return err
	}
	frame := forged.Frame(s.build)
	var send func(int)
	send = func(left int) {
		if left <= 0 || s.ctx.Err() != nil {
			return
		}
		s.fabric.send(0, h.index, frame)
		time.AfterFunc(a.Every, func() { send(left - 1) })
	}
	send(a.Count)
	return nil
}

// IGMP says what the switches do with multicast; the reports they look at are the kernels' own.
func (s *session) IGMP(c scenario.IGMP) error {
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	s.querier++
	for i, lan := range s.fabric.lans {
		lan.Snoop(c.Age)
		if c.Query > 0 {
			s.query(i, c.Query, s.querier)
		}
	}
	return nil
}

// query asks now and from now on; the fabric's lock is held.
func (s *session) query(lan int, every time.Duration, gen int) {
	net := s.hosts[0].cards[lan].base.Addr().As4()
	net[3] = 254
	frame, out := s.fabric.lans[lan].Query(s.build, netip.AddrFrom4(net), every)
	s.fabric.put(s.fabric.now(), lan, out, frame)
	time.AfterFunc(every, func() {
		s.fabric.mu.Lock()
		defer s.fabric.mu.Unlock()
		if s.querier == gen && s.ctx.Err() == nil {
			s.query(lan, every, gen)
		}
	})
}

func (s *session) Filter(c scenario.Filter) error {
	h, err := s.host(c.Host)
	if err != nil {
		return err
	}
	return h.filter(c)
}

// filter brings the host's packet filter into the state of the verb.
func (h *host) filter(to scenario.Filter) error {
	was := h.filtered
	h.filtered = to
	if was.On != to.On {
		if err := h.dropRule(to.On, "OUTPUT -p 112", "OUTPUT -p 112"); err != nil {
			return err
		}
	}
	if was.Closed != to.Closed {
		return h.dropRule(to.Closed, "INPUT ! -i lo", "INPUT ! -i lo ! -p ipv6-icmp")
	}
	return nil
}

// dropRule inserts or deletes a DROP rule in each address family.
func (h *host) dropRule(insert bool, match4, match6 string) error {
	for program, match := range map[string]string{"iptables": match4, "ip6tables": match6} {
		if h.s.p.Backend == "uml" { // its kernel has no nftables for IP
			program += "-legacy"
		}
		rule := strings.Fields(program + " -w " + map[bool]string{true: "-I ", false: "-D "}[insert] + match + " -j DROP")
		if _, err := run(h.s.ctx, h, nil, rule...); err != nil {
			return scenario.Cannot("%s: %v", h.name, err)
		}
	}
	return nil
}

// PortPause makes a switch port drop everything for a while.
func (s *session) PortPause(p scenario.PortPause) error {
	h, c, err := s.card(p.Host, p.Card)
	if err != nil {
		return err
	}
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	resume := s.fabric.lans[c.lan].PausePort(h.index)
	time.AfterFunc(p.For, func() {
		s.fabric.mu.Lock()
		defer s.fabric.mu.Unlock()
		resume()
	})
	return nil
}
