package pathcheck

import (
	"cmp"
	"fmt"
	"net/netip"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/fitness"
)

// describe returns a fault of the route in words, and its remedy. They name no client. theirs is the gateway of
// another director, if one is known.
func (g *Gateway) describe(fault string, theirs netip.Addr) (text, todo string) {
	via, dev := g.known.Gateway, g.known.Dev
	addRoute := fmt.Sprintf("ip route add default via %v dev %s onlink; ", cmp.Or(via, theirs), shellescape.Quote(dev))
	if via.IsValid() && theirs.IsValid() && theirs != via { // this host's gateway may have been retired
		addRoute += fmt.Sprintf("another director uses the gateway %v instead, so check which is right; ", theirs)
	}
	const otherRoute = "if clients use another route or table, restore that instead"
	switch {
	case fault == fitness.NoRoute && !via.IsValid():
		todo = "compare with the other directors: ip rule; ip route show table all"
		if theirs.IsValid() {
			todo = addRoute + otherRoute
		}
		return "there is no route to the clients behind the router on " + dev, todo
	case fault == fitness.NoRoute && g.overruled && g.detour != Route{}:
		return fmt.Sprintf("replies to clients leave through %s instead of the gateway %v on %s", g.detour.Dev, via, dev),
			"find and delete that route: ip route show table all dev " + shellescape.Quote(g.detour.Dev)
	case fault == fitness.NoRoute && g.overruled:
		return fmt.Sprintf("another route or a policy rule keeps the replies to clients from the gateway %v on %s", via, dev),
			"find and delete it: ip rule; ip route show table all"
	case fault == fitness.NoRoute && g.detour != Route{}:
		return fmt.Sprintf("the default route via %v on %s is gone, and replies now leave through %s", via, dev,
			g.detour.Dev), addRoute + otherRoute
	case fault == fitness.NoRoute:
		return fmt.Sprintf("the default route via %v on %s is gone", via, dev), addRoute + otherRoute
	case fault == fitness.Gateway && !g.answered:
		return fmt.Sprintf("the gateway %v on %s cannot be resolved", via, dev),
			"compare with the other directors: ip route show table all"
	case fault == fitness.Gateway:
		return fmt.Sprintf("the gateway %v on %s has stopped answering", via, dev),
			fmt.Sprintf("check the switch port, the VLAN and the neighbour entry: ip neighbour show %v", via)
	case fault == fitness.Loss:
		return fmt.Sprintf("many packets between %s and the gateway %v are lost", dev, via),
			"check the cable, the network card and the switch port: ip -s link show " + shellescape.Quote(dev)
	}
	return fmt.Sprintf("packets of %d bytes no longer pass between %s and the gateway %v", g.large.passed, dev, via),
		"check the MTU of this host's switch port and VLAN"
}
