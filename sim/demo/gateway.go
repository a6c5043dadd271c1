package demo

import (
	"errors"
	"net"

	"github.com/vishvananda/netlink"
)

// For the fault Route, the client is in another network, behind a router.
const (
	gatewayName, gatewayAddress  = "gw", "192.168.2.1"
	remoteRouter, remoteUserCIDR = "203.0.113.1", "203.0.113.%d/24"
)

// healOn is added to the example without LVS, which is not healed by default.
const healOn = "\ncluster {\n    heal on\n}\n"

// addRouter puts a router between the client and all other hosts.
func (s *session) addRouter() error {
	gw, client := s.lab.Host(gatewayName), s.lab.Host(clientName)
	err := errors.Join(client.PlugInto(gw), gw.Sysctl("net.ipv4.ip_forward", "1"), gw.AddAddress(clientName, remoteRouter+"/24"),
		gw.Do(func() error {
			link, err := netlink.LinkByName(clientName)
			if err != nil {
				return err
			}
			return netlink.LinkSetUp(link)
		}))
	for _, h := range s.lab.Hosts() {
		via := gatewayAddress
		if h == client {
			via = remoteRouter
		}
		if h != gw {
			// rp_filter is as systemd sets it. With it, even direct routing needs a route back to the client.
			err = errors.Join(err, h.Sysctl("net.ipv4.conf.all.rp_filter", "2"),
				h.Do(func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(via)}) }))
		}
	}
	return err
}

func (s *session) deleteDefaultRoute(director string) error {
	return s.lab.Host(director).Do(func() error { return netlink.RouteDel(&netlink.Route{Gw: net.ParseIP(gatewayAddress)}) })
}
