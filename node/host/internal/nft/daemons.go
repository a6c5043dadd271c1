package nft

import (
	"errors"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"quorate/internal/program/dropin"
)

// OwnName returns this daemon's variant of a name, so that several daemons can share a network namespace.
// A daemon that was started as clusterd uses the name itself.
func OwnName(name string) string {
	if d := dropin.Current(); d.AsKeepalived() {
		return name + "-" + d.ID
	}
	return name
}

// onWire returns the payload of a control packet. It differs between daemons, because all their tables see
// the packet, and the first that knows the payload consumes it.
func (c command) onWire() uint32 {
	if d := dropin.Current(); d.AsKeepalived() {
		return uint32(c) ^ (1<<31 | crc32.ChecksumIEEE([]byte(d.ID))<<2)
	}
	return uint32(c)
}

// Reclaim takes VIPs that this daemon holds out of the tables of dead daemons, which would otherwise silence
// them. It removes a dead daemon's tables once they protect no other VIP. shared reports that a running
// daemon's fence lists one of the VIPs, so that Reclaim is needed again when that daemon dies.
//
// A daemon sends heartbeats only while its fence lists a VIP. Otherwise it counts as dead only if alone is
// set, which says that no other VRRP daemon runs in this network namespace.
//
// Reclaim must not run concurrently with itself.
func (f *Fence) Reclaim(vips []netip.Addr, alone bool) (shared bool, err error) {
	var now uint32
	if f.installed.Load() != nil {
		now = f.ruleset.generation()
	}
	if now != 0 && now == f.onlyAt {
		return false, nil
	}
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return false, err
	}
	defer func() { _ = c.CloseLasting() }()
	tables, err := c.ListTablesOfFamily(nftables.TableFamilyINet)
	only := err == nil
	for _, t := range tables {
		suffix, isFence := strings.CutPrefix(t.Name, FenceTable)
		if !isFence || t.Name == OwnName(FenceTable) || suffix != "" && suffix[0] != '-' {
			continue
		}
		running, failed := reclaimFrom(c, t, suffix, vips, alone)
		shared, err = shared || running, errors.Join(err, failed)
		only = false
	}
	if only {
		f.onlyAt = now
	}
	return shared, err
}

// listing is the content of a set of addresses, split into the reclaimed VIPs and the rest.
type listing struct {
	set    *nftables.Set
	ours   []nftables.SetElement
	others int
}

// listSets reads the sets of a table whose names begin with one of the prefixes. A missing table has none.
func listSets(c *nftables.Conn, t *nftables.Table, vips map[netip.Addr]bool,
	prefixes ...string) ([]listing, error) {
	if _, err := c.ListTableOfFamily(t.Name, t.Family); err != nil {
		return nil, ignoreMissing(err)
	}
	sets, err := c.GetSets(t)
	if err != nil {
		return nil, err
	}
	var out []listing
	for _, s := range sets {
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s.Name, p) }) {
			continue
		}
		l := listing{set: &nftables.Set{Table: t, Name: s.Name}}
		found, err := c.GetSetElements(l.set)
		if err != nil {
			return nil, err
		}
		for _, e := range found {
			if a, _ := netip.AddrFromSlice(e.Key); vips[a] {
				l.ours = append(l.ours, nftables.SetElement{Key: e.Key})
			} else {
				l.others++
			}
		}
		out = append(out, l)
	}
	return out, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// reclaimFrom is Reclaim for the daemon whose tables' names end in suffix.
func reclaimFrom(c *nftables.Conn, fence *nftables.Table, suffix string, vips []netip.Addr,
	alone bool) (shared bool, err error) {
	ours := map[netip.Addr]bool{}
	for _, a := range vips {
		ours[a.WithZone("")] = true
	}
	tables := []*nftables.Table{fence, {Name: fence.Name, Family: nftables.TableFamilyARP},
		{Name: FirewallTable + suffix, Family: nftables.TableFamilyINet}}
	var lists []listing
	for _, t := range tables {
		found, err := listSets(c, t, ours, "held", "lost", "fenced", "refused")
		if err != nil {
			return false, err
		}
		lists = append(lists, found...)
	}
	needed := slices.ContainsFunc(lists, func(l listing) bool { return l.others > 0 })
	silences := slices.ContainsFunc(lists, func(l listing) bool {
		return len(l.ours) > 0 && (alone || l.set.Table.Name == fence.Name)
	})
	if !silences && (needed || !alone) {
		return false, nil
	}
	for _, t := range tables[:2] { // an inet table without hooks gets no heartbeat
		beats, err := c.GetSetElements(&nftables.Set{Table: t, Name: "running"})
		if _, missing := c.ListTableOfFamily(t.Name, t.Family); missing == nil && (err != nil || len(beats) > 0) {
			return true, err
		}
	}
	change, err := fenceTransaction()
	if err != nil {
		return false, err
	}
	deleted := map[*nftables.Table]bool{}
	for _, l := range lists {
		switch t := l.set.Table; {
		case needed:
			for chunk := range slices.Chunk(l.ours, elementBatch) {
				if err := change.SetDeleteElements(l.set, chunk); err != nil {
					return false, err
				}
			}
		case !deleted[t]:
			deleted[t] = true
			change.DelTable(t)
		}
	}
	return false, change.Flush()
}
