package heal

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

// clientsLife is for how long a client's handshake disputes failed probes. It spans the pause between two of them.
const clientsLife = 40 * time.Second

// watchClients has the owner look for real clients of a service whose probes fail. A firewall may block only the probes,
// and a replaced owner's own port may be what drops them.
func (m *Machine) watchClients(u *unit) {
	for _, h := range m.others() {
		for _, p := range h.Probes {
			if p.Failures > 0 && !p.Misdelivered && u.instanceOf(p.Service.Addr()) != nil {
				m.want(&u.clients, u, fitness.Test{Finding: p.Service.String(), Clients: true})
				return
			}
		}
	}
}

// clientsConnect returns the owner's remark about that, if it has seen one.
func (m *Machine) clientsConnect(u *unit) (c node.Condition, is bool) {
	seenAt := u.clients.passedAt
	return node.Condition{Kind: node.EventPathProbe, Subject: u.clients.test.Finding, Case: fitness.ClientsConnect, Remark: true,
		Since: m.own.Time.Add(seenAt - m.now),
		Text:  "clients do connect through the owner, so only some of them fail, or only the test connections",
		Todo:  "check whether a firewall or a switch blocks the directors' own addresses"}, seenAt != 0 && m.now-seenAt < clientsLife
}

// servesClients reports whether an owner has made that remark about a service.
func (h Heard) servesClients(service netip.AddrPort) bool {
	return slices.ContainsFunc(h.Conditions, func(c node.Condition) bool {
		return c.Kind == node.EventPathProbe && c.Case == fitness.ClientsConnect && c.Subject == service.String()
	})
}
