package policy

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// fact changes the input of a backup with priority 100 whose master has priority 150, in a cluster of
// three with fast takeover.
type fact func(*Input)

const now = 10 * time.Second

var peer = netip.MustParseAddr("10.0.0.2")

func master(in *Input)       { in.Router = Router{State: vrrp.Master, Priority: 100, HasMaster: true} }
func noMaster(in *Input)     { in.Router.HasMaster, in.Router.MasterPriority = false, 0 }
func addressOwner(in *Input) { in.Settings.Priority = vrrp.PriorityOwner }
func plainVRRP(in *Input)    { in.Settings.AskPeers = false }
func noFast(in *Input)       { in.Settings.DeadInterval = 0 }
func explicitFast(in *Input) { in.Settings.Auto = false }
func foreignPeer(in *Input)  { in.Settings.ForeignPeer = true }
func pair(in *Input)         { in.Settings.Members = 1 }
func standalone(in *Input)   { in.Settings.Members = 0 }
func grouped(in *Input)      { in.Settings.Group = []string{"A", "B"} }
func crashLoop(in *Input)    { in.Director.CrashLoop = true }
func syncPending(in *Input)  { in.Contest.Own.Sync = fitness.Unconfirmed }
func keptByPeer(in *Input)   { in.Settings.KeptBy = "d2" }
func pushStaged(in *Input)   { in.Director.PushStaged = true }
func boosted(in *Input)      { in.Boost = 151 }
func leased(in *Input)       { in.Settings.Leased = true }
func granted(in *Input)      { in.Lease.Granted, in.Lease.Until = true, now+4*time.Second }
func lapsed(in *Input)       { in.Lease.Granted, in.Lease.Until = true, now }
func heldByPeer(in *Input)   { in.Lease.Holder = "d2" }
func inGrace(in *Input)      { in.Lease.Grace = now + time.Second }
func storeDown(in *Input)    { in.Lease.Problem = "no majority" }
func unconfirmed(in *Input)  { in.Unconfirmed = "no answer" }
func deposed(in *Input)      { in.Primary, in.Contest.Deposed = true, true }
func promoted(in *Input)     { in.Primary, in.Contest.Outranks = true, 150 }
func commit(in *Input)       { in.Commit = true }

func masterAt(p uint8) fact       { return func(in *Input) { in.Router.MasterPriority = p } }
func found(f peers.Finding) fact  { return func(in *Input) { in.Finding = f } }
func given(o event.VIPOrder) fact { return func(in *Input) { in.Overrides = append(in.Overrides, o) } }
func applied(o event.VIPOrder) fact {
	return func(in *Input) { in.Applied = &o }
}

func quorumLost(mode string) fact {
	return func(in *Input) { in.Lease.QuorumLost, in.Settings.WithoutQuorum = true, mode }
}

var someName = fitness.Names{List: []string{"x"}}

func noService(in *Input)    { in.Contest.Own.Services = someName }
func noServer(in *Input)     { in.Contest.Own.Servers = someName }
func noScript(in *Input)     { in.Contest.Own.Scripts = someName }
func foreignOwner(in *Input) { in.Contest.Foreign = true }
func waitOver(in *Input)     { in.Contest.WaitOver = true }
func explicitWait(in *Input) { in.Contest.Bounded = true }
func weakened(in *Input)     { in.Contest.Weakened = true }
func steadyOwner(in *Input)  { in.Contest.Steady = true }
func newDoubt(in *Input)     { in.Director.UnconfirmedSince = now }

func ownerHas(f fitness.Facts) fact {
	f.Sync = fitness.Confirmed
	return func(in *Input) { in.Contest.Owner = &f }
}

var healthyOwner = ownerHas(fitness.Facts{})

func weight(in *Input) {
	t := vrrp.NewTracker(vrrp.TrackerConfig{Kind: vrrp.TrackInterface, Name: "eth1"})
	t.Result(0, false, "is down")
	in.Tracks = []vrrp.Tracked{{Tracker: t, Weight: -30}}
}

// check adds a line for a tracker with a verdict.
func check(kind vrrp.TrackKind, good bool, weight int, reverse bool) fact {
	return func(in *Input) {
		t := vrrp.NewTracker(vrrp.TrackerConfig{Kind: kind, Name: "app"})
		t.Result(0, good, "")
		in.Tracks = append(in.Tracks, vrrp.Tracked{Tracker: t, Weight: weight, Reverse: reverse})
	}
}

func fails(weight int) fact { return check(vrrp.TrackScript, false, weight, false) }
func inGroup(in *Input)     { in.GroupTracks, in.Tracks = in.Tracks, nil }
func passed(in *Input)      { in.Passed = true }

var (
	lastResort  = event.VIPOrder{Node: "d1", Instance: "A", Priority: 200, WhileFailing: 91, By: "alice"}
	drain       = event.VIPOrder{Node: "d1", By: "alice"}
	failover    = event.VIPOrder{Node: "d1", Instance: "A", Priority: 200, By: "alice"}
	failoverB   = event.VIPOrder{Node: "d1", Instance: "B", Priority: 210, By: "bob"}
	failoverLow = event.VIPOrder{Node: "d1", Instance: "A", Priority: 51, By: "alice"}
	forced      = event.VIPOrder{Instance: "A", Priority: 151, Relieves: "d2"}

	silent      = found(peers.MasterSilent{Master: peer, For: 300 * time.Millisecond})
	answersPing = found(peers.MasterSilent{Master: peer})
	unreachable = found(peers.MasterUnreachable{})
)

func dropped(p uint8) fact { return found(peers.AdvertDropped{Sender: peer, Priority: p}) }
func requested(p uint8) fact {
	return found(peers.LeaseRequested{Member: "d2", Source: peer, Priority: p})
}

var (
	hostFails = fitness.Facts{Host: someName}
	healing   = event.VIPOrder{Node: "d1", Instance: "A", Priority: 151, Replaces: "d2"}
)

func isolated(in *Input)  { in.Isolation.Is, in.Settings.KnowsAll = true, true }
func incumbent(in *Input) { in.Isolation.Incumbent = true }
func immediate(in *Input) { in.Settings.Immediate = true }

func hostFault(in *Input)  { in.Contest.Own.Host = someName }
func cannotSend(in *Input) { in.Router.CannotSend = true }
func replaced(in *Input)   { in.Router.Replaced = true }

func deafPeer(since time.Duration, f *fitness.Facts) fact {
	return found(peers.Delivered{Peer: peer, Member: "d2", For: since, Fitness: f})
}

func unpinged(f fitness.Facts) fact {
	return found(peers.MasterUnpinged{Master: peer, Priority: 151, Fitness: &f})
}

// TestPrecedence lists every rule, and every pair of rules where one overrides the other. want shows
// how the decision differs from plain VRRP.
func TestPrecedence(t *testing.T) {
	const (
		noLease  = "forbid: this director has no lease yet"
		crashed  = "no preempt: this director's vrrp worker crashed repeatedly"
		unsynced = "no preempt: this director has not finished its initial connection sync"
		lost     = "dropped from the cluster by clusterctl recover, as reported by d2"
		drained  = "resign: drained by alice; priority 1"

		faulty      = "no preempt: this director would drop client traffic (doctor's check x fails)"
		undelivered = "delivery: 10.0.0.2 does not receive them"
	)
	for _, tt := range []struct {
		rule  string
		facts []fact
		want  string
	}{
		{"without a rule, VRRP decides", nil, ""},

		// 1. An address owner.
		{"address owner over lease", []fact{addressOwner, leased}, "priority 255"},
		{"address owner over drain", []fact{addressOwner, given(drain)}, "priority 255"},
		{"address owner over nopreempt", []fact{addressOwner, crashLoop, syncPending}, "priority 255"},

		// A primary that passes only by its last result gives way like a drained director.
		{"unconfirmed primary", []fact{master, unconfirmed}, "resign: no answer; priority 1"},
		{"unconfirmed primary over failover and boost", []fact{master, unconfirmed, given(failover), boosted},
			"resign: no answer; priority 1"},
		{"a new primary outranks a silent one", []fact{promoted}, "priority 151"},
		{"unconfirmed primary over its promotion", []fact{master, unconfirmed, promoted}, "resign: no answer; priority 1"},
		{"a promotion over a drain", []fact{master, promoted, given(drain)}, "priority 151"},
		{"a former primary does not preempt", []fact{deposed},
			"no preempt: this director was the primary before, and may not know that it was replaced"},
		{"drain over unconfirmed primary", []fact{master, unconfirmed, given(drain)}, drained},

		// 2. May it hold the VIP?
		{"no lease", []fact{leased}, noLease},
		{"a recovery over a lease", []fact{leased, granted, given(event.VIPOrder{By: "d2", Dropped: true, Barred: true})},
			"forbid: " + lost + "; resign: " + lost + "; priority 1"},
		{"the recovered director is silent", []fact{given(event.VIPOrder{By: "d2", Dropped: true})},
			"resign: " + lost + "; priority 1"},
		{"lease", []fact{leased, granted}, "until 14s"},
		{"lease has run out", []fact{master, leased, lapsed}, "forbid: this director's lease has expired"},
		{"lease over lost quorum", []fact{leased, granted, quorumLost(config.WithoutQuorumVRRP)}, "until 14s"},
		{"leases of others over lost quorum", []fact{leased, quorumLost(config.WithoutQuorumVRRP),
			func(in *Input) { in.Lease.Until = now + 1 }}, noLease},
		{"without_quorum hold at the end of the lease", []fact{master, leased, lapsed, quorumLost(config.WithoutQuorumHold)}, ""},
		{"without_quorum vrrp", []fact{leased, heldByPeer, quorumLost(config.WithoutQuorumVRRP)}, ""},
		{"without_quorum hold, master", []fact{master, leased, quorumLost(config.WithoutQuorumHold)}, ""},
		{"without_quorum hold, backup", []fact{leased, quorumLost(config.WithoutQuorumHold)}, noLease},
		{"without_quorum release", []fact{master, leased, storeDown, quorumLost("release")}, "forbid: no majority"},
		{"grace of a master", []fact{master, leased, inGrace, storeDown}, "until 11s"},
		{"no grace for a backup", []fact{leased, inGrace}, noLease},
		{"other holder over grace", []fact{master, leased, inGrace, heldByPeer}, "forbid: d2 holds the lease"},
		{"lease over failover", []fact{leased, given(failover), commit}, noLease + "; priority 200; claim: order"},

		// 3. Overrides.
		{"drain", []fact{given(drain), commit}, drained},
		{"failover", []fact{given(failover), commit}, "priority 200; claim: order"},
		{"forced takeover", []fact{given(forced), commit}, "priority 151; claim: cut-off"},
		{"an override claims once", []fact{given(failover), applied(failover), commit}, "priority 200"},
		{"an override claims when it is put in force", []fact{given(failover)}, "priority 200"},
		{"drain over failover", []fact{given(failover), given(drain), given(failover), commit}, drained},
		{"drain over forced takeover", []fact{given(drain), given(forced), commit}, drained},
		{"failover over forced takeover", []fact{given(failover), given(forced)}, "priority 200"},
		{"failover of another instance", []fact{given(failoverB), commit}, ""},
		{"the latest failover of a sync group", []fact{grouped, given(failover), given(failoverB)}, "priority 210"},

		// 4. May it preempt?
		{"the master has local changes", []fact{keptByPeer}, "no preempt: d2 has local changes that this director lacks"},
		{"crash loop", []fact{crashLoop}, crashed},
		{"initial sync", []fact{syncPending}, unsynced},
		{"a silent owner is protected for a while", []fact{syncPending, waitOver}, ""},
		{"a steady owner's adverts vouch for it", []fact{syncPending, waitOver, steadyOwner}, unsynced},
		{"flows_wait over a steady owner", []fact{syncPending, waitOver, steadyOwner, explicitWait}, ""},
		{"a healthy owner is protected for ever", []fact{syncPending, waitOver, healthyOwner}, unsynced},
		{"flows_wait over a healthy owner", []fact{syncPending, waitOver, healthyOwner, explicitWait}, ""},
		{"flows_wait is only about connections", []fact{noService, waitOver, healthyOwner, explicitWait},
			"no preempt: this director has too few real servers for x"},
		{"a missing script", []fact{noScript, healthyOwner, waitOver}, "no preempt: this director cannot run x"},
		{"a missing script, before the owner's answer", []fact{noScript}, "no preempt: this director cannot run x"},
		{"a missing script beside keepalived", []fact{noScript, foreignOwner}, ""},
		{"a failing owner over a missing script", []fact{noScript, ownerHas(fitness.Facts{Trackers: someName})}, ""},
		{"a fault of both", []fact{noService, ownerHas(fitness.Facts{Services: someName})}, ""},
		{"a failing owner over fitness", []fact{noService, ownerHas(fitness.Facts{Trackers: someName})}, ""},
		{"a falling priority over fitness", []fact{noService, weakened}, ""},
		{"a real server that the owner reaches", []fact{noServer, healthyOwner}, "no preempt: this director cannot reach x"},
		{"a real server and a silent owner", []fact{noServer}, ""},
		{"crash loop over initial sync", []fact{crashLoop, syncPending}, crashed},
		{"failover over nopreempt", []fact{syncPending, given(failover), commit}, unsynced + "; priority 200; claim: order"},

		// 5. At which priority?
		{"weights", []fact{weight}, "priority 70"},
		{"a failover never lowers the priority", []fact{given(failoverLow), commit}, "claim: order"},
		{"weights apply to a failover", []fact{weight, given(failover)}, "priority 170"},
		{"a failed script over a failover", []fact{fails(-30), given(failover)}, "priority 70"},
		{"a failed process over a failover", []fact{check(vrrp.TrackProcess, false, -1, false), given(failover)}, "priority 99"},
		{"a failed service over a failover", []fact{check(vrrp.TrackService, false, -9, false), given(failover)}, "priority 91"},
		{"a lost bonus over a failover", []fact{fails(2), given(failover)}, ""},
		{"a bonus applies to a failover", []fact{check(vrrp.TrackScript, true, 2, false), given(failover)}, "priority 202"},
		{"a reversed line is a preference", []fact{check(vrrp.TrackScript, true, 30, true), given(failover)}, "priority 170"},
		{"and so is its failure", []fact{check(vrrp.TrackScript, false, 30, true), given(failover)}, "priority 200"},
		{"a failed check in the sync group over a failover", []fact{grouped, fails(-30), inGroup, given(failover)}, ""},
		{"a failed check over a forced takeover", []fact{master, fails(-1), given(forced)}, "priority 99"},
		{"no claim without the raise", []fact{fails(-30), given(failover), commit}, "priority 70"},
		{"a failover among failed directors", []fact{fails(-60), masterAt(90), given(lastResort), commit},
			"priority 91; claim: order"},
		{"it never lowers the priority", []fact{master, fails(-2), given(lastResort)}, "priority 98"},
		{"its target recovers", []fact{master, given(lastResort), applied(lastResort)}, "priority 200"},
		{"and fails again", []fact{master, fails(-60), given(lastResort), applied(lastResort), passed}, "priority 40"},
		{"a recovery under an earlier override", []fact{fails(-60), given(lastResort), applied(forced), passed}, "priority 91"},
		{"a lease holder with a failed check yields", []fact{master, leased, granted, fails(-30), given(failover),
			func(in *Input) { in.Router.Priority = 70 }, requested(80)}, "until 14s; priority 70; yield to 80"},
		{"boost over weights", []fact{master, weight, boosted}, "priority 151"},
		{"drain over boost", []fact{master, boosted, given(drain)}, drained},

		// 6. When does its timer end?
		{"master alive", []fact{found(peers.MasterAlive{Master: peer, Age: time.Second})}, "extend: 1s"},
		{"preemption over master alive", []fact{found(peers.MasterAlive{Master: peer, Priority: 90}),
			func(in *Input) { in.Settings.PreemptBelow = 255 }}, ""},
		{"nopreempt", []fact{found(peers.MasterAlive{Master: peer, Age: time.Second, Priority: 90})}, "extend: 1s"},
		{"drain over master alive", []fact{found(peers.MasterAlive{Master: peer, Resigns: true})}, ""},
		{"both drained", []fact{found(peers.MasterAlive{Master: peer, Resigns: true}), given(drain)},
			drained + "; extend: 0s"},
		{"dropped advert", []fact{dropped(150)}, "extend: 0s"},
		{"dropped advert, takeover vrrp", []fact{dropped(150), plainVRRP}, ""},
		{"dropped priority 0", []fact{dropped(0)}, ""},
		{"dropped advert of an unknown better router", []fact{noMaster, dropped(100)}, "extend: 0s"},
		{"dropped advert of an unknown worse router", []fact{noMaster, dropped(99)}, ""},
		{"silent master", []fact{silent}, "shorten: boost 151"},
		{"silent master, explicit dead_interval", []fact{silent, explicitFast}, "shorten: boost 0"},
		{"no boost to 255", []fact{silent, masterAt(254)}, "shorten: boost 0"},
		{"no boost when drained", []fact{silent, given(drain)}, drained + "; shorten: boost 0"},
		{"no fast takeover", []fact{silent, noFast}, ""},
		{"standalone over silence", []fact{silent, standalone}, ""},
		{"foreign peer over silence", []fact{silent, foreignPeer}, ""},
		{"staged push over silence", []fact{silent, pushStaged}, ""},
		{"initial sync over silence", []fact{silent, syncPending}, unsynced},
		{"silence over a doubt that it has caused", []fact{silent, syncPending, newDoubt}, unsynced + "; shorten: boost 151"},
		{"explicit dead_interval over initial sync", []fact{silent, syncPending, explicitFast}, unsynced + "; shorten: boost 0"},
		{"end of silence over initial sync", []fact{answersPing, syncPending}, unsynced + "; restore timer"},
		{"end of silence over staged push", []fact{answersPing, pushStaged}, "restore timer"},

		// 7. A master that advertises but cannot be reached.
		{"unreachable master", []fact{unreachable}, "force at 151"},
		{"forced priority makes up for weights", []fact{unreachable, func(in *Input) { in.Router.Priority = 70 }}, "force at 181"},
		{"a pair has no majority", []fact{unreachable, pair}, ""},
		{"takeover vrrp over unreachable", []fact{unreachable, plainVRRP}, ""},
		{"no fast takeover over unreachable", []fact{unreachable, noFast}, ""},
		{"lease over unreachable", []fact{unreachable, leased}, noLease},
		{"drain over unreachable", []fact{unreachable, given(drain)}, drained},
		{"no priority left above the master", []fact{unreachable, masterAt(254)}, ""},

		// 8. A second master.
		{"better master", []fact{master, found(peers.BetterMaster{Master: peer, Priority: 150})}, "yield to 150"},
		{"lease requested by a better member", []fact{master, leased, granted, requested(101)}, "until 14s; yield to 101"},
		{"lease requested by an equal member", []fact{master, leased, granted, requested(100)}, "until 14s"},
		{"lease requested, but not needed", []fact{master, requested(101)}, ""},
		{"adverts not sent", []fact{master, found(peers.SendFailed{Why: "denied"})}, "delivery: denied"},
		{"adverts not delivered", []fact{master, found(peers.Delivered{Peer: peer})}, "delivery: 10.0.0.2 does not receive them"},
		{"adverts delivered", []fact{found(peers.Delivered{Peer: peer, Yes: true})}, "delivery: ok"},
		{"peer has yielded", []fact{master, found(peers.PeerYielded{Peer: peer})}, "announce again"},

		// 9. A master that is deaf because of a fault that fails its clients too.
		{"a deaf master that fails clients", []fact{master, deafPeer(time.Hour, &hostFails)}, ""},
		{"a sound deaf master", []fact{master, deafPeer(0, &fitness.Facts{})}, undelivered},
		{"a deaf master of an older release", []fact{master, deafPeer(0, nil)}, undelivered},
		{"both fail clients", []fact{master, hostFault, deafPeer(0, &hostFails)},
			faulty + "; " + undelivered},
		{"a failed send over a faulty master", []fact{master, cannotSend, deafPeer(0, &hostFails)},
			undelivered},
		{"a replaced master gets time to yield", []fact{master, applied(healing), deafPeer(time.Second, nil)},
			""},
		{"but not for ever", []fact{master, applied(healing), deafPeer(replacedYieldsWithin, nil)},
			undelivered},
		{"a master needs the ping", []fact{master, unpinged(fitness.Facts{})}, ""},
		{"unless it fails clients", []fact{master, hostFault, unpinged(fitness.Facts{})},
			faulty + "; yield to 151"},
		{"and the other one does not", []fact{master, hostFault, unpinged(hostFails)}, faulty},
		{"nor has another fault", []fact{master, hostFault, unpinged(fitness.Facts{Ports: someName})},
			faulty},
		{"a faulty backup needs the ping", []fact{hostFault, unpinged(fitness.Facts{})}, faulty},
		{"but not from its successor", []fact{hostFault, replaced, unpinged(fitness.Facts{})},
			faulty + "; extend: 0s"},
		{"a faulty mute master yields to a worse one", []fact{master, hostFault, cannotSend,
			found(peers.BetterMaster{Master: peer, Priority: 50, Evidence: "seen"})},
			faulty + "; delivery: seen"},
		{"and then follows it", []fact{noMaster, hostFault, cannotSend, dropped(50)},
			faulty + "; extend: 0s"},
		{"a sound mute backup does not", []fact{noMaster, cannotSend, dropped(50)}, ""},

		// 10. A stall.
		{"a master continues after a stall", []fact{master, stalled, explicitFast}, ""},
		{"with automatic fast takeover it yields", []fact{master, stalled}, "yield after stall"},

		// 11. A master that reaches no host.
		{"it lowers its priority", []fact{master, isolated}, "advertise 2"},
		{"less so if it has served", []fact{master, isolated, incumbent}, "advertise 3"},
		{"not if the others could misread it", []fact{master, isolated, incumbent,
			func(in *Input) { in.Isolation.Unclear = true }}, ""},
		{"not for a VIP on lo", []fact{master, isolated, func(in *Input) { in.Isolation.Unannounced = true }}, ""},
		{"not if it would preempt at once", []fact{master, isolated, immediate}, ""},
		{"connection sync delays that", []fact{master, isolated, immediate,
			func(in *Input) { in.Contest.Own.Sync = fitness.Confirmed }}, "advertise 2"},
		{"not with plain VRRP", []fact{master, isolated, plainVRRP}, ""},
		{"not as the address owner", []fact{master, isolated, addressOwner}, "priority 255"},
		{"not beside another router", []fact{master, isolated,
			func(in *Input) { in.Settings.KnowsAll = false }}, ""},
		{"its backup does not preempt", []fact{func(in *Input) { in.Isolation.Owner = true }},
			"no preempt: the owner has lowered its priority only because it reaches no other host"},
	} {
		in := Input{Now: now,
			Settings: Settings{Name: "A", Priority: 100, Members: 2, AskPeers: true,
				DeadInterval: 300 * time.Millisecond, Auto: true},
			Router: Router{State: vrrp.Backup, Priority: 100, HasMaster: true, MasterPriority: 150}}
		for _, f := range tt.facts {
			f(&in)
		}
		if got := describe(Decide(&in), in.Now > now); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.rule, got, tt.want)
		}
	}
}

func stalled(in *Input) { in.Now += time.Minute }

func describe(d Decision, stalled bool) string {
	var words []string
	say := func(is bool, format string, args ...any) {
		if is {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	l := d.Constrain.Limits
	say(l.Forbid != "", "forbid: %s", l.Forbid)
	say(l.Forbid == "" && d.HoldUntil != never, "until %v", d.HoldUntil)
	say(l.NoPreempt != "", "no preempt: %s", l.NoPreempt)
	say(l.Resign != "", "resign: %s", l.Resign)
	say(l.YieldAfterStall && stalled, "yield after stall")
	say(l.Isolated != 0, "advertise %d", l.Isolated)
	say(d.Priority.Priority != 100, "priority %d", d.Priority.Priority)
	say(d.Force, "force at %d", d.Outbid)
	switch x := d.Constrain.Directive.(type) {
	case vrrp.Claim:
		say(true, "claim: %v", x.Reason)
	case vrrp.ExtendTimer:
		say(true, "extend: %v", x.Age)
	case vrrp.ShortenTimer:
		say(x.For == 0, "restore timer")
		say(x.For != 0, "shorten: boost %d", x.Priority)
	case vrrp.YieldTo:
		say(true, "yield to %d", x.Priority)
	case vrrp.Delivery:
		say(x.Failure == "", "delivery: ok")
		say(x.Failure != "", "delivery: %s", x.Failure)
	case vrrp.Reannounce:
		say(true, "announce again")
	}
	return strings.Join(words, "; ")
}
