package checkworker

import (
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/host/clock"
)

// topicGateways has a director's pathcheck.Baseline for IPv4 and for IPv6. It is repeated every gatewaysEvery. A process
// that starts sends it without baselines, which asks the others for theirs at once. It asks up to gatewaysAsked times,
// because the first messages can precede the connection to the other members.
const (
	gatewaysAsked               = 5
	topicGateways               = "gateways"
	gatewaysEvery, gatewaysLife = 5 * time.Second, 16 * time.Second
)

// peerRoutes finds the faults that are older than this process, because another director does not have them.
type peerRoutes struct {
	publishAt   time.Duration
	asked       int
	answered    bool
	heard, told [2]peerRoute
}

type peerRoute struct {
	pathcheck.Baseline
	dev   string
	until time.Duration
}

// shareRoutes publishes this host's baselines, and passes on those of the others. mayAsk is for housekeeping.
func (w *worker) shareRoutes(mayAsk bool) {
	g, now := &w.gateways, clock.Instant()
	var own [2]pathcheck.Baseline
	for k := range g.families {
		f, heard := &g.families[k], &g.peers.heard[k]
		if own[k] = f.Baseline(); now >= heard.until {
			*heard = peerRoute{}
		}
		if f.Expect(heard.dev, heard.Baseline); *heard != g.peers.told[k] {
			g.peers.told[k] = *heard
			w.tellFitness()
		}
	}
	own, due := g.peers.message(now, own, mayAsk)
	if !due {
		return
	}
	data, _ := json.Marshal(own) // it always encodes
	w.Act(node.Publish{Topic: topicGateways, Data: data})
}

// message returns what to publish now, if anything.
func (p *peerRoutes) message(now time.Duration, own [2]pathcheck.Baseline, mayAsk bool) (_ [2]pathcheck.Baseline, due bool) {
	var question [2]pathcheck.Baseline
	switch {
	case mayAsk && !p.answered && p.asked < gatewaysAsked:
		p.asked++
		return question, true
	case own != question && now >= p.publishAt:
		p.publishAt = now + gatewaysEvery
		return own, true
	}
	return own, false
}

// hearGateways takes another director's baselines, if their gateways are in a subnet of a VIP's interface here.
func (w *worker) hearGateways(data []byte) {
	var theirs [2]pathcheck.Baseline
	cfg := w.loop.Current()
	if json.Unmarshal(data, &theirs) != nil || cfg == nil {
		return
	}
	if theirs == [2]pathcheck.Baseline{} {
		w.gateways.peers.publishAt = 0
	} else {
		w.gateways.peers.answered = true
	}
	for k, b := range theirs {
		if !b.Gateway.IsValid() || b.Gateway.Is6() != (k == 1) {
			continue
		}
		// A link-local gateway comes with a router advertisement, which may be minutes away.
		configured, scripted := b.Gateway.IsGlobalUnicast(), routesFollowVIPs(cfg)
		b.Static, b.ForOwners = configured && !scripted, configured && scripted && b.Static
		if dev := w.deviceOf(k, b.Gateway); dev != "" {
			w.gateways.peers.heard[k] = peerRoute{b, dev, clock.Instant() + gatewaysLife}
		}
	}
	if w.gateways.held != nil {
		w.shareRoutes(false)
	}
}

// deviceOf returns the interface of a VIP on which a gateway is, or "".
func (w *worker) deviceOf(family int, via netip.Addr) string {
	if own := w.gateways.families[family].Known(); own.Gateway == via {
		return own.Dev
	}
	for _, dev := range slices.Compact(slices.Sorted(maps.Values(w.path.devices))) {
		if isOnLink(dev, via) {
			return dev
		}
	}
	return ""
}

func isOnLink(dev string, a netip.Addr) bool {
	link, err := net.InterfaceByName(dev)
	if err != nil {
		return false
	}
	addrs, _ := link.Addrs()
	return slices.ContainsFunc(addrs, func(own net.Addr) bool {
		p, err := netip.ParsePrefix(own.String())
		return err == nil && p.Contains(a)
	})
}

// routesFollowVIPs reports whether a takeover may add a route. One director's route then says nothing about another.
func routesFollowVIPs(c *config.Config) bool {
	return slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return len(i.VirtualRoutes) > 0 || c.NotifiesMaster(i) })
}
