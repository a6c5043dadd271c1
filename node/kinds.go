package node

import "strings"

// EventKind names what has happened (Entry) or is wrong (Condition). Logs, the journal, status, the
// simulator and docs/events.md use these words.
type EventKind string

// Subject is what the event is about: vrrp, check, config.
func (k EventKind) Subject() string {
	s, _, _ := strings.Cut(string(k), ".")
	return s
}

// IsNoise reports whether an event comes as often as its source likes, and ends no ownership.
func (k EventKind) IsNoise() bool {
	switch k.Subject() {
	case "check", "notify", "ipvs", "mail", "webhook":
		return true
	}
	return k == EventVRRPRejected || k == EventVRRPUnknownVRID || k == EventVRRPLowerPriority
}

// All kinds.
const (
	EventAuditChange EventKind = "audit.change" // somebody asked for a change, whether it was made or not: clusterctl audit
	// a bfd_instance is down: its neighbour is dead, or the way to it
	EventBFDDown EventKind = "bfd.down"
	EventBFDUp   EventKind = "bfd.up" // a bfd_instance is up
	// a script cannot be started, or a key not be read, for a check: it does not count
	EventCheckDisabled EventKind = "check.disabled"
	EventCheckDown     EventKind = "check.down"   // a real server does not answer as it should
	EventCheckFailed   EventKind = "check.failed" // one attempt of a check failed
	// a real server comes back and fails again and again
	EventCheckFlapping EventKind = "check.flapping"
	EventCheckHeard    EventKind = "check.heard" // the file of a FILE_CHECK is written again
	// the other directors reach a real server that this one does not
	EventCheckOverruled  EventKind = "check.overruled"
	EventCheckRestless   EventKind = "check.restless"   // one director's results change all the time
	EventCheckSilent     EventKind = "check.silent"     // nobody writes the file of a FILE_CHECK
	EventCheckSuspended  EventKind = "check.suspended"  // checks rest or go on, as ha_suspend has it
	EventCheckUnreadable EventKind = "check.unreadable" // another director's results cannot be read
	EventCheckUp         EventKind = "check.up"         // a real server answers
	EventCheckWeight     EventKind = "check.weight"     // a check gave a real server another weight
	EventClockJumped     EventKind = "clock.jumped"     // the wall clock was set
	EventClockSkewed     EventKind = "clock.skewed"     // a director's clock differs from the others'
	// a director that clusterctl recover gave up is alive
	EventClusterGivenUp EventKind = "cluster.given-up"
	EventConfigApplied  EventKind = "config.applied" // a worker runs another configuration
	// a worker refused a configuration and goes on with the old one
	EventConfigFailed EventKind = "config.failed"
	// an instance has another name than in the configuration before
	EventConfigRenamed EventKind = "config.renamed"
	EventFileValue     EventKind = "file.value" // a vrrp_track_file has another value
	// the kernel lacks connections that go through other directors, which would break here
	EventFlowsBehind EventKind = "flows.behind"
	// the kernel of a director that was started has the connections of all
	EventFlowsCaught EventKind = "flows.caught"
	// the kernel's table has too few rows for its connections
	EventFlowsCrowded EventKind = "flows.crowded"
	// something on this host failed and is tried again
	EventHostError     EventKind = "host.error"
	EventHostRecovered EventKind = "host.recovered" // it works again
	EventHostRepaired  EventKind = "host.repaired"  // what somebody else has changed there was put back
	// somebody else changed the IPVS table, which was repaired
	EventIPVSDrift EventKind = "ipvs.drift"
	EventIPVSError EventKind = "ipvs.error" // the IPVS table cannot be read or written
	// services were left to another program of this host
	EventIPVSLeft    EventKind = "ipvs.left"
	EventIPVSMissing EventKind = "ipvs.missing" // the kernel has no IPVS
	EventIPVSOK      EventKind = "ipvs.ok"      // the trouble with the IPVS table is over
	EventIPVSRefused EventKind = "ipvs.refused" // the kernel refuses a part of a service
	EventJournalDisk EventKind = "journal.disk" // the journal cannot be saved
	// an interface changed, which counts after its delay
	EventLinkDelayed   EventKind = "link.delayed"
	EventLinkDown      EventKind = "link.down"      // an interface does not work
	EventLinkFlapping  EventKind = "link.flapping"  // an interface goes down again and again
	EventLinkLoss      EventKind = "link.loss"      // many packets to the owner of an address get lost
	EventLinkMAC       EventKind = "link.mac"       // an interface has another Ethernet address
	EventLinkUp        EventKind = "link.up"        // an interface works again
	EventMailFailed    EventKind = "mail.failed"    // notification mail is not delivered
	EventMemberRekeyed EventKind = "member.rekeyed" // a director has another key
	EventMemberRemoved EventKind = "member.removed" // a director was removed from the cluster
	EventNotifyDone    EventKind = "notify.done"    // a notify script has ended
	EventNotifyFailed  EventKind = "notify.failed"  // a notify script failed
	EventNotifySlow    EventKind = "notify.slow"    // a notify script has been running for 10 seconds
	// real servers keep their clients although their checks fail: panic_threshold
	EventPanicBegun EventKind = "panic.begun"
	EventPanicOver  EventKind = "panic.over" // no real server needs that any more
	// the host does not have the address that other directors know, or another program has its port
	EventPortAddress EventKind = "port.address"
	EventPortFlood   EventKind = "port.flood" // very many connections without a member's key
	// the key of one member is used under another's name
	EventPortImpostor EventKind = "port.impostor"
	EventPortJoin     EventKind = "port.join" // a request to join could not be served
	// somebody calls with a key that a director had before
	EventPortRekeyed EventKind = "port.rekeyed"
	EventPortRemoved EventKind = "port.removed" // a removed director goes on calling
	// somebody without a member's key asks for what only members get
	EventPortStranger EventKind = "port.stranger"
	EventPortToken    EventKind = "port.token"   // a wrong join token was sent
	EventPortUnknown  EventKind = "port.unknown" // somebody calls with a key that no member has
	// a vrrp_track_process has not enough processes
	EventProcessDown  EventKind = "process.down"
	EventProcessUp    EventKind = "process.up"    // a vrrp_track_process has enough processes
	EventQuorumGained EventKind = "quorum.gained" // a service has its quorum again
	// a service has less live weight than its quorum
	EventQuorumLost EventKind = "quorum.lost"
	// a vrrp_script cannot be started and does not count
	EventScriptDisabled EventKind = "script.disabled"
	EventScriptDown     EventKind = "script.down"  // a vrrp_script fails
	EventScriptUp       EventKind = "script.up"    // a vrrp_script succeeds
	EventServerDrain    EventKind = "server.drain" // a real server gets no new clients, by order
	// the last connection of a real server that is being drained has ended
	EventServerDrained EventKind = "server.drained"
	EventServerMaint   EventKind = "server.maint" // a real server is out of service, by order
	EventServerReady   EventKind = "server.ready" // an order for a real server was taken back
	// nobody has the address of a service
	EventServiceAddress EventKind = "service.address"
	// this director alone does not reach the real servers of a track_service
	EventServiceDown EventKind = "service.down"
	// this director reaches the real servers of a track_service
	EventServiceUp EventKind = "service.up"
	// the state directory cannot be written or has too little room
	EventStoreDisk  EventKind = "store.disk"
	EventVRRPBackup EventKind = "vrrp.backup" // an instance waits behind another owner
	// another host says that it has an address of ours
	EventVRRPClaimed  EventKind = "vrrp.claimed"
	EventVRRPConfig   EventKind = "vrrp.config"   // a change of an instance was refused
	EventVRRPConflict EventKind = "vrrp.conflict" // somebody else uses the virtual_router_id
	// an owner gets nothing of what is sent to it, and this director has taken over
	EventVRRPCutOff EventKind = "vrrp.cut-off"
	EventVRRPDeaf   EventKind = "vrrp.deaf" // the owner lives, and this director does not hear it
	// two directors answer for an address at the same time
	EventVRRPDouble    EventKind = "vrrp.double"
	EventVRRPDuplicate EventKind = "vrrp.duplicate" // another host has the same Ethernet address
	// an instance can own nothing, for the reason given
	EventVRRPFault EventKind = "vrrp.fault"
	// adverts arrive on the interface and a packet filter drops them
	EventVRRPFiltered EventKind = "vrrp.filtered"
	EventVRRPGroup    EventKind = "vrrp.group" // a vrrp_sync_group changed its state
	// another director has a higher priority, and the sync group keeps the addresses
	EventVRRPHigherPriority EventKind = "vrrp.higher-priority"
	EventVRRPInit           EventKind = "vrrp.init" // an instance has not begun yet
	// the owner sends at another interval than this instance has
	EventVRRPInterval EventKind = "vrrp.interval"
	// the vrrp worker of an owner was stalled, and its adverts were late
	EventVRRPLapse EventKind = "vrrp.lapse"
	// addresses were left to another program of this host
	EventVRRPLeft   EventKind = "vrrp.left"
	EventVRRPLooped EventKind = "vrrp.looped" // our own frames come back
	// another director sent an advert with a lower priority
	EventVRRPLowerPriority EventKind = "vrrp.lower-priority"
	EventVRRPMaster        EventKind = "vrrp.master" // an instance became owner of its addresses
	// a sender of adverts has moved to another port or address
	EventVRRPMoved EventKind = "vrrp.moved"
	// adverts of this director do not leave it, or do not arrive
	EventVRRPMute EventKind = "vrrp.mute"
	// an instance would be owner, and may not without a lease: takeover quorum
	EventVRRPNoLease     EventKind = "vrrp.no-lease"
	EventVRRPOtherDaemon EventKind = "vrrp.other-daemon" // another VRRP program runs on this host
	// another member of the cluster runs an instance with other addresses
	EventVRRPOtherList EventKind = "vrrp.other-list"
	// the effective priority of an instance changed
	EventVRRPPriority     EventKind = "vrrp.priority"
	EventVRRPPriorityZero EventKind = "vrrp.priority-zero" // an owner said that it leaves
	// after crashes of the vrrp worker it takes no address from another owner for a while
	EventVRRPProbation EventKind = "vrrp.probation"
	EventVRRPRejected  EventKind = "vrrp.rejected" // an advert failed a check
	// addresses were taken away, as no vrrp worker can start
	EventVRRPReleased EventKind = "vrrp.released"
	EventVRRPRepair   EventKind = "vrrp.repair" // what somebody else removed was put back
	EventVRRPSilent   EventKind = "vrrp.silent" // the owner's host no longer answers pings
	// no vrrp worker can start, and somebody else has taken over the addresses
	EventVRRPStandIn EventKind = "vrrp.stand-in"
	// an instance gave up its addresses because it ends
	EventVRRPStop EventKind = "vrrp.stop"
	// an address of ours is in the kernel though this director is not its owner
	EventVRRPStray     EventKind = "vrrp.stray"
	EventVRRPTwoOwners EventKind = "vrrp.two-owners" // two directors have priority 255
	// other directors do not find an owner at its addresses
	EventVRRPUnfound EventKind = "vrrp.unfound"
	// the owner of an instance is not heard, and its sync group stays there
	EventVRRPUnheard EventKind = "vrrp.unheard"
	// adverts of a virtual router that the file does not have
	EventVRRPUnknownVRID EventKind = "vrrp.unknown-vrid"
	// a living owner of lower priority keeps its addresses for now, for the reason given
	EventVRRPWaits      EventKind = "vrrp.waits"
	EventWatchdogSilent EventKind = "watchdog.silent" // the parent process gives no sign of life
	EventWebhookFailed  EventKind = "webhook.failed"  // messages are not delivered by a webhook
	EventWorkerDied     EventKind = "worker.died"     // a worker process ended and was replaced
	EventWorkerRoot     EventKind = "worker.root"     // the cluster worker runs as root
)
