package nft

import (
	"errors"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// ErrNoUntrack means that the fence cannot stop packets that DNAT redirects.
var ErrNoUntrack = errors.New("the kernel lacks the nftables expression fib or notrack")

// ProbeUntrack returns nil if the kernel has the expressions that keep a packet from DNAT, and ErrNoUntrack
// if it lacks them. The kernel loads their modules itself, so the caller needs no CAP_SYS_MODULE. Neither
// the modules nor the expressions turn on connection tracking.
//
// The probe changes nothing: its transaction creates one table twice, so the kernel always rolls it back.
func ProbeUntrack() error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	t := c.AddTable(&nftables.Table{Name: "quorate-probe", Family: nftables.TableFamilyINet})
	c.AddRule(&nftables.Rule{Table: t, Chain: c.AddChain(&nftables.Chain{Table: t, Name: "untrack"}),
		Exprs: slices.Concat(toLocalAddress(false), untrack())})
	c.CreateTable(t)
	switch err = firstRefusal(c.Flush()); {
	case errors.Is(err, unix.EEXIST):
		return nil
	case errors.Is(err, unix.ENOENT):
		return ErrNoUntrack
	}
	return err
}
