package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

// The sync daemons have no authentication. From other hosts they hear nothing, as their sockets
// belong to lo. On this host, anybody could tell the kernel of connections.

// guardRules is the table with the rules against it.
func guardRules() *nftables.Table {
	return &nftables.Table{Name: "quorate-sync", Family: nftables.TableFamilyIPv4}
}

// loopbackRules is the same table for kernels with an egress hook.
func loopbackRules() *nftables.Table {
	return &nftables.Table{Name: guardRules().Name, Family: nftables.TableFamilyNetdev}
}

// guardLoopback lets only root send to the daemons' group and to the private service of Kick. Its hook belongs to
// lo, so a forwarded packet does not pass it. It needs Linux 5.16.
//
// It compares no ports, because before Linux 6.11 this hook may read them from the wrong offset. IPVS has seen a
// packet by then, so another user can still open a connection to the private service, as to any other. See isMarker.
func guardLoopback() error {
	t := loopbackRules()
	c, err := withoutTable(t)
	if err != nil {
		return err
	}
	c.DelTable(c.AddTable(guardRules()))
	c.AddTable(t)
	egress := c.AddChain(&nftables.Chain{Table: t, Name: "egress", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookEgress, Priority: nftables.ChainPriorityFilter, Device: "lo"})
	for _, to := range [][4]byte{syncGroup, kickService.Addr().As4(), kickServer.Addr().As4()} {
		// ip daddr TO meta skuid != 0 drop
		c.AddRule(&nftables.Rule{Table: t, Chain: egress, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP)},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: to[:]},
			&expr.Meta{Key: expr.MetaKeySKUID, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: make([]byte, 4)},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	return c.Flush()
}

// takeOnlyGroup makes a socket that is bound to all addresses ignore unicast packets, which guardLoopback lets pass.
func takeOnlyGroup(fd int) error {
	const destination = 1<<32 - 0x100000 + 16 // SKF_NET_OFF is the IP header
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: destination},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: binary.BigEndian.Uint32(syncGroup[:]), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 16},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
}

// guard is for older kernels. It lets nobody but root send to the daemons, to Sync, and to the private service of
// Kick, where each packet may make a connection. Packets of the kernel itself have no user, and pass.
func guard() error {
	t := guardRules()
	c, err := withoutTable(t)
	if err != nil {
		return err
	}
	c.AddTable(t)
	output := c.AddChain(&nftables.Chain{Table: t, Name: "output", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityMangle}) // before IPVS
	chain := c.AddChain(&nftables.Chain{Table: t, Name: "loopback"})
	// Every forwarded packet passes the output hook, so it has this one comparison: oif lo jump loopback
	c.AddRule(&nftables.Rule{Table: t, Chain: output, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyOIF, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, loopback)},
		&expr.Verdict{Kind: expr.VerdictJump, Chain: chain.Name},
	}})
	master, backup := ipvs.LocalDaemons()
	for _, port := range []int{master.Port, backup.Port, int(kickService.Port())} {
		// udp dport PORT meta skuid != 0 drop
		var only []expr.Any
		if port == int(kickService.Port()) { // ip daddr 127.81.0.1
			only = []expr.Any{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 16,
				Len: 4},
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: kickService.Addr().AsSlice()}}
		}
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(only,
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_UDP}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, uint16(port))},
			&expr.Meta{Key: expr.MetaKeySKUID, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: make([]byte, 4)},
			&expr.Verdict{Kind: expr.VerdictDrop},
		)})
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("cannot add the nftables rules that keep non-root users from forging connection "+
			"sync packets: %w",
			err)
	}
	return nil
}

// transaction begins an nftables transaction. It first checks that the kernel has nftables, because
// Flush would otherwise wait forever for one answer per message.
func transaction() (*nftables.Conn, error) {
	c, err := nftables.New()
	if err == nil {
		_, err = c.ListTablesOfFamily(nftables.TableFamilyARP)
	}
	if err != nil {
		return nil, fmt.Errorf("nftables is not available: %w", err)
	}
	return c, nil
}

// withoutTable begins a transaction that removes a table. It may be added again in the same one.
func withoutTable(t *nftables.Table) (*nftables.Conn, error) {
	c, err := transaction()
	if err != nil {
		return nil, err
	}
	c.AddTable(t) // or there might be none to delete
	c.DelTable(t)
	return c, nil
}

// RemoveSync removes from the calling thread's network namespace what OpenSync and Kick leave there
// for the process that comes next: a rule of the firewall, and the private service. The daemons
// are not touched.
func RemoveSync(b ipvs.Backend) error {
	errs := []error{b.Apply(removeKick())}
	for _, t := range []*nftables.Table{guardRules(), loopbackRules(), arrivedRules()} {
		if c, err := withoutTable(t); err == nil {
			_ = c.Flush() // a kernel without nftables has none
		}
	}
	return errors.Join(errs...)
}
