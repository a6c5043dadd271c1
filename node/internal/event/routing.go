package event

import (
	"time"

	"quorate/config"
	"quorate/node/announce"
)

// RoutingEvent is an input for the announce.Announcer of Services. A driver sends Recover, Drain, Sessions,
// Synced, Verdicts, Packets, Unroutable and Stop. Services provides the others.
type RoutingEvent struct{ Event announce.Event }

// RoutingAction is an Apply, AwaitSync or CountPackets of that Announcer.
type RoutingAction struct{ Action announce.Action }

// TableBarrier is both an action and an event. The driver passes it back once the earlier IPVS actions are
// done and their failures are reported.
type TableBarrier struct{ ID uint64 }

// Verdict is the conclusion of a script that the bgp block tracks.
type Verdict = announce.Verdict

// VerdictLifetime is announce.VerdictLifetime.
func VerdictLifetime(s *config.Script) time.Duration { return announce.VerdictLifetime(s) }

// ScriptVerdicts is both an action and an event of the Elector. The driver passes the action on to the checker
// worker as announce.Verdicts, and gives the last one to a restarted Elector before its first Configure.
type ScriptVerdicts struct{ List []Verdict }

func (ScriptVerdicts) event()  {}
func (ScriptVerdicts) action() {}
func (RoutingEvent) event()    {}
func (RoutingAction) action()  {}
func (TableBarrier) event()    {}
func (TableBarrier) action()   {}
