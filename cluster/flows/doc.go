// Package flows gives every director the LVS connections of all, so that they survive the loss of
// the one that they go through.
//
// # Table
//
// Table is what the directors know together: the state machine of a raft group, or of a log in an
// etcd. It has the connections of all virtual addresses, each until it has timed out.
//
//	owner's kernel -> Relay -> batch -> the log -> Table of each director -> Relay -> its kernel
//
// Whoever takes over a virtual address claims it, and gets the next epoch. A batch counts only if
// it is of the present one: what a former owner says late, about connections that have been closed
// since, changes nothing. The former owner has the last word if it lives: it releases the address
// when its kernel has told all.
//
// Clients stay on their servers even when all directors were down: each keeps a file of the
// persistence templates, see Table.Templates, and the first one to found a group recalls them.
//
// # Relay
//
// Relay is one director's part: a machine between its kernel and the log. It decides what to
// propose, what to leave out when there is too much, what to give to the kernel, and when this
// director knows as much as the others. Until then it is not fit to take an address from a living
// owner (package internal/rules/fitness).
//
//	r.Step(now, table, event)    from the kernel, the log, the host
//	for _, a := range r.Ready()  Propose, Inject, Scan, Count, Probe, Flushed, Behind, Caught, Complete, Settled
//	r.Deadline()
//
// Seven parts of it keep the copies true to the owner's kernel. None changes the format of the log.
//
//   - lifetime.go adds a margin to each timeout, and skips a refresh only while the margin covers it.
//   - scan.go has the kernel's table read after reports were lost.
//   - resume.go spares a restarted worker that scan.
//   - flush.go follows a marker from the kernel into the log, so that a move can wait for it.
//   - audit.go compares the kernel's counters with the table, and has any difference repaired, also on the owner
//     (restore.go).
//   - expired.go closes the rows of the connections that the owner's kernel has dropped with their real server.
//   - handover.go reports the connections that only a former owner knows.
//
// # Active-active VIPs
//
// The VIPs in Host.Active have no owner: every director reports and injects their connections. The
// kernel's reports carry no time, and with sloppy_tcp a stray ACK looks like a new connection, so
// updates are ordered by what their sender knew. Each names the table revision that its kernel had
// (Progress), and each row has a stamp with the revision of its last change. Table.decide has the rules:
//
//	row     update                  sender had the row              sender had missed it
//	open    open, same server       refresh                         refresh
//	open    closed, same server     close                           close, unless the port was reused
//	open    open, other server      replace at the second report    reject
//	open    closed, other server    reject                          reject
//	closed  open                    replace (port reuse)            reject
//
// An injection can overwrite a kernel entry whose report is still on its way. The Relay then injects
// that report again. Log entries and snapshots have these revisions only if there are such VIPs.
//
// # Former
//
// The raft group has no disk: its state is lost with its processes, and worth no write. So who
// starts again must not vote as the member that it was. Formation, one key of the durable store,
// says which group there is and which member of it each director is at present. Former is the
// machine that keeps a director in it, and begins another group when most members have gone at
// once.
//
// Connections are kept as the kernel writes them, see package connsync.
//
// # Effects of the conflict rules
//
//   - An update is late or duplicated, or a stray ACK follows the close: The connection stays closed.
//   - A client reuses the port of a closed connection: The new connection replaces the old one.
//   - A director has not received a connection, and hashes a packet to another real server: The connection
//     keeps its original real server, and that director's IPVS entry is corrected. However, the server that
//     received the packet by mistake may already have reset the connection.
//   - A director had a connection, and reports another real server without a close: The client may have
//     reused its port for a new connection. The other directors accept the new real server only if the
//     connection still carries traffic after 1.25 s.
//   - Two directors assign a persistent client at the same time: The first update wins. The other director
//     switches to the same real server once its own connections from that client have expired.
//
// # What a move can lose
//
// A planned move can lose established connections if the old owner's sync lags by more than 1 s, and
// half-open ones if reading its IPVS table takes more than 0.6 s. A failover can lose a persistence
// template that changed in the last two seconds, or while the backup's cluster worker was down. With
// active-active VIPs, a stray ACK, a reused port or a close during an outage of sync can keep a closed
// connection in the tables until it times out. If a connection's last refresh was lost with a worker, its copies
// can expire about 8 s before the owner's entry.
//
// The table keeps a closed connection for at least 135 s, so it fills up above about 15,000 new connections per
// second. A director drops updates when 200,000 are waiting.
package flows
