package stranded

import "slices"

// A backup does not see the SYNs that the owner gets. If a client connects again from the port of a finished
// connection, the backup's rules would pass the new one to the wrong director once the VIP arrives. So the
// backup compares them with the owner's list.

// ownerOf returns the copy of the director that is heard with a VIP that this host lacks, or nil.
func (m *Machine) ownerOf(v *vip) *listCopy {
	for c, e := range m.entriesOf(v) {
		if !v.present && c.live(m.now) && e.Role.hasVIP() {
			return c
		}
	}
	return nil
}

// dropReused starts a backup's rules again if they have a connection that the owner lists.
func (m *Machine) dropReused(v *vip) {
	f, owner := &v.fwd, m.ownerOf(v)
	if owner == nil || len(f.passages) == 0 {
		return
	}
	isTold := func(c Conn) bool {
		return slices.ContainsFunc(f.passages, func(p *passage) bool { return p.list != owner && p.told[c] })
	}
	for k, page := range &owner.book.pages {
		if f.compared[k] != owner.book.sums[k] && slices.ContainsFunc(page, isTold) {
			m.unforward(v)
			return
		}
	}
	f.compared = owner.book.sums
}

// withoutReused leaves the connections that the owner lists out of a backup's rules.
func (m *Machine) withoutReused(v *vip, p *passage, conns []Conn) []Conn {
	owner := m.ownerOf(v)
	if owner == nil || len(conns) == 0 {
		return conns
	}
	reused := setOf(owner.book.pages[:]...)
	for c := range reused {
		delete(p.told, c)
	}
	return slices.DeleteFunc(conns, func(c Conn) bool { return reused[c] })
}
