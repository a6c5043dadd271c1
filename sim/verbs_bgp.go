package sim

import (
	"errors"
	"fmt"
	"slices"

	"quorate/node"
	"quorate/sim/internal/sched"
	"quorate/sim/scenario"
)

const noRouter = "there is no router: add a \"router\" line first"

// Router turns a client into the BGP router.
func (b backend) Router(c scenario.Router) error {
	h, err := b.host(c.Host)
	switch {
	case err != nil:
		return err
	case b.w.gateway != nil:
		return fmt.Errorf("%s is already the router, and there can be only one", b.w.gateway.Name)
	case h.director || h.server:
		return fmt.Errorf("%s is not a client: expected a name listed in clients= on the \"world\" line", h.Name)
	}
	b.w.addGateway(h)
	return nil
}

// BGP makes the router refuse or accept sessions.
func (b backend) BGP(c scenario.BGP) error {
	h, err := b.host(c.Host)
	switch {
	case err != nil:
		return err
	case b.w.gateway == nil:
		return errors.New(noRouter)
	case !h.d.ours && h != b.w.gateway.Host:
		return fmt.Errorf("%s has no BGP session; name a director or the router instead", h.Name)
	}
	h.d.bgp.fault = bgpFault{on: c.State == "down", since: b.w.Now(), flap: c.Flap}
	return nil
}

// supervised returns an error unless the host runs a clusterd that is not paused.
func (h *Host) supervised() error {
	switch err := h.daemon(); {
	case err != nil:
		return err
	case !h.d.ours:
		return fmt.Errorf("%s does not run clusterd", h.Name)
	case h.d.proc.paused:
		return fmt.Errorf("the daemon on %s is paused: resume it first", h.Name)
	}
	return nil
}

// Upgrade replaces all workers.
func (b backend) Upgrade(nodes []string) error {
	return b.each(nodes, func(h *Host) error {
		if err := h.supervised(); err != nil {
			return err
		}
		h.d.upgrade()
		return nil
	})
}

// KillWorker kills one worker, which the supervisor restarts later.
func (b backend) KillWorker(c scenario.KillWorker) error {
	return b.each([]string{c.Node}, func(h *Host) error {
		if err := h.supervised(); err != nil {
			return err
		}
		d, p := h.d, h.d.proc
		if c.Worker == "bgp" {
			p.speakerDown = true
			d.endSpeaker()
			b.w.sched.SetAlarm(&p.speakerRestart, b.w.Now()+c.For, func() { p.speakerDown = false })
			return nil
		}
		p.checkerDown = true
		d.endWorker()
		b.w.sched.SetAlarm(&p.checkerRestart, b.w.Now()+c.For, func() {
			if d.proc == p {
				p.checkerDown, d.inherits = false, true
				d.configureWorker(node.Configure{Config: d.simulated(), Generation: d.generation})
			}
		})
		return nil
	})
}

// Reconnect limits the lifetime of a client's long-lived connections.
func (b backend) Reconnect(c scenario.Reconnect) error {
	return b.each([]string{c.Client}, func(h *Host) error {
		if !slices.ContainsFunc(h.loads, func(l *load) bool { return l.held != nil }) {
			return fmt.Errorf("%s has no long-lived connections: add \"load %s VIP:PORT keep\" first", h.Name, h.Name)
		}
		h.reconnect = c.After
		return nil
	})
}

// ExpectVia checks the router's next hops.
func (b backend) ExpectVia(c scenario.Via) (string, error) {
	g, vip := b.w.gateway, c.VIP
	if g == nil {
		return "", errors.New(noRouter)
	}
	if _, err := b.hosts(c.Hosts()); err != nil {
		return "", err
	}
	switch {
	case len(g.vips) == 0:
		return "", scenario.Failed("%s has never received a route", g.Name)
	case !vip.IsValid() && len(g.vips) == 1:
		vip = g.vips[0]
	case !slices.Contains(g.vips, vip):
		return "", fmt.Errorf("add vip=ADDRESS to this line; the announced VIPs are %v", g.vips)
	}
	since, hops := g.history.Since(vip, c.Holds)
	is, took := fmt.Sprintf("%s routes %v via %s", g.Name, vip, scenario.Owners(hops)), since-b.mark
	switch {
	case !c.Holds(hops):
		return "", scenario.Failed("%s, expected %s", is, c.Text)
	case took <= 0:
		return "ok: " + is + ", as before the last fault\n", nil
	case c.Unchanged:
		return "", scenario.Failed("%s, but the route changed at %s; expected no change since "+
			"the last fault", is, sched.Stamp(since))
	case c.Within > 0 && took > c.Within:
		return "", scenario.Failed("%s, but this route appeared too late, %s after the last "+
			"fault (expected within=%v)", is, sched.Seconds(took), c.Within)
	}
	return fmt.Sprintf("ok: %s, %s after the fault\n", is, sched.Seconds(took)), nil
}
