package push

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node"
)

// diagVRIDInUse: a stranger was heard to use a virtual_router_id of the configuration.
const diagVRIDInUse = "virtual-router-id-in-use"

// CheckVRIDs compares a configuration with who is heard on this host's interfaces. A stranger is a
// sender of adverts that is no member and announces other addresses than the instance is to have:
// two virtual routers with one id refuse each other's adverts, and each floods the other's log.
// With the same addresses it is a keepalived of the group, or a member at another address.
//
// Adverts are easily forged, and must not keep anybody from changing the configuration. So this is
// only a warning for an id that runs here already, when no id is left that nobody uses, and when
// the pusher says so (force).
func CheckVRIDs(cfg *config.Config, heard []node.HeardRouter, running []node.InstanceStatus,
	member func(netip.Addr) bool, name string, force bool) []config.Diagnostic {
	type id struct {
		iface string
		vrid  int
	}
	used := map[id]bool{}
	for _, in := range cfg.Instances {
		used[id{in.Interface.V, in.VRID.V}] = true
	}
	heard = slices.DeleteFunc(slices.Clone(heard), func(h node.HeardRouter) bool { return h.Left })
	for _, h := range heard {
		used[id{h.Interface, h.VRID}] = true
	}
	for _, r := range running { // an owner does not hear its own: all directors propose the same ids
		used[id{r.Interface, r.VRID}] = true
	}
	free := func(iface string) string {
		on := map[int]bool{}
		for k := range used {
			if k.iface == iface {
				on[k.vrid] = true
			}
		}
		return strings.Trim(fmt.Sprint(node.FreeVRIDs(on, 3)), "[]")
	}
	var out []config.Diagnostic
	for _, in := range cfg.Instances {
		var own []string
		family := "ipv4"
		for _, a := range in.VIPs {
			own = append(own, a.Prefix.Addr().String())
			if a.Prefix.Addr().Is6() {
				family = "ipv6"
			}
		}
		for _, h := range heard {
			if h.Interface != in.Interface.V || h.VRID != in.VRID.V || h.Family != family || h.MAC == "" ||
				member(h.Address) || followed(running, h) || sameSet(own, h.VIPs) {
				continue
			}
			d := config.Diagnostic{Severity: config.Error, Code: diagVRIDInUse, Pos: in.VRID.Pos,
				Keyword: "virtual_router_id", Nodes: []string{name},
				// to the minute, which is the same for all directors that hear it
				Message: fmt.Sprintf("virtual_router_id %d is already used on %s by the foreign VRRP "+
					"router %s (MAC %s, VRRP version %d, priority %d). That router advertises %s and was "+
					"last heard at %s",
					h.VRID, h.Interface,
					h.Address, h.MAC, h.Version, h.Priority, strings.Join(h.VIPs, ", "),
					h.Last.UTC().Format("15:04 UTC")),
				Hint: fmt.Sprintf("choose a VRID that is free on that interface, for example %s "+
					"(clusterctl vrid list shows which are in use). To keep the conflicting VRID, push "+
					"with --force-vrid", free(h.Interface))}
			if free(h.Interface) == "" {
				d.Severity, d.Hint = config.Warning,
					"all 255 VRIDs appear to be in use on that interface, so the adverts are probably "+
						"forged. Find the sender by its MAC address"
			}
			if force || slices.ContainsFunc(running,
				func(r node.InstanceStatus) bool { return r.Interface == h.Interface && r.VRID == h.VRID }) {
				d.Severity = config.Warning
			}
			out = append(out, d)
			break // one stranger is reason enough
		}
	}
	return out
}

// followed says whether the owner that an instance here obeys is the sender. Members are not known
// by their link-local addresses, from which they speak over IPv6.
func followed(running []node.InstanceStatus, h node.HeardRouter) bool {
	return h.Address.IsLinkLocalUnicast() && slices.ContainsFunc(running, func(r node.InstanceStatus) bool {
		return r.Interface == h.Interface && r.VRID == h.VRID && r.Master == h.Address
	})
}

func sameSet(a, b []string) bool {
	set := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	return slices.Equal(set(a), set(b))
}
