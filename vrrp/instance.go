package vrrp

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Instance is one virtual router on one host: the machine of RFC 9568 6.4 with a FAULT state.
// It is not safe for concurrent use. Make it with New.
//
// # Obligations of the caller
//
//  1. Call Step with Tick no earlier than Deadline and soon after; the next Step makes up for a missed one.
//  2. Before a Tick, hand in the packets that wait in the socket: they may show that the MASTER is alive.
//  3. Carry out the actions in order, each even if the one before failed. Payload of a Send is only read.
//  4. Hand in packets of this VRID only (see [Packet.VRID]), of the right interface, with the TTL that the IP header
//     has, and the payload cut to the IP total length: short Ethernet frames are padded. For AH (protocol 51) also Header.
//  5. Send with the packet's TTL and TOS 0xc0, without multicast loopback. A packet with a Header goes out with it (IP_HDRINCL).
//  6. Report faults (link, address, scripts) with SetFaults before Startup; an instance without a source
//     address is in FAULT automatically. Report sums of weights with SetPriority, also after a Reconfigure.
//  7. Acquire and Release may repeat; both must succeed when there is nothing to do.
//  8. Report with a [Delivery] when adverts cannot be sent, and when one could be sent again.
//  9. Limit the logging of Notes: anyone on the segment can cause them. [Counters] counts all of them.
type Instance struct {
	dialect            // this router's own advert format
	others  []*dialect // see SetDialects
	members SetMembers
	prio    uint8 // effective
	src     netip.Addr
	causes  []FaultCause // from SetFaults
	bad     error        // from Validate
	limits  Limits

	state      State
	now        time.Duration
	last       lastTransition
	facts      Facts // of the transition that is under way
	master     netip.Addr
	masterInt  time.Duration // Active_Adver_Interval: ours, or learned (v3)
	masterPrio uint8         // in the latest advert of master

	startAt   timer // INIT: the end of a startup delay
	backup    backupState
	pending   pendingClaim
	active    masterState
	delivery  delivery
	twoOwners ownerConflict

	advertHeard timer // the last advert of any other MASTER
	announced   timer // the last announcement of this router
	advertSent  timer // the last advert of this router

	group      *SyncGroup // nil if it is in none
	groupFault string     // another member is in FAULT
	refuted    bool       // a lower priority was answered with announcements in this Step

	rx        received
	ipID      uint16    // AH
	sequences sequences // auth_hmac

	cause, ownIDs uint64
	actions, idle []Action
	counters      Counters
}

type lastTransition struct {
	at     time.Duration
	reason Reason
	detail string
}

// masterState is reset at every transition.
type masterState struct {
	advertAt  timer
	secondAt  timer // the second block of announcements
	lowerAt   timer // the block after a lower priority was heard
	refreshAt timer
	resignAt  timer // the next priority 0, see Limits.Resign
	// regularAt repeats the announcements of a fast takeover when plain VRRP would send its first ones. The network
	// may still have been recovering from the fault.
	regularAt timer

	answers     int // adverts sent out of turn since answersFrom
	answersFrom time.Duration
	lowerGARPAt timer // no further block for a lower priority before this instant
	answeredAt  timer // no further answer to an old sequence number before this instant
	contest     contest
}

// received is the packet that is being handled.
type received struct {
	Advert
	ah        AH
	format    *dialect // that it matched
	otherList error    // how the address list differs, if the sender is a member
}

// Counters count since New.
type Counters struct {
	AdvertsSent          uint64 // all, priority 0 included
	AdvertsReceived      uint64 // those that passed every check
	BecameMaster         uint64
	ReleasedMaster       uint64
	PriorityZeroSent     uint64
	PriorityZeroReceived uint64
	// received v3 IPv4 adverts with the RFC 9568 checksum; the others have the pseudo-header
	ChecksumMessageOnly uint64
	ChecksumOldUnicast  uint64 // received v3 IPv4 unicast adverts with the old_unicast_checksum
	Rejected            [numRejectReasons]uint64
}

// New returns an instance in Init. Configurations are checked where they are read; should Validate
// refuse this one all the same, the instance stays in FAULT with ReasonBadConfig, for its
// neighbours in the same process must go on.
func New(cfg Config) *Instance {
	i := &Instance{state: Init, prio: cfg.Priority, bad: Validate(cfg)}
	i.use(cfg)
	i.masterInt = cfg.AdvertInt
	return i
}

// State returns the state; it changes only inside Step.
func (i *Instance) State() State { return i.state }

// Priority returns the effective priority.
func (i *Instance) Priority() uint8 { return i.prio }

// Master returns the owner now known: ourselves when MASTER, invalid when nobody was heard.
func (i *Instance) Master() netip.Addr { return i.master }

// MasterPriority returns the priority in the latest advert of the owner that a backup hears; 0 in
// any other state (keepalived 2.2.7, measured).
func (i *Instance) MasterPriority() uint8 {
	if i.state != Backup || !i.master.IsValid() {
		return 0
	}
	return i.masterPrio
}

// MasterInterval returns the owner's interval: ours, or learned (version 3).
func (i *Instance) MasterInterval() time.Duration { return i.masterInt }

// Sequence returns the highest sequence number that was sent or heard with auth_type AH.
func (i *Instance) Sequence() uint32 { return i.seq }

// Config returns the configuration in force; its slices must not be changed.
func (i *Instance) Config() Config { return i.cfg }

// Counters returns a copy.
func (i *Instance) Counters() Counters { return i.counters }

// LastReason returns why the last transition happened, zero before the first; in Fault the cause
// that holds now.
func (i *Instance) LastReason() Reason { return i.last.reason }

// Since returns when the last transition happened.
func (i *Instance) Since() time.Duration { return i.last.at }

// Faults returns what keeps the instance from electing, first the one reported. A missing
// or unfit source address counts as a fault of its own.
func (i *Instance) Faults() []FaultCause {
	if f := i.ownFaults(); len(f) > 0 || i.groupFault == "" {
		return f
	}
	return []FaultCause{{ReasonGroup, i.groupFault}}
}

func (i *Instance) ownFaults() []FaultCause {
	if i.bad != nil {
		return append([]FaultCause{{ReasonBadConfig, oneLine(i.bad)}}, i.causes...)
	}
	if len(i.causes) > 0 {
		return i.causes
	}
	if i.lacksKeys() {
		return []FaultCause{{ReasonBadConfig,
			"the cluster's advert signing keys have not arrived yet"}}
	}
	if !i.src.IsValid() {
		return []FaultCause{{ReasonNoAddress, "the interface has no IP address to send adverts from"}}
	}
	if i.src.Is4() == i.cfg.ip6() {
		of := "IPv4"
		if len(i.cfg.Addrs) > 0 {
			of = i.cfg.Addrs[0].String()
		}
		return []FaultCause{{ReasonNoAddress, fmt.Sprintf(
			"source address %v is not in the same address family as %s",
			i.src, of)}}
	}
	return nil
}

// Ready returns what to do now, in order, and forgets it. The slice is valid until the next Ready.
func (i *Instance) Ready() []Action {
	out := i.actions
	i.actions, i.idle = i.idle[:0], out
	return out
}

// StepCause is Step with an identity for what caused the event: every Transition in it carries the
// id, so that the log, a notify script and the transitions of other instances can be told to be one
// story. 0 lets the instance number its transitions itself, from 1; a caller gives ids always or
// never.
func (i *Instance) StepCause(now time.Duration, ev Event, cause uint64) {
	i.cause = cause
	i.Step(now, ev)
	i.cause = 0
}

// Step takes one input. now never runs backwards (an earlier one counts as the latest seen).
// The event comes before the timers that are due: an advert that waited in a socket while the
// process was busy still keeps a BACKUP from taking over.
func (i *Instance) Step(now time.Duration, ev Event) {
	i.now = max(i.now, now)
	if i.expired(i.now) {
		i.stepDownExpired()
	}
	switch e := ev.(type) {
	case Tick:
	case Receive:
		i.receive(e.Packet)
	case Startup:
		i.startup(e)
	case Shutdown:
		i.startAt.clear()
		i.leave(Init, ReasonShutdown, "the instance is stopped")
	case SetFaults:
		i.causes = slices.Clone(e.Faults)
		i.updateFaults()
	case SetSource:
		i.setSource(e.Addr)
	case SetPriority:
		i.setPriority(e)
	case Constrain:
		i.constrain(e)
	case SetAlternates:
		i.cfg.AltAddrs = cloneLists(e.Lists)
	case SetDialects:
		i.setDialects(e)
	case SetMembers:
		i.members = SetMembers{slices.Clone(e.Addrs), e.Only, e.Overlap}
	case SetKeys:
		i.setKeys(e)
	case SetClock:
		i.sequences.epoch = e.Unix - i.now
		if e.Signed != 0 {
			i.sequences.signed = e.Signed - i.now
		}
	case Reassert:
		if i.state == Master {
			i.advertiseNow()
		}
	case Reconfigure:
		i.reconfigure(e.Config, e.Keep)
	}
	i.runTimers()
}

func (i *Instance) startup(e Startup) {
	if i.state != Init {
		i.seq = max(i.seq, e.Sequence)
		return
	}
	if e.Delay > 0 && !e.Adopt {
		if !i.startAt.on {
			i.startAt.set(i.now + e.Delay)
		}
		return
	}
	i.startAt.clear()
	if f := i.Faults(); len(f) > 0 {
		i.push(Release{}) // what a killed predecessor left behind
		i.transition(Fault, f[0].Reason, f[0].Detail)
		return
	}
	if e.Adopt {
		i.seq = max(i.seq, e.Sequence)
		if e.Listened > 0 {
			i.becomeMaster(ReasonMasterDown, "no advert from any router for "+inWords(e.Listened)+
				"; the VIPs were still on this host from before the restart")
			return
		}
		i.becomeMaster(ReasonStartup, "the VIPs are still on this host")
		return
	}
	i.elect(ReasonStartup, "")
	if i.state == Backup && e.Listened > 0 { // one interval remains for adverts that have not been read
		i.backup.downBase -= min(e.Listened, i.masterDown(i.masterInt)-i.masterInt)
		i.backup.heard = i.backup.downBase
		i.rearmDown()
	}
}

// elect enters MASTER as owner, or BACKUP (RFC 9568 6.4.1).
func (i *Instance) elect(r Reason, detail string) {
	owner := "priority 255"
	if detail != "" {
		owner += ", " + detail
	}
	if i.prio == PriorityOwner && i.group == nil {
		i.becomeMaster(ReasonOwner, owner)
		return
	}
	if i.state == Init {
		i.push(Release{})
	}
	// also with state MASTER, and in a sync group: keepalived 2.2.7 waits as long (measured)
	i.enterBackup(r, detail)
	if i.prio == PriorityOwner {
		i.claim(ReasonOwner, Facts{}, owner)
	}
}

// leave goes to Init or Fault. A MASTER says priority 0, so that the next one needs to wait
// for a skew time only (RFC 9568 6.4.3).
func (i *Instance) leave(to State, r Reason, detail string) {
	if i.state == to || i.state == Init {
		return
	}
	if i.state == Master {
		i.sendStop()
		i.push(Release{})
	}
	i.master = netip.Addr{}
	i.clearTimers()
	i.masterInt = i.cfg.AdvertInt
	i.delivery.failure, i.delivery.undelivered = "", false // of the past, when it is back
	i.ownAgain()
	i.transition(to, r, detail)
}

func (i *Instance) updateFaults() {
	f := i.Faults()
	switch {
	case i.state == Init:
	case i.state == Fault && len(f) > 0:
		i.last.reason, i.last.detail = f[0].Reason, f[0].Detail // what holds us now
	case i.state == Fault:
		i.elect(ReasonFaultCleared, "after: "+i.last.detail)
	case len(f) > 0:
		i.leave(Fault, f[0].Reason, f[0].Detail)
	}
}

func (i *Instance) setSource(ip netip.Addr) {
	if ip == i.src {
		return
	}
	i.src = ip
	i.encodeAnew()
	wasMaster := i.state == Master
	i.updateFaults()
	if wasMaster && i.state == Master {
		i.master = ip
		i.advertiseNow()
	}
}

func (i *Instance) setPriority(e SetPriority) {
	p := max(e.Priority, 1)
	if i.twoOwners.gaveWay {
		return // 255 never changes by weights, and is given back in time
	}
	if i.cfg.Priority != PriorityOwner {
		p = min(p, PriorityOwner-1) // 255 is no result of weights
	}
	if p == i.prio {
		return
	}
	detail := fmt.Sprintf("%d -> %d", i.prio, p)
	if e.Detail != "" {
		detail += ": " + e.Detail
	}
	facts := Facts{Ours: p, Theirs: i.prio}
	i.changePriority(p)
	i.push(Note{Kind: NotePriority, Detail: detail, Facts: facts})
}

// reconsider keeps an owner that was about to be pre-empted when our priority has just fallen to
// its own or below, or when it is to be left alone: its last advert counts as accepted. Otherwise
// we would claim the addresses, only to be refuted.
func (i *Instance) reconsider() {
	if !i.backup.lowerFrom.IsValid() || i.backup.lowerPrio < i.prio && !i.mustSpare() || i.backup.zeroFrom.IsValid() {
		return
	}
	i.master, i.backup.heard, i.backup.downBase = i.backup.lowerFrom, i.backup.lowerSeen, i.backup.lowerSeen
	i.backup.lowerFrom, i.pending.on = netip.Addr{}, false
}

// changePriority recomputes what depends on it. A MASTER keeps its rhythm, the next advert tells.
func (i *Instance) changePriority(p uint8) {
	old := i.prio
	i.prio = p
	i.encodeAnew()
	if i.state == Backup {
		if p == PriorityOwner && old != PriorityOwner {
			i.claim(ReasonOwner, Facts{}, fmt.Sprintf("priority 255, was %d", old))
			return
		}
		i.reconsider()
		i.rearmDown()
	}
}

func (i *Instance) reconfigure(cfg Config, keep bool) {
	if err := Validate(cfg); err != nil {
		i.push(Note{Kind: NoteConfig, Detail: oneLine(err)})
		return
	}
	if i.bad != nil {
		i.bad = nil
		i.prio, i.masterInt = cfg.Priority, cfg.AdvertInt
		i.use(cfg)
		i.updateFaults()
		return
	}
	old := i.cfg
	prio := cfg.Priority
	switch {
	case i.twoOwners.gaveWay && prio == PriorityOwner:
		prio = i.prio
	case prio != PriorityOwner && old.Priority != PriorityOwner:
		// Keep what weights added or took; SetPriority follows if they changed too.
		prio = uint8(min(max(int(prio)+int(i.prio)-int(old.Priority), 1), PriorityOwner-1))
	default:
		i.twoOwners.gaveWay = false
	}
	if detail := newIdentity(old, cfg); detail != "" && i.state != Init && (!keep || old.ip6() != cfg.ip6()) {
		i.leave(Init, ReasonShutdown, detail)
		i.use(cfg)
		i.prio = prio
		i.masterInt = cfg.AdvertInt
		i.startup(Startup{})
		return
	}
	i.use(cfg)
	switch {
	case i.state == Backup && i.master.IsValid() && keep:
		// until the owner's next advert: it may be late with its change
		i.masterInt = max(i.masterInt, cfg.AdvertInt)
	case cfg.Version == 2 || i.state != Backup || i.masterInt == old.AdvertInt:
		i.masterInt = cfg.AdvertInt
	default: // learned; the bound may have moved
		i.masterInt = boundInterval(i.masterInt, cfg.AdvertInt)
	}
	wasMaster := i.state == Master
	i.changePriority(prio)
	if wasMaster {
		i.advertiseNow()
		i.push(Acquire{})
		if len(old.Addrs) != len(cfg.Addrs) || !sameAddrs(old.Addrs, cfg.Addrs) {
			i.announceBlock()
		}
		if old.GARP.MasterRefresh != cfg.GARP.MasterRefresh {
			i.armRefresh()
		}
	}
}

// newIdentity says in what the two configurations are different virtual routers to everybody else.
func newIdentity(old, cfg Config) string {
	switch {
	case old.VRID != cfg.VRID:
		return fmt.Sprintf("virtual_router_id %d -> %d", old.VRID, cfg.VRID)
	case old.Version != cfg.Version:
		return fmt.Sprintf("version %d -> %d", old.Version, cfg.Version)
	case old.ip6() != cfg.ip6():
		return "address family changed"
	}
	return ""
}
