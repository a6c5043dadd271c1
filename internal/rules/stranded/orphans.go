package stranded

import "slices"

// An owner that reboots and gets its VIP back has forgotten its clients. The backups have them in the copy of its
// earlier life. They add those to their own lists, which the owner then treats like those of any former owner.

// adoptOrphans does that once the owner's new list is complete. A process that has only restarted still has its
// connections, and those are left out.
func (m *Machine) adoptOrphans() {
	for _, orphan := range m.copies {
		if orphan.live(m.now) {
			continue
		}
		for k := range orphan.entries {
			e := &orphan.entries[k]
			v, heir := m.byAddr[e.VIP], m.heirOf(orphan, e)
			if v == nil || heir == nil || v.standing.isMaster() || v.isFinishing() {
				continue
			}
			kept := setOf(heir.book.pages[:]...)
			lost := slices.DeleteFunc(slices.Concat(orphan.book.pages[:]...), func(c Conn) bool {
				return c.VIP() != v.Addr || kept[c]
			})
			if e.handled = true; len(lost) > 0 {
				v.conns[Sockets], v.succeeded = union(lost, v.conns[Sockets]), false
				m.bind()
			}
		}
	}
}

// heirOf returns the present life of a silent copy's director, if that serves the VIP of an entry that is still open.
func (m *Machine) heirOf(orphan *listCopy, e *entry) *listCopy {
	if !e.Lists || e.handled {
		return nil
	}
	for _, c := range m.copies {
		now, complete := c.entry(e.VIP), c.missing == [pageCount]bool{}
		serving := now != nil && now.Role == serves && c.live(m.now)
		if c.member == orphan.member && serving && complete {
			return c
		}
	}
	return nil
}
