package rules

import (
	"strconv"
	"strings"

	"quorate/api"
	"quorate/cluster"
)

// KeyVersion says which version of the rules the members judge committed entries by, and so what
// may be written: the newest that every member understands. Builds from before the rules judge
// nothing, and members that skip different entries would hold different stores. So without it the
// rules judge only what a member proposes to the leader.
//
// What rules refuse of a committed entry (Proposal.By is nil) is part of how the log is read: it
// must stay as it is under each version. Whoever changes it, or writes something new, adds a
// version, and asks Understood before it writes.
const (
	KeyVersion = "/rules"
	Version    = 12
	// Baseline is the version that a new cluster starts with, and that an upgraded one moves to
	// automatically. Versions 6 to 12 only allow large generations and new keywords, so the first push
	// that needs one enables it: other clusters can still admit, and go back to, releases that know version 5.
	Baseline = 5

	largeGenerations = 6
	// BGP is the version that a push with a bgp block needs. It keeps releases without BGP out of the
	// cluster; the stored format is the same.
	BGP = 6
	// NewFeatures does the same for what config.Config.NewFeature names, and for KeyVariables.
	NewFeatures = 7
	// KeepIfSilent does the same for that keyword.
	KeepIfSilent = 8
	// Heal does the same for that keyword.
	Heal = 9
	// ExpireNoDest does the same for lvs_expire_nodest_conn.
	ExpireNoDest = 10
	// ReleaseClients does the same for that keyword.
	ReleaseClients = 11
	// DrainConnections does the same for that keyword.
	DrainConnections = 12
)

// ruled is the version that committed entries are judged by, 0: they are not.
func ruled(state *cluster.Machine) int {
	kv, _ := state.Get(KeyVersion)
	return VersionOf(kv)
}

// VersionOf reads KeyVersion. A version that this program does not know counts as the newest.
func VersionOf(kv cluster.KV) int {
	n, err := strconv.Atoi(string(kv.Value))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, Version)
}

// raises says whether the value of KeyVersion is a later version.
func (w write) raises(value []byte) bool {
	n, err := strconv.Atoi(string(value))
	return err == nil && n > ruled(w.p.State) && n <= Version || n == 1
}

// Needed returns the version that a cluster must use to store g.
func Needed(g *cluster.Generation) int {
	if g.Size() > cluster.MaxFileBytes {
		return largeGenerations
	}
	return 0
}

// Initial returns the version of a new cluster whose store starts with content, such as a backup.
func Initial(content []cluster.Op) int {
	for _, op := range content {
		if strings.HasPrefix(op.Key, cluster.PrefixGenerations) &&
			cluster.PackedSize(op.Value) > cluster.MaxFileBytes {
			return largeGenerations
		}
	}
	return Baseline
}

// Header tells with which rules a host that wants to join can judge, one value for each
// version.
const Header = "Quorate-Rules"

// Known are the versions that this program can judge by.
func Known() (all []string) {
	for v := range Version {
		all = append(all, strconv.Itoa(v+1))
	}
	return all
}

// Understood refuses what a member would not understand whose program is older.
func Understood(st cluster.Store, version int, what string) error {
	if kv, _ := cluster.LocalKey(st, KeyVersion); VersionOf(kv) >= version {
		return nil
	}
	return api.Errorf(api.CodeConflict, "not all directors support %s yet", what).
		WithHint("nothing was changed. Upgrade the older directors (see VERSION in clusterctl status), " +
			"wait a few seconds and retry")
}

// VersionOfMember is the newest version that a member's program knows, 0 if it does not say.
func VersionOfMember(st *api.NodeStatus) int {
	n, _ := strconv.Atoi(strings.TrimSpace(st.Rules))
	return n
}
