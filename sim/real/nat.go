package real

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
)

// natGateway returns the VIP through which a real server must send its replies. ok is false if a service reaches
// the server without NAT: it then has the VIP itself, and replies directly.
func (h *host) natGateway(c *config.Config) (vip netip.Addr, ok bool) {
	for _, v := range c.VirtualServers {
		methods := map[netip.Addr]string{}
		for _, r := range v.RealServers {
			methods[r.Addr.V] = r.LBKind.V
		}
		if s := v.SorryServer; s != nil {
			methods[s.Addr.V] = s.LBKind.V
		}
		for addr, method := range methods {
			switch {
			case h.s.serverOf(addr) != h:
			case method != "NAT":
				return netip.Addr{}, false
			case !vip.IsValid() && h.cards[0].base.Contains(v.Addr.V):
				vip = v.Addr.V
			}
		}
	}
	return vip, vip.IsValid()
}

// prepareReplies sets up a real server for the service on vip. For direct routing it gets the VIP on lo.
func (h *host) prepareReplies(c *config.Config, vip netip.Addr) error {
	gateway, nat := h.natGateway(c)
	if nat && h.s.ipvs {
		return errors.Join(except(h.DeleteAddress("lo", gateway.String()+"/32"), unix.EADDRNOTAVAIL),
			h.s.enableForwarding(), h.routeClients(gateway))
	}
	return errors.Join(except(h.AddAddress("lo", vip.String()+"/32"), unix.EEXIST), h.routeClients(netip.Addr{}))
}

func except(err error, harmless unix.Errno) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}

// enableForwarding lets the directors pass on replies. Clients and servers share a segment, so a redirect would
// make the servers bypass the director.
func (s *session) enableForwarding() (err error) {
	for _, d := range s.hosts {
		if d.director {
			err = errors.Join(err, d.Sysctl("net.ipv4.ip_forward", "1"), d.Sysctl("net.ipv4.conf.all.send_redirects", "0"),
				d.Sysctl("net.ipv4.conf."+d.cards[0].name+".send_redirects", "0"))
		}
	}
	return err
}

// routeClients sends a real server's packets for all clients through gateway, or directly if that is not valid.
func (h *host) routeClients(gateway netip.Addr) error {
	if gateway == h.gateway {
		return nil
	}
	h.gateway = gateway
	return h.ns.Do(func() error {
		for _, client := range h.s.hosts {
			if client.director || client.server {
				continue
			}
			to := client.cards[0].base.Addr()
			route := netlink.Route{LinkIndex: h.cards[0].link, Dst: netlink.NewIPNet(to.AsSlice()), Gw: gateway.AsSlice()}
			if err := netlink.RouteReplace(&route); err != nil {
				return fmt.Errorf("%s: route to %v: %w", h.name, to, err)
			}
		}
		return nil
	})
}
