package oldkernel

import (
	"errors"
	"os"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"quorate/node/host/hosttest"
)

func setOption(family, level, name int) func() error {
	return func() error {
		fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		return errors.Join(unix.SetsockoptInt(fd, level, name, 1), unix.Close(fd))
	}
}

// useSet installs a rule that uses a new set, and removes it again.
func useSet(s nftables.Set, e expr.Any) func() error {
	return func() error {
		var c nftables.Conn
		s.Table = c.AddTable(&nftables.Table{Name: "t", Family: nftables.TableFamilyINet})
		s.Name, s.KeyType = "s", nftables.TypeMark
		if err := c.AddSet(&s, nil); err != nil {
			return err
		}
		c.AddRule(&nftables.Rule{Table: s.Table, Chain: c.AddChain(&nftables.Chain{Table: s.Table, Name: "c"}),
			Exprs: []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: 1}, e}})
		if err := c.Flush(); err != nil {
			return err
		}
		c.DelTable(s.Table)
		return c.Flush()
	}
}

// TestCalls: each call succeeds on the real kernel, and fails on a simulated one that lacks it.
func TestCalls(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	dynamic, timeout := nftables.Set{Dynamic: true}, nftables.Set{HasTimeout: true}
	lookup := &expr.Lookup{SourceRegister: 1, SetName: "s"}
	dynset := func(op uint32) expr.Any { return &expr.Dynset{SrcRegKey: 1, SetName: "s", Operation: op} }
	for name, c := range map[string]struct {
		call func() error
		want error
	}{
		"pidfd_open": {func() error { _, err := unix.PidfdOpen(os.Getpid(), 0); return err }, unix.ENOSYS},
		"PACKET_IGNORE_OUTGOING": {setOption(unix.AF_PACKET, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING),
			unix.ENOPROTOOPT},
		"IPV6_MULTICAST_ALL":     {setOption(unix.AF_INET6, unix.SOL_IPV6, 29), unix.ENOPROTOOPT},
		"NETLINK_CAP_ACK":        {setOption(unix.AF_NETLINK, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK), unix.ENOPROTOOPT},
		"IPV6_RECVPKTINFO":       {setOption(unix.AF_INET6, unix.SOL_IPV6, unix.IPV6_RECVPKTINFO), nil},
		"delete":                 {useSet(timeout, dynset(2)), unix.EOPNOTSUPP},
		"update without timeout": {useSet(dynamic, dynset(unix.NFT_DYNSET_OP_UPDATE)), unix.EOPNOTSUPP},
		"update with timeout":    {useSet(timeout, dynset(unix.NFT_DYNSET_OP_UPDATE)), nil},
		"add":                    {useSet(dynamic, dynset(unix.NFT_DYNSET_OP_ADD)), nil},
		"dynamic lookup":         {useSet(dynamic, lookup), unix.EOPNOTSUPP},
		"lookup with timeout":    {useSet(timeout, lookup), nil},
	} {
		if Simulated() == "" || Simulated() == Backported && name == "dynamic lookup" {
			c.want = nil
		}
		if err := c.call(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestSimulatedCalls(t *testing.T) {
	Linux418.Run(t, "TestCalls")
	Backported.Run(t, "TestCalls")
}
