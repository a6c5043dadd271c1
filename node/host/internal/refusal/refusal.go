package refusal

import (
	"context"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/pathcheck"
	"quorate/node/doctor/firewall"
	"quorate/node/host/examine"
	"quorate/node/host/internal/gateway"
)

// Find returns the clients that are known to be refused. A client is banned if the address beside it is not refused.
func Find(ctx context.Context, a pathcheck.FindRefusals) (list []pathcheck.Refusal) {
	if len(a.Clients) == 0 {
		return nil
	}
	rules, addrs := examine.Firewall(ctx)
	for _, c := range a.Clients {
		dropsOf := func(from netip.Addr) []firewall.Drop {
			return rules.Follow(firewall.Packet{Hook: firewall.Input, In: a.Dev(c.Service.Addr()), Src: from,
				Dst: c.Service.Addr(), Proto: unix.IPPROTO_TCP, DPort: int(c.Service.Port()), Flags: "syn",
				State: "new"}, addrs).Drops
		}
		if drops := dropsOf(c.Addr); len(drops) > 0 {
			// The rule itself may have the client's address.
			list = append(list, pathcheck.Refusal{Client: c, Banned: len(dropsOf(clients.Beside(c.Addr))) == 0,
				By: fmt.Sprintf("chain %q of %s table %q", drops[0].Chain, drops[0].Program, drops[0].Table)})
		} else if gateway.IsBanned(c.Service.Addr(), c.Addr) {
			list = append(list, pathcheck.Refusal{Client: c, Banned: true})
		}
	}
	return list
}
