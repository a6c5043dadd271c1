package replica

import (
	"quorate/cluster"
)

// Names that earlier releases exported from this package.

// Deprecated: Use [cluster.Roster].
type Roster = cluster.Roster

// Deprecated: Use [cluster.CheckMember].
func CheckMember(m cluster.Member) error {
	return cluster.CheckMember(m)
}
