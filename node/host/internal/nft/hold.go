package nft

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"golang.org/x/sys/unix"
)

// holdPriority is after source NAT, where the reset of a container has the VIP as its source again.
const holdPriority = 200

func holdTable() *nftables.Table {
	return &nftables.Table{Name: OwnName("quorate-hold"), Family: nftables.TableFamilyINet}
}

// HoldResets drops the TCP resets that leave this host from some VIPs, each for its time. It replaces the
// VIPs of earlier calls. The clients retransmit, until their packets can be passed on to the former owner.
func HoldResets(times map[netip.Addr]time.Duration) error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	t := holdTable()
	c.DelTable(c.AddTable(t))
	ch := c.AddChain(&nftables.Chain{Table: c.AddTable(t), Name: "postrouting", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityRef(holdPriority)})
	for k, v := range []family{familyOf(netip.IPv4Unspecified()), familyOf(netip.IPv6Unspecified())} {
		set := &nftables.Set{Table: t, ID: uint32(k + 1), Name: "arrived" + v.suffix, KeyType: v.address,
			HasTimeout: true, KeyByteOrder: binaryutil.BigEndian}
		var elements []nftables.SetElement
		for a, d := range times {
			if familyOf(a).suffix == v.suffix {
				elements = append(elements, nftables.SetElement{Key: a.AsSlice(), Timeout: d})
			}
		}
		err = errors.Join(err, c.AddSet(set, elements))
		c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: slices.Concat(equals(ipFamily, v.number),
			equals(ipProtocol, unix.IPPROTO_TCP), hasFlag(flagRST), inSet(v.source, set), drop())})
	}
	if err != nil {
		return err
	}
	return c.Flush()
}

// EndHold performs stranded.EndHold. After an error, the hold lasts for its time.
func EndHold(vip netip.Addr) {
	if c, err := fenceTransaction(); err == nil {
		set := &nftables.Set{Table: holdTable(), Name: "arrived" + familyOf(vip).suffix}
		_ = c.SetDeleteElements(set, []nftables.SetElement{{Key: vip.AsSlice()}})
		_ = c.Flush()
	}
}

// RemoveHold removes the rules of HoldResets.
func RemoveHold() error { return removeTable(holdTable()) }

// removeTable makes no transaction for a table that does not exist.
func removeTable(t *nftables.Table) error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	tables, err := c.ListTablesOfFamily(t.Family)
	if err != nil || !slices.ContainsFunc(tables, func(o *nftables.Table) bool { return o.Name == t.Name }) {
		return err
	}
	c.DelTable(c.AddTable(t))
	return c.Flush()
}
