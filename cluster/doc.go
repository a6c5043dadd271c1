// Package cluster is what the directors of a cluster agree on, apart from how they agree.
//
// # Store
//
// Store is the contract: keys with values, one revision that counts changes, transactions that
// compare and write whole or not at all, linearizable reads, reads of the recent past, watches, and
// leases. Package raftstore keeps it with an embedded raft, etcdstore in an etcd; clustertest holds
// the tests of both and a model. A caller that gets ErrTimeout or ErrNoQuorum from a Txn does not
// know whether it took effect and must make a retry harmless with a Compare; everything else the
// contract hides.
//
// # Machine
//
// Machine is the state every member holds. It applies transactions one after the other and has no
// clock, lock or goroutine, so members that applied the same transactions hold the same bytes:
//
//	m := cluster.NewMachine()
//	res := m.Apply(txn)                    // revision grows by one if a key changed
//	kv, ok := m.Get("/config/active")
//	evs, next, err := m.Since("/", rev)    // what a watch delivers
//	kvs, err := m.RangeAt("/", rev)        // the keys as they were
//	id, err := m.Execute(cmd)              // anything that can be in the log, also changes of leases
//	b := m.Snapshot(); err = m.Restore(b)
//
// Keys can belong to a lease, and are deleted with it. The machine counts the time of leases by
// what the log says has passed; see StateMachine.Elapsed for who writes that.
//
// Events of the recent past are kept within HistoryLimit; asking for older ones fails with
// ErrCompacted, upon which a watcher reads anew and goes on from there. A snapshot has no history,
// so a restored machine has none either.
//
// A store's obligations towards the machine: check a command (Command.Check) before it is
// replicated, apply every committed Command exactly once and in order, and skip what Keyspace
// refuses, as all members do.
//
// # Bytes
//
// Command.Encode is what the log carries, Machine.Snapshot what is kept of the state. Both begin
// with a version; the layout stands beside the code and golden tests pin it, because old members
// and old disks have to read it.
//
// # Configuration
//
// A pushed configuration is a Generation under GenerationKey(number); it is never changed, and
// deleted when it is neither young nor one of the last (Keep). KeyActive holds the Pointer to the
// one that runs. Generations.Push writes both, and compares the pointer with what was read, so of
// two pushers one is told that the other was faster. A value may hold only what differs from
// another generation: read through Generations. Package rollout is all that happens around it.
//
// An expired generation is kept as long as newer ones are stored as differences from it.
package cluster
