package kernel

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// An address that moves here has clients whose connections were opened a moment ago, of which this
// kernel may hear after their next packets. It would end them with a reset. So it says nothing for
// a while: the clients ask again, and by then the connections are here.

func arrivedRules() *nftables.Table {
	return &nftables.Table{Name: "quorate-arrived", Family: nftables.TableFamilyINet}
}

// SetArrived keeps the kernel from resetting connections of addresses that have just come, in the
// calling thread's network namespace. It replaces the addresses of earlier calls. Its rules match nothing
// after an address's time, but cost every outgoing packet until RemoveArrived.
func SetArrived(times map[netip.Addr]time.Duration) error {
	c, err := transaction()
	if err != nil {
		return err
	}
	t := arrivedRules()
	c.AddTable(t)
	c.DelTable(t) // older kernels do not renew the timeout of an element that is added again
	c.AddTable(t)
	chain := c.AddChain(&nftables.Chain{Table: t, Name: "output", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityFilter})
	c.FlushChain(chain)
	for _, f := range []struct {
		set          *nftables.Set
		family       byte
		offset, size uint32 // of the source in the header: RFC 791 3.1, RFC 8200 3
	}{
		{&nftables.Set{Name: "arrived4", KeyType: nftables.TypeIPAddr}, unix.NFPROTO_IPV4, 12, 4},
		{&nftables.Set{Name: "arrived6", KeyType: nftables.TypeIP6Addr}, unix.NFPROTO_IPV6, 8, 16},
	} {
		f.set.Table, f.set.HasTimeout, f.set.KeyByteOrder = t, true, binaryutil.BigEndian
		var elements []nftables.SetElement
		for a, d := range times {
			if a.Is4() == (f.size == 4) {
				elements = append(elements, nftables.SetElement{Key: a.AsSlice(), Timeout: d})
			}
		}
		if err := c.AddSet(f.set, elements); err != nil {
			return err
		}
		// ip saddr @arrived4 tcp flags & rst == rst drop
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{f.family}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: f.offset,
				Len: f.size},
			&expr.Lookup{SourceRegister: 1, SetName: f.set.Name, SetID: f.set.ID},
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{4}, Xor: []byte{0}},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{4}},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("cannot add the nftables rule that suppresses TCP resets after a takeover: %w",
			err)
	}
	return nil
}

// RemoveArrived removes the rules of SetArrived from the calling thread's network namespace.
func RemoveArrived() error {
	c, err := withoutTable(arrivedRules())
	if err != nil {
		return err
	}
	return c.Flush()
}
