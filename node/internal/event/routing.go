package event

import "quorate/node/announce"

// RoutingEvent is an input for the announce.Announcer of Services. A driver sends Recover, Drain, Sessions,
// Synced, Packets, Unroutable and Stop. Services provides the others.
type RoutingEvent struct{ Event announce.Event }

// RoutingAction is an Apply, AwaitSync or CountPackets of that Announcer.
type RoutingAction struct{ Action announce.Action }

// TableBarrier is both an action and an event. The driver passes it back once the earlier IPVS actions are
// done and their failures are reported.
type TableBarrier struct{ ID uint64 }

func (RoutingEvent) event()   {}
func (RoutingAction) action() {}
func (TableBarrier) event()   {}
func (TableBarrier) action()  {}
