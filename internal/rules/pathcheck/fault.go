package pathcheck

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// acceptChange is how to make all directors forget what has worked.
const acceptChange = "reset the checks: set path_checks off in the cluster block with " +
	"clusterctl edit, then run clusterctl rollback"

// Fault returns the condition, if there is one.
func (g *Gateway) Fault() (c node.Condition, is bool) {
	via, dev := g.known.Gateway, g.known.Dev
	c = node.Condition{Kind: node.EventPathFinding, Case: vrrp.Case(g.fault()), SinceAt: g.since, LastAt: g.last}
	const affected = ", so clients beyond it probably "
	addRoute := fmt.Sprintf("ip route add default via %v dev %s onlink; ", via, shellescape.Quote(dev))
	if other := g.peer.Gateway; other.IsValid() && other != via { // this host's gateway may have been retired
		addRoute += fmt.Sprintf("another director uses the gateway %v instead, so check which is right; ", other)
	}
	switch fault := g.fault(); {
	case fault == fitness.NoRoute && g.adopted:
		c.Text = fmt.Sprintf("there is no default route, although another director has one via %v, so clients "+
			"beyond that gateway get no replies from this host", via)
		c.Todo = addRoute + "if this host must not have that route, set path_checks off in the cluster block"
	case fault == fitness.NoRoute:
		c.Text = fmt.Sprintf("the default route via %v on %s is gone, so clients beyond that gateway get no replies "+
			"from this host", via, dev)
		c.Todo = addRoute + "if it was removed from all directors on purpose, " + acceptChange
	case fault == fitness.Gateway && !g.answers:
		c.Text = fmt.Sprintf("the gateway %v on %s cannot be resolved"+affected+"get no replies from this host", via, dev)
		c.Todo = "compare the default route with that of the other directors: ip route get 198.51.100.1"
		if via.Is6() {
			c.Todo = "compare the default route with that of the other directors: ip route get 2001:db8::1"
		}
	case fault == fitness.Gateway:
		c.Text = fmt.Sprintf("the gateway %v on %s has stopped answering pings"+affected+"get no replies from this host", via, dev)
		c.Todo = fmt.Sprintf("check the switch port, the VLAN and the firewalls: ping -I %s %v; if pings are blocked "+
			"on all directors on purpose, "+acceptChange, shellescape.Quote(dev), via)
	case fault == fitness.Loss:
		c.Text = fmt.Sprintf("many packets between %s and the gateway %v are lost"+affected+"see delays and failures", dev, via)
		c.Todo = "check the cable, the network card and the switch port: ip -s link show " + shellescape.Quote(dev)
	case fault == fitness.MTU:
		c.Text = fmt.Sprintf("packets of %d bytes no longer pass between %s and the gateway %v"+affected+"hang",
			g.large.passed, dev, via)
		c.Todo = "check the MTU of this host's switch port and VLAN"
	default:
		return node.Condition{}, false
	}
	return c, true
}
