package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/cluster"
)

// RecoverRequest is the body of POST /api/v1/recover. Lost are the names of all other members:
// whoever asks has thought of each.
type RecoverRequest struct {
	Lost []string `json:"lost"`
	Sure bool     `json:"sure,omitempty"` // false: only check, and say what is known of them
}

// RecoverResult says what this director goes on with.
type RecoverResult struct {
	Name       string   `json:"name"`
	Lost       []string `json:"lost"`
	Generation int64    `json:"generation"`
	// where the store is as it was; empty: nothing was changed yet
	Kept  string   `json:"kept,omitempty"`
	Known []string `json:"known"` // what this director knows of each of the lost
}

// RemovedTodo is the way on for a removed director.
func RemovedTodo(m cluster.Member) string {
	return fmt.Sprintf("to reuse this host, run clusterctl token create on another director. Then run on "+
		"this host: systemctl stop clusterd; clusterctl join --name %s --address %s; systemctl start "+
		"clusterd. To retire this host instead: systemctl disable --now clusterd",
		shellescape.Quote(m.Name), shellescape.Quote(m.Address))
}

// Recovery says how a cluster went on without those who were lost: clusterctl recover.
type Recovery struct {
	By   string           `json:"by"` // the director that went on
	Time time.Time        `json:"time"`
	Lost []cluster.Member `json:"lost"`
	// Sources are the addresses from which the lost sent adverts, by their names.
	Sources map[string][]netip.Addr `json:"sources,omitempty"`
	// Backup is when the backup was made that it was restored from; zero: clusterctl recover.
	Backup time.Time `json:"backup,omitzero"`
	// Replenished is set when a director is removed although another one stays. A director that is alone afterwards
	// is not so because of the recovery.
	Replenished bool `json:"replenished,omitempty"`
}

// Says tells a lost member, and those who see it, where it belongs. A new member may have its name
// by now, so it has its address as well.
func (r *Recovery) Says(m cluster.Member) string {
	how := "clusterctl recover"
	if !r.Backup.IsZero() {
		how = "clusterctl snapshot restore"
	}
	return fmt.Sprintf(`%s was dropped from the cluster when the command "%s" was run on `+
		`%s at %s`, Former(m), how, r.By,
		Day(r.Time))
}

// Former is how a member that was given up is called: a new one may have its name.
func Former(m cluster.Member) string { return fmt.Sprintf("the old %s at %s", m.Name, HostOf(m)) }

// JoinAnew is how a director that was given up gets into the cluster again, through a member of it,
// and under a name that is free there.
func JoinAnew(m cluster.Member, through, name string) string {
	return fmt.Sprintf("on %s: clusterctl token create; then on %s: systemctl stop clusterd; mv /var/lib/quorate /var/lib/quorate.old; "+
		"clusterctl join --name %s --address %s; systemctl start clusterd", through, Former(m),
		shellescape.Quote(name), shellescape.Quote(m.Address))
}

// NameFor is the name under which a lost member joins anew: its own, or one that neither a member
// has nor another of the lost, which may come back as well.
func (r *Recovery) NameFor(m cluster.Member, taken func(name string) bool) string {
	return FreeName(m.Name, func(name string) bool {
		return taken(name) || name != m.Name &&
			slices.ContainsFunc(r.Lost, func(o cluster.Member) bool { return o.Name == name })
	})
}

// FreeName is the name for a newcomer: the one that it wants, or the next one of that kind.
func FreeName(name string, taken func(name string) bool) string {
	kind := strings.TrimRight(name, "0123456789")
	for n := 1; taken(name); n++ {
		name = kind + strconv.Itoa(n)
	}
	return name
}

// LostMember finds who was given up and has that key.
func (r *Recovery) LostMember(k cluster.Key) (m cluster.Member, ok bool) {
	if r == nil || k == (cluster.Key{}) {
		return m, false
	}
	i := slices.IndexFunc(r.Lost, func(m cluster.Member) bool { return m.Key == k })
	if i < 0 {
		return m, false
	}
	return r.Lost[i], true
}
