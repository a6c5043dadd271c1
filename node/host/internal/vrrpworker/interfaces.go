package vrrpworker

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/frame"
	"quorate/node/host/internal/advert"
	"quorate/node/host/rtnetlink"
)

// checkInterfaces rejects a configuration that adds an interface this host lacks. Interfaces that
// were already in use are exempt, and so are all with dynamic_interfaces.
func checkInterfaces(old, next *config.Config) error {
	if next.Global.DynamicInterfaces.V {
		return nil
	}
	before, used := usedInterfaces(old), usedInterfaces(next)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if _, known := before[name]; !known && !rtnetlink.InterfaceExists(name) {
			errs = append(errs, fmt.Errorf("%s: this host has no interface %q", used[name], name))
		}
	}
	return errors.Join(errs...)
}

// usedInterfaces maps each interface name to a position where it is used.
func usedInterfaces(c *config.Config) map[string]config.Pos {
	out := map[string]config.Pos{}
	if c == nil {
		return out
	}
	for _, i := range c.Instances {
		out[i.Interface.V] = i.Interface.Pos
		for _, a := range slices.Concat(i.VIPs, i.ExcludedVIPs) {
			if a.Dev != "" {
				out[a.Dev] = a.Pos
			}
		}
		for _, r := range i.VirtualRoutes {
			if r.Dev != "" && !r.NoTrack {
				out[r.Dev] = r.Pos
			}
		}
		for _, t := range i.TrackIfaces {
			out[t.V] = t.Pos
		}
	}
	for _, a := range c.StaticAddresses {
		out[c.StaticDev(a)] = a.Pos
	}
	for _, v := range node.VirtualInterfaces(c) {
		delete(out, v.Name)
	}
	return out
}

func (w *worker) iface(name string) *iface {
	i := w.ifaces[name]
	if i == nil {
		i = &iface{name: name, vrrp: map[node.Socket]*advert.Socket{}, unopened: map[node.Socket]string{}}
		w.ifaces[name] = i
	}
	return i
}

// iface is the state and the sockets of one interface.
type iface struct {
	name  string
	state rtnetlink.LinkNews
	// lastIndex is the last nonzero index, because an interface that disappears may have been
	// renamed.
	lastIndex int
	gone      []netip.Prefix // addresses deleted while readings were unreliable
	listen    []node.Socket  // what the machine wants
	vrrp      map[node.Socket]*advert.Socket
	unopened  map[node.Socket]string // the last open error
	monitor   *frame.Monitor
	tap       *beside.Tap // while another VRRP daemon runs
}

// linkChanged handles a reading of an interface.
func (w *worker) linkChanged(v rtnetlink.LinkNews) {
	if w.vmacPending(v) {
		return
	}
	i := w.iface(v.Link.Name)
	if i.state.Index != v.Index {
		w.closeSockets(i) // bound to an interface that is gone
	}
	was := i.state.Link
	if i.state.Index == v.Index && v.Index != 0 && !v.Settled() {
		// The installer was changing addresses during the reading, so it cannot show changes by
		// others. Keep the old addresses, and read again.
		v.Link.Addrs, v.Link.Addrs6, v.Link.Trying = was.Addrs, was.Addrs6, was.Trying
		i.gone = append(i.gone, v.Gone...)[:min(len(i.gone)+len(v.Gone), rtnetlink.GoneLimit)]
		w.links.Watch(i.name)
	} else {
		if i.state.Index == v.Index {
			v.Link.Deleted = slices.Concat(i.gone, v.Gone)
		}
		i.gone = nil
	}
	i.state = v
	if v.Index != 0 {
		i.lastIndex = v.Index
	}
	if was.Exists && was.Up != v.Link.Up {
		w.cfg.Log.Info("Netlink reports " + i.name + map[bool]string{true: " up", false: " down"}[v.Link.Up])
	}
	w.syncSockets(i)
	w.followVRF(i.name)
	w.followParentMAC(was, v.Link)
	w.peers.setVRF(i.name, v.VRF != 0)
	w.loop.Step(v.Link)
	w.pathsChanged()
	w.fence.Settle()
}
