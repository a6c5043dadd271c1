package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/isolation"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// A gateway that misses a takeover can send the clients to the former owner for hours. So a new owner asks for its
// gateway with its last announcement. If the gateway answers only later, the owner announces the VIPs again. It may
// have been cut off itself, so it first waits for the port of another owner to open, and probes for each VIP.

const (
	askGatewayEvery = time.Second
	probeTime       = time.Second // for another owner's answer
)

// gatewayWatch is the state for one interface and address family.
type gatewayWatch struct {
	event.AskGateway
	due      time.Duration
	asks     int
	returned bool // the gateway has answered after it had missed a request
}

// gatewayOf returns the request for the gateway of a VIP.
func (i *instance) gatewayOf(e *Elector, vip int) event.AskGateway {
	return event.AskGateway{Interface: e.parent(i.dev(i.all[vip])), VIP: i.all[vip].Prefix.Addr()}
}

func (e *Elector) gatewayWatch(a event.AskGateway) int {
	return slices.IndexFunc(e.gateways, func(g gatewayWatch) bool { return g.covers(a) })
}

func (g gatewayWatch) covers(a event.AskGateway) bool {
	return g.Interface == a.Interface && g.VIP.Is6() == a.VIP.Is6()
}

// watchGateways follows a takeover.
func (i *instance) watchGateways(e *Elector) {
	if !i.own.settings.AskPeers || len(e.peers.Members) == 0 {
		return
	}
	for k := range i.all {
		if a := i.gatewayOf(e, k); e.gatewayWatch(a) < 0 {
			e.gateways = append(e.gateways, gatewayWatch{AskGateway: a, due: e.now + i.cfg.GARPMasterDelay.V})
		}
	}
}

// vipBehind returns a VIP that the instance holds behind a gateway, if any.
func (i *instance) vipBehind(e *Elector, g gatewayWatch) (dev string, vip netip.Addr) {
	for k, v := range i.all {
		if i.m.State() == vrrp.Master && g.covers(i.gatewayOf(e, k)) {
			return i.dev(v), v.Prefix.Addr()
		}
	}
	return "", vip
}

// askGateways runs at the end of each step.
func (e *Elector) askGateways() {
	for k := len(e.gateways) - 1; k >= 0; k-- {
		if g := &e.gateways[k]; g.due <= e.now && !e.askGateway(g) {
			e.gateways = slices.Delete(e.gateways, k, k+1)
		}
	}
}

// askGateway reports whether the watch goes on.
func (e *Elector) askGateway(g *gatewayWatch) bool {
	for _, i := range e.instances {
		switch dev, vip := i.vipBehind(e, *g); {
		case !vip.IsValid():
		case !g.returned:
			g.VIP, g.due = vip, e.now+askGatewayEvery
			g.asks++
			e.emit(g.AskGateway)
			return true
		case !i.splitBrain.lasts():
			e.emit(event.AskSegment{Interface: dev, Addr: vip})
			i.second.announceAt, i.second.probesUntil = e.now+probeTime, e.now+probeTime
			i.updateDue(e)
		}
	}
	return false
}

func (e *Elector) gatewayAnswered(ev event.GatewayAnswered) {
	switch at := e.gatewayWatch(event.AskGateway(ev)); {
	case at < 0 || e.gateways[at].returned:
	case e.gateways[at].asks > 1:
		e.gateways[at].returned, e.gateways[at].due = true, e.now+isolation.MeetingTime-probeTime
	default:
		e.gateways = slices.Delete(e.gateways, at, at+1)
	}
}
