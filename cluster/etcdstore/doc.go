// Package etcdstore keeps cluster.Store in an etcd that a site has already. The directors are its
// clients; many clusters can share one etcd, each with a prefix.
//
//	Create(ctx, dir, self, &access, roster, keys)   on one director: the cluster is in the etcd
//	Join(dir, self, access)                         on another one, that a member has admitted (AddMember)
//	s, err := Open(cfg)                             starts the member; it needs no etcd to begin
//
// # A log, as with raft
//
// What the directors share is a log of entries. Each applies them in order to a cluster.Keyspace of
// its own, so revisions, leases, bounds, watches and rules are those of the embedded store, and a
// cluster can move between the two. To write is one transaction of etcd: it puts the next entry if
// there is none yet; else it returns what others have written, and the writer tries again behind
// that. To read is to ask for entries after the last one that is known here. The etcd decides the
// order and has the majority; a director needs it to write and for linearizable reads, and for
// nothing else.
//
// One director at a time leads: who holds a key with a lease of etcd. It tells the leases of
// cluster.Store how much time has passed, and replaces the log by a snapshot once it has grown.
//
// # A log beside it
//
//	l, err := OpenLog(store, name, fresh)
//
// takes part in another log below the same prefix, for a state machine that changes all the time
// and need not survive: the table of all LVS connections. Whoever does not find it begins it anew
// with what he has. The leader of the cluster renews its lease, so nothing stays behind for more
// than some minutes when the cluster has gone. See Log for what it may cost the etcd.
//
// # Who runs the etcd
//
// All values are sealed with AES-256-GCM and a secret that only members have. The name of its key
// is part of what is authenticated, and so are, for an entry, all that came before. So an entry can
// neither be read, changed, left out, moved nor repeated. What remains possible is to delete, and
// to put back all as it was: a director that has seen more refuses that and says so. It goes on
// with the copy that each member keeps, in which nothing can be changed until the log is back.
//
// Who is removed from the cluster knows the secret, so each removal makes a new one. It is
// encrypted for the keys of those who stay. The leader then writes a snapshot with the new secret,
// from which later members can start.
//
// To read first: log.go, then replica.go (apply), then seal.go.
//
// An idle director keeps one connection with three streams, and sends one request a minute. One director per
// cluster also renews a lease.
package etcdstore
