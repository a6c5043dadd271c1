// Package holder has the leases under which a director may own virtual addresses, where that is
// wanted (takeover quorum): a machine without I/O between its vrrp worker and the store.
//
// Each instance has a key in the store (Prefix), which one director at a time can write and which
// is deleted with that director's lease. So no two of them have it at the same instant, as long as
// their clocks run equally fast but for Drift: whoever renews the lease counts from before it has
// asked, and the store from after it has heard.
//
// A lease must outlast an upgrade, during which nobody renews it. So the machine moves its keys to a
// longer lease before it ends. The next machine moves them to a normal lease, but only after the vrrp
// worker has confirmed that it no longer relies on the longer one (Holding.Limit and Holding.Mark).
//
//	h.Step(now, event)           Want from the vrrp worker; Keys, Answered from the store
//	for _, a := range h.Ready()  Grant, KeepAlive, Write for the store; Tell for the vrrp worker
//	h.Deadline()
//
// Package agent drives it with the real store, package sim with the simulated one.
package holder
