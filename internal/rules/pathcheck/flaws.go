package pathcheck

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

// maxScreened limits the services whose firewall rules and certificates the directors compare.
const maxScreened = 16

// knownClients returns a sample of the served clients. It is the owner's, so that all directors test the same ones.
func (m *Machine) knownClients(wanted func(clients.Client) bool) []clients.Client {
	own := m.peers.sample
	if len(m.peers.members) == 0 {
		own = m.observer.Sample(maxListed)
	}
	list := slices.DeleteFunc(slices.Clone(own), func(c clients.Client) bool {
		return !m.held[c.Service.Addr()] && m.peers.claim(m.now, c.Service.Addr())
	})
	for _, n := range m.peers.current(m.now) {
		list = append(list, slices.DeleteFunc(slices.Clone(n.Served), func(c clients.Client) bool {
			return !slices.Contains(n.Holds, c.Service.Addr())
		})...)
	}
	return slices.DeleteFunc(list, func(c clients.Client) bool {
		valid := c.Addr.IsValid() && familyOf(c.Addr) == familyOf(c.Service.Addr())
		return !valid || !m.site.hasVIP(c.Service.Addr()) || !wanted(c)
	})
}

// bans reports whether a client is refused by a rule that spares unknown addresses, and a known client like it.
func (e Examined) bans(a Admission) bool {
	spared := func(o Admission) bool { return o.RefusedBy == "" && o.Group() == a.Group() }
	singledOut := a.Alone || !slices.Contains(e.Restricted, a.Service)
	return a.RefusedBy != "" && singledOut && slices.ContainsFunc(e.Admissions, spared)
}

// forgetBanned keeps the clients that this owner bans from counting as a crowd.
func (m *Machine) forgetBanned(e Examined) {
	for _, a := range e.Admissions {
		if m.held[a.Service.Addr()] && e.bans(a) {
			m.observer.ForgetClient(a.Client)
		}
	}
}

// refusals returns the groups whose known clients the firewall refuses: most of them, if it refuses unknown addresses
// too, and otherwise all. Any other rule is a ban. Only some refused clients count.
func (m *Machine) refusals(counts func(clients.Client) bool) (list []symptom) {
	refused, admitted := map[clients.Client]int{}, map[clients.Client]int{}
	for _, a := range m.host.Admissions {
		if a.RefusedBy == "" {
			admitted[a.Group()]++
		} else if counts(a.Client) {
			refused[a.Group()]++
		}
	}
	for _, a := range m.host.Admissions {
		if a.RefusedBy == "" || !counts(a.Client) || m.host.bans(a) || refused[a.Group()] <= admitted[a.Group()] {
			continue
		}
		s, who := m.serviceSymptom(fitness.Refusal, refusesClients, a.Service), "the clients on the link"
		if a.Routed {
			who = "the clients behind the router"
		}
		s.key, s.scope.Side = refusalKey(a.Client), a.Side()
		s.text = "the firewall refuses " + who + " that used to be served"
		s.todo = "admit them again in this host's firewall, where " + a.RefusedBy + " refuses them"
		list, refused[a.Group()] = append(list, s), 0
	}
	return list
}

func refusalKey(c clients.Client) symptomKey {
	return symptomKey{fitness.Refusal, fmt.Sprint(c.Service, c.Routed)}
}

func anyClient(clients.Client) bool { return true }

// admitsAny reports whether the firewall admits a known client of a service.
func (e Examined) admitsAny(service netip.AddrPort) bool {
	return slices.ContainsFunc(e.Admissions, func(a Admission) bool { return a.Service == service && a.RefusedBy == "" })
}

// flaws returns what may well be intended, and so counts only against a backup whose owner lacks it.
func (m *Machine) flaws() (list []symptom) {
	for _, t := range m.host.Restricted {
		s := m.serviceSymptom(fitness.AllowList, barsMove, t)
		s.text = "the firewall admits only some addresses to this port, while the owner's admits all"
		s.todo = "clusterctl doctor shows the rule"
		list = append(list, s)
	}
	for _, c := range m.host.certificates {
		if problem := c.invalidity(m.now); problem != "" {
			s := m.serviceSymptom(fitness.Certificate, barsMove, c.Service)
			s.text, s.todo = problem+", unlike the owner's", renewCertificate
			list = append(list, s)
		}
	}
	return list
}

// flawSymptoms returns the refusals and flaws that another director does not share.
func (m *Machine) flawSymptoms() (list []symptom) {
	for _, n := range m.peers.current(m.now) {
		lacked := slices.DeleteFunc(m.flaws(), func(s symptom) bool {
			vip := s.scope.Service.Addr()
			hasClients := s.finding == fitness.AllowList &&
				slices.ContainsFunc(m.host.Admissions, func(a Admission) bool { return a.Service == s.scope.Service })
			owns := slices.Contains(n.Holds, vip) && !m.held[vip]
			return !owns || hasClients || slices.Contains(n.Flaws, s.key.String())
		})
		admitted := func(c clients.Client) bool { // a finding must not pause whenever the owner has new clients
			goesOn := m.records[refusalKey(c)] != nil && slices.Contains(n.Holds, c.Service.Addr())
			return slices.Contains(n.Admits, c) || goesOn && !slices.Contains(n.Refused, c)
		}
		for _, s := range slices.Concat(m.refusals(admitted), lacked) {
			closed := s.finding != fitness.Certificate &&
				slices.ContainsFunc(m.host.Findings, func(f Finding) bool { return f.Service == s.scope.Service })
			repeats := slices.ContainsFunc(list, func(o symptom) bool { return o.key == s.key })
			if n.Examined && !closed && !repeats {
				list = append(list, s)
			}
		}
	}
	return list
}
