// Package vrrp elects which host owns a set of virtual addresses, as RFC 9568 (VRRP version 3)
// and RFC 3768/2338 (version 2) say, on the wire octet for octet what keepalived and FRR accept.
//
// It decides and does nothing: no socket, clock, goroutine or lock. An [Instance] is one virtual
// router on one host. Feed it events, carry out its actions, wake it at its deadline:
//
//	i := vrrp.New(cfg)                                       // after vrrp.Validate(cfg)
//	i.Step(now, vrrp.SetSource{Addr: primary})               // the address adverts come from
//	i.Step(now, vrrp.Startup{})
//	for {
//		for _, a := range i.Ready() { carryOut(a) }      // in order
//		now, packet := waitUntil(i.Deadline())           // a packet, a change of the host, or the instant itself
//		i.Step(now, packet or vrrp.Tick{})
//	}
//
// now is a duration since any fixed, monotonic origin. Same events at the same instants give the
// same actions. In steady state (BACKUP hears an advert, MASTER sends one) nothing is allocated.
//
// Read [State] first, which has the picture of an election, then fsm.go, which is that picture in
// code, with the master-down timer in downtimer.go and the takeover in promote.go. [Constrain] is the
// only input that overrides the election.
// [Config] says where other programs decide otherwise, [Instance] what a driver owes it.
// Around the instance stand a [SyncGroup], whose members are MASTER together or not at all, and
// [Tracker] with [Evaluate], which turn results of scripts, interfaces and files into priority and
// faults.
//
// # Undelivered adverts
//
// The node's policy package only reports whether this router's adverts arrive. delivery.go decides when to
// yield and when to preempt again, for three reasons:
//
//   - A master whose adverts are lost must yield as soon as it receives an advert from a second master. If
//     the first master waited for policy, VRRP would answer that advert with a gratuitous ARP, and draw the
//     clients to a director that is about to yield.
//   - Before it preempts again, the director sends a test advert to check that delivery works. All
//     instances of a sync group must send their test adverts together.
//   - The events SetMute and Heeded are part of the public vrrp API, so they must work without policy.
//
// A standalone master whose adverts are blocked can fail to detect the split brain if the other
// master runs keepalived, uses use_vmac or has just sent an advert.
package vrrp
