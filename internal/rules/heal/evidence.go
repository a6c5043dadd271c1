package heal

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/serving"
	"quorate/node"
	"quorate/vrrp"
)

const (
	// evidenceLife is for how long an observation of a fault can move a VIP. Later, the fault may be over.
	evidenceLife = 8 * time.Second
	// certainAfter failed attempts span three probes, so that two short faults are not taken for a lasting one.
	certainAfter = 5
	// Probes count against an owner only some time after it has taken over: at once, or after a notify script has had
	// a minute to move a provider's address.
	quickSettle, scriptSettle = 8 * time.Second, 70 * time.Second
)

// evidence says that an owner may fail clients.
type evidence struct {
	finding string // see fitness.Test; empty if there is none
	text    string
	peer    netip.Addr    // see fitness.Test
	seenAt  time.Duration // when the fault was last seen for certain, or 0
}

// gatherEvidence returns the best reason to doubt an owner. A finding that no client has proved explains failed
// probes, which then prove it.
func (m *Machine) gatherEvidence(u *unit, owner Heard) evidence {
	own, probes := ownerEvidence(u, owner), m.probeEvidence(u, owner)
	switch {
	case own.finding == "" && probes.finding == "": // it has not been seen for certain, so it only starts the test
		return evidence{finding: owner.status().Instance(u.name()).Fitness.Suspect}
	case own.finding == "":
		return probes
	case own.seenAt == 0 && !(fitness.Test{Finding: own.finding}).Service().IsValid():
		own.seenAt = probes.seenAt
	}
	return own
}

// ownerEvidence returns a finding of the owner about itself. A proven one comes first, then a full table, and then
// one about its link, because each can cause the later ones.
func ownerEvidence(u *unit, owner Heard) (e evidence) {
	in, best := owner.status().Instance(u.name()), -1
	for _, c := range owner.Conditions {
		if c.Kind != node.EventPathFinding || c.Remark || !slices.Contains(in.Fitness.Host.List, string(c.Case)) {
			continue
		}
		if via, err := netip.ParseAddr(c.Peer); err == nil && !u.hasFamilyOf(via) {
			continue
		}
		next, rank := evidence{finding: string(c.Case), text: owner.Name + ": " + c.Text}, 0
		if c.Case == fitness.FullTable {
			rank += 2
		} else if serving.IsLinkFault(c) {
			rank++
		}
		if serving.IsProven(c) {
			next.seenAt, rank = owner.instant(c.Last), rank+3
		}
		if c.Case == fitness.Clients {
			service, _ := netip.ParseAddrPort(c.Subject)
			if u.instanceOf(service.Addr()) == nil {
				continue
			}
			next.finding = c.Subject
			next.text = "clients of " + c.Subject + " failed on " + owner.Name + ": " + c.Text
			if next.seenAt < owner.instant(in.Since)+u.settle() {
				next.seenAt = 0
			}
		}
		if rank > best {
			e, best = next, rank
		}
	}
	return e
}

// probeEvidence returns a service that has worked before, and that now fails this director's probes. It is certain
// only if no other director reaches it, and no client does. Any backup's probes can make it certain. Otherwise the VIP
// would go to the one whose probes happen to be due first.
func (m *Machine) probeEvidence(u *unit, owner Heard) evidence {
	p := m.suspect(u)
	if p.Result == "" || p.Misdelivered {
		return evidence{}
	}
	e := evidence{finding: p.Service.String(), peer: u.instanceOf(p.Service.Addr()).Master,
		text: "test connections to " + p.Service.String() + " failed while " + owner.Name + " was the owner"}
	var results []fitness.ProbeResult
	var certainAt time.Duration
	misdelivered := false
	for _, h := range m.witnesses(u) {
		for _, o := range h.Probes {
			if o.Service != p.Service {
				continue
			}
			results, misdelivered = append(results, o.Result), misdelivered || o.Misdelivered
			if o.Failures >= certainAfter && (h.Name == m.own.Name || o.Worked) {
				certainAt = max(certainAt, h.instant(o.Time))
			}
		}
	}
	disputed := misdelivered || serving.Verdict(owner.clients(p.Service), results...) != fitness.Down
	took := owner.instant(owner.status().Instance(u.name()).Since)
	if !disputed && certainAt != 0 && certainAt >= took+u.settle() {
		e.seenAt = certainAt
	}
	return e
}

// suspect returns this director's failing probe of a unit, or the zero value. One that is down comes first.
func (m *Machine) suspect(u *unit) (found fitness.Probe) {
	for _, p := range m.own.Probes {
		fails := p.Result == fitness.Down || p.Result == fitness.Failed
		if !fails || found.Result == fitness.Down || u.instanceOf(p.Service.Addr()) == nil {
			continue
		}
		if p.Misdelivered || m.worked(u, p) {
			found = p
		}
	}
	return found
}

// worked reports whether a service has passed a probe: here or, after an automatic failover, on another director.
func (m *Machine) worked(u *unit, p fitness.Probe) bool {
	if p.Worked || u.moved.order.Finding == p.Service.String() {
		return true
	}
	return m.inTrial(u) && slices.ContainsFunc(m.others(), func(h Heard) bool {
		return slices.ContainsFunc(h.Probes, func(o fitness.Probe) bool { return o.Service == p.Service && o.Worked })
	})
}

// witnesses returns the backups of a unit whose probes count, including this director.
func (m *Machine) witnesses(u *unit) []Heard {
	return slices.DeleteFunc(append(m.others(), m.own), func(h Heard) bool {
		in := h.status().Instance(u.name())
		return in == nil || in.State != vrrp.Backup.String() || in.Fitness.BadLink()
	})
}

// instanceOf returns the instance of the unit that has a VIP, or nil.
func (u *unit) instanceOf(vip netip.Addr) *node.InstanceStatus {
	for k, in := range u.instances {
		if slices.Contains(in.VIPs, vip.String()) {
			return &u.instances[k]
		}
	}
	return nil
}

func (u *unit) hasFamilyOf(a netip.Addr) bool {
	return slices.ContainsFunc(u.instances, func(in node.InstanceStatus) bool {
		return slices.ContainsFunc(slices.Concat(in.VIPs, in.Excluded), func(text string) bool {
			vip, _ := netip.ParseAddr(text)
			return vip.Is6() == a.Is6()
		})
	})
}

func (u *unit) settle() time.Duration {
	if slices.ContainsFunc(u.instances, func(in node.InstanceStatus) bool { return in.Notifies }) {
		return scriptSettle
	}
	return quickSettle
}
