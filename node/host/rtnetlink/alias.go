package rtnetlink

import (
	"net/netip"

	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
)

// RemoveFence deletes the fence tables.
func RemoveFence() error { return nft.RemoveFence() }

// RemoveKept ends the drains that a dead daemon has left.
func RemoveKept() { keptaddr.RemoveAll() }

// LiftOldFence disables the fence of release c5548a8c, and reports whether there was one.
func LiftOldFence() (bool, error) { return nft.LiftOldFence() }

// Alive lists the addresses whose lifetime in the timed fence has not ended.
func Alive() []netip.Addr { return nft.Alive() }
