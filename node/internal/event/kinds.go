package event

import "strings"

// EventKind names what has happened (Entry) or is wrong (Condition). Logs, the journal, status, the
// simulator and docs/reference/events.md use these words.
type EventKind string

// Subject is what the event is about: vrrp, check, config.
func (k EventKind) Subject() string {
	s, _, _ := strings.Cut(string(k), ".")
	return s
}

// IsNoise reports whether an event comes as often as its source likes, and ends no ownership.
func (k EventKind) IsNoise() bool {
	switch k.Subject() {
	case "check", "notify", "ipvs", "mail", "webhook", "path":
		return true
	}
	return k == EventVRRPRejected || k == EventVRRPUnknownVRID || k == EventVRRPLowerPriority
}

// All kinds. Each comment is the description in docs/reference/events.md.
const (
	// A user requested a change, which may have been refused. See clusterctl audit.
	EventAuditChange EventKind = "audit.change"
	// A bfd_instance is down: the neighbour or the path to it has failed.
	EventBFDDown EventKind = "bfd.down"
	// A bfd_instance is up.
	EventBFDUp EventKind = "bfd.up"
	// A certificate that the director depends on expires soon, or has expired.
	EventCertificateExpiry EventKind = "certificate.expiry"
	// A health check is skipped: its script cannot be started, its source address, port or interface is missing, or the
	// script policy forbids its target address or TLS files.
	EventCheckDisabled EventKind = "check.disabled"
	// A real server failed its health check.
	EventCheckDown EventKind = "check.down"
	// One attempt of a health check failed.
	EventCheckFailed EventKind = "check.failed"
	// A real server keeps recovering and failing again.
	EventCheckFlapping EventKind = "check.flapping"
	// The file of a FILE_CHECK is being updated again, or the agent of an AGENT_CHECK answers again.
	EventCheckHeard EventKind = "check.heard"
	// A real server fails this director's check but stays in service, because the other directors reach it.
	EventCheckOverruled EventKind = "check.overruled"
	// The health check results received from another director change too often.
	EventCheckRestless EventKind = "check.restless"
	// The file of a FILE_CHECK is not being updated, or the agent of an AGENT_CHECK does not answer.
	EventCheckSilent EventKind = "check.silent"
	// Health checks were suspended or resumed because of ha_suspend.
	EventCheckSuspended EventKind = "check.suspended"
	// A peer's shared check results cannot be read and are ignored.
	EventCheckUnreadable EventKind = "check.unreadable"
	// A real server passed its health check.
	EventCheckUp EventKind = "check.up"
	// A health check changed the weight of a real server.
	EventCheckWeight EventKind = "check.weight"
	// A former owner has stopped finishing its connections. The case says why.
	EventClientsDrained EventKind = "clients.drained"
	// After a planned move, the former owner has begun to finish its connections.
	EventClientsDraining EventKind = "clients.draining"
	// After a move, the new owner has reset the connections that still waited for the former one.
	EventClientsReleased EventKind = "clients.released"
	// The system clock was stepped.
	EventClockJumped EventKind = "clock.jumped"
	// A director's clock differs from the clocks of the other directors.
	EventClockSkewed EventKind = "clock.skewed"
	// A director was dropped from the cluster by clusterctl recover, but is still running.
	EventClusterGivenUp EventKind = "cluster.given-up"
	// A director has local changes, made with --local.
	EventClusterLocal EventKind = "cluster.local"
	// This director lost cluster quorum, or regained it.
	EventClusterNoQuorum EventKind = "cluster.no-quorum"
	// The upgrade from release 0.6.0 cannot finish until every director runs the new release.
	EventClusterUpgrading EventKind = "cluster.upgrading"
	// A worker applied a configuration.
	EventConfigApplied EventKind = "config.applied"
	// A director's own keepalived.conf has no new edit, but is not what runs, for example after a push.
	EventConfigDiffers EventKind = "config.differs"
	// A director's own keepalived.conf has an edit that is not in force.
	EventConfigEdited EventKind = "config.edited"
	// A worker rejected a configuration and keeps running the previous one.
	EventConfigFailed EventKind = "config.failed"
	// A new configuration renamed an instance.
	EventConfigRenamed EventKind = "config.renamed"
	// A daemon that runs under the name keepalived skipped an invalid line of its configuration.
	EventConfigSkipped EventKind = "config.skipped"
	// The value of a vrrp_track_file changed.
	EventFileValue EventKind = "file.value"
	// Connection sync is behind: some connections would break if this director took over.
	EventFlowsBehind EventKind = "flows.behind"
	// The initial connection sync is complete.
	EventFlowsCaught EventKind = "flows.caught"
	// The IPVS connection hash table is too small for the number of connections. Raise conn_tab_bits.
	EventFlowsCrowded EventKind = "flows.crowded"
	// This director has connections that are not synced to the others, and would break in a failover.
	EventFlowsUnsynced EventKind = "flows.unsynced"
	// An operation on this host failed and will be retried.
	EventHostError EventKind = "host.error"
	// The operation reported by host.error works again.
	EventHostRecovered EventKind = "host.recovered"
	// clusterd reverted changes that another program or a user made on this host.
	EventHostRepaired EventKind = "host.repaired"
	// The previous run of clusterd did not stop cleanly: it was killed, or the host crashed.
	EventHostUncleanStop EventKind = "host.unclean-stop"
	// clusterd was upgraded in place while this host held VIPs.
	EventHostUpgraded EventKind = "host.upgraded"
	// The IPVS table was changed outside clusterd and has been restored.
	EventIPVSDrift EventKind = "ipvs.drift"
	// The IPVS table cannot be read or written.
	EventIPVSError EventKind = "ipvs.error"
	// IPVS services were left in place for another load balancer daemon on this host.
	EventIPVSLeft EventKind = "ipvs.left"
	// The weight of a real server was lowered outside clusterd, as with ipvsadm, and stays so.
	EventIPVSLowered EventKind = "ipvs.lowered"
	// The kernel has no IPVS support.
	EventIPVSMissing EventKind = "ipvs.missing"
	// An earlier IPVS error has cleared.
	EventIPVSOK EventKind = "ipvs.ok"
	// The kernel rejected part of a virtual server.
	EventIPVSRefused EventKind = "ipvs.refused"
	// The event journal cannot be written to disk and is kept in memory only.
	EventJournalDisk EventKind = "journal.disk"
	// An interface changed state. VRRP reacts after the delay set in interface_up_down_delays.
	EventLinkDelayed EventKind = "link.delayed"
	// An interface is down.
	EventLinkDown EventKind = "link.down"
	// An interface keeps going down and up.
	EventLinkFlapping EventKind = "link.flapping"
	// Packet loss on the path to the owner of a VIP is high.
	EventLinkLoss EventKind = "link.loss"
	// The MAC address of an interface changed.
	EventLinkMAC EventKind = "link.mac"
	// An interface is up again.
	EventLinkUp EventKind = "link.up"
	// Notification mail cannot be delivered.
	EventMailFailed EventKind = "mail.failed"
	// A director's key was replaced.
	EventMemberRekeyed EventKind = "member.rekeyed"
	// A director was removed from the cluster.
	EventMemberRemoved EventKind = "member.removed"
	// A notify script finished.
	EventNotifyDone EventKind = "notify.done"
	// A notify script failed.
	EventNotifyFailed EventKind = "notify.failed"
	// A notify script has been running for 10 seconds.
	EventNotifySlow EventKind = "notify.slow"
	// Real servers that fail their checks are kept in service because of panic_threshold.
	EventPanicBegun EventKind = "panic.begun"
	// The panic_threshold setting no longer keeps any failed real server in service.
	EventPanicOver EventKind = "panic.over"
	// Clients fail on this director, or a check has found a fault that can make them fail.
	EventPathFinding EventKind = "path.finding"
	// The director announces a VIP by BGP.
	EventRouteAnnounced EventKind = "route.announced"
	// A script that the bgp block tracks for a VIP is failing.
	EventRouteCheckFailed EventKind = "route.check-failed"
	// A script that the bgp block tracks for a VIP has no recent result.
	EventRouteCheckStale EventKind = "route.check-stale"
	// The director asks the routers to prefer other directors for a VIP.
	EventRouteDemoted EventKind = "route.demoted"
	// The director has withdrawn its route for a VIP.
	EventRouteWithdrawn EventKind = "route.withdrawn"
	// The director's reason for not announcing a VIP has changed.
	EventRouteWithheld EventKind = "route.withheld"
	// A BGP session is established.
	EventBGPUp EventKind = "bgp.up"
	// A BGP session was lost, cannot be established, or ends because clusterd is stopping.
	EventBGPDown EventKind = "bgp.down"
	// This director's probes cannot reach a service on a VIP that another director owns.
	EventPathProbe EventKind = "path.probe"
	// The cluster port cannot be opened: it is in use, or this member's IP address is not configured on the host.
	EventPortAddress EventKind = "port.address"
	// The cluster port is flooded with connections that have no member key.
	EventPortFlood EventKind = "port.flood"
	// A client used one member's key under another member's name.
	EventPortImpostor EventKind = "port.impostor"
	// This director could not process a join request.
	EventPortJoin EventKind = "port.join"
	// A client connected with a director key that has been replaced.
	EventPortRekeyed EventKind = "port.rekeyed"
	// A removed director is still trying to connect.
	EventPortRemoved EventKind = "port.removed"
	// A client without a member key made a request that is reserved for members.
	EventPortStranger EventKind = "port.stranger"
	// A join request had an invalid token.
	EventPortToken EventKind = "port.token"
	// A client claimed to be a member, but its key is not in the member list.
	EventPortUnknown EventKind = "port.unknown"
	// A vrrp_track_process has too few running processes.
	EventProcessDown EventKind = "process.down"
	// A vrrp_track_process has enough running processes.
	EventProcessUp EventKind = "process.up"
	// A virtual server regained its service quorum.
	EventQuorumGained EventKind = "quorum.gained"
	// A virtual server lost its service quorum: the total weight of its healthy real servers is too low.
	EventQuorumLost EventKind = "quorum.lost"
	// A vrrp_script cannot be started and is ignored.
	EventScriptDisabled EventKind = "script.disabled"
	// A vrrp_script is failing.
	EventScriptDown EventKind = "script.down"
	// A built-in check of a vrrp_script cannot be run, so its last result stays in force.
	EventScriptStale EventKind = "script.stale"
	// A script has a command that stops keepalived but not clusterd.
	EventScriptStopsKeepalived EventKind = "script.stops-keepalived"
	// A vrrp_script is succeeding.
	EventScriptUp EventKind = "script.up"
	// An operator drained a real server. It receives no new connections.
	EventServerDrain EventKind = "server.drain"
	// The last connection of a draining real server has closed.
	EventServerDrained EventKind = "server.drained"
	// An operator put a real server into maintenance mode.
	EventServerMaint EventKind = "server.maint"
	// Drain or maintenance mode ended for a real server. Its health checks decide its state again.
	EventServerReady EventKind = "server.ready"
	// A virtual server's IP address is not assigned to any director.
	EventServiceAddress EventKind = "service.address"
	// A service listed in track_service is down: this director cannot reach enough real servers.
	EventServiceDown EventKind = "service.down"
	// A track_service is up: this director reaches the real servers.
	EventServiceUp EventKind = "service.up"
	// The state directory is not writable or is low on space.
	EventStoreDisk EventKind = "store.disk"
	// An instance entered the BACKUP state.
	EventVRRPBackup EventKind = "vrrp.backup"
	// Another host announces or answers for a VIP that this director owns.
	EventVRRPClaimed EventKind = "vrrp.claimed"
	// A configuration change was rejected for an instance.
	EventVRRPConfig EventKind = "vrrp.config"
	// A foreign VRRP router uses the same virtual_router_id.
	EventVRRPConflict EventKind = "vrrp.conflict"
	// This director took over from an owner that sends adverts but does not answer peers or pings.
	EventVRRPCutOff EventKind = "vrrp.cut-off"
	// The owner is alive, but this director does not receive its adverts.
	EventVRRPDeaf EventKind = "vrrp.deaf"
	// Split brain: two directors answer for a VIP at the same time.
	EventVRRPDouble EventKind = "vrrp.double"
	// Another host sends adverts from this director's IP address.
	EventVRRPDuplicate EventKind = "vrrp.duplicate"
	// An instance entered the FAULT state and cannot own its VIPs. The event gives the reason.
	EventVRRPFault EventKind = "vrrp.fault"
	// Adverts reach the interface, but this host's firewall or rp_filter drops them.
	EventVRRPFiltered EventKind = "vrrp.filtered"
	// A vrrp_sync_group changed state.
	EventVRRPGroup EventKind = "vrrp.group"
	// The cluster has repaired a VIP's delivery, or has paused its automatic failovers. See the keyword heal.
	EventVRRPHealing EventKind = "vrrp.healing"
	// An instance received a higher-priority advert but stays MASTER, because another instance decides
	// the election for the whole sync group.
	EventVRRPHigherPriority EventKind = "vrrp.higher-priority"
	// An instance is in the INIT state and has not started yet.
	EventVRRPInit EventKind = "vrrp.init"
	// The owner's advert interval differs from this director's setting.
	EventVRRPInterval EventKind = "vrrp.interval"
	// This director is MASTER, but has received nothing on the instance's interface since its start or fault.
	EventVRRPIsolated EventKind = "vrrp.isolated"
	// The owner's vrrp worker stalled, so its adverts were late.
	EventVRRPLapse EventKind = "vrrp.lapse"
	// VIPs were left in place because another VRRP daemon on this host owns them.
	EventVRRPLeft EventKind = "vrrp.left"
	// This director receives its own frames, because of a switch loop, a mirror port or a duplicate MAC address.
	EventVRRPLooped EventKind = "vrrp.looped"
	// Another director sent an advert with a lower priority, or reported that it has yielded the VIP.
	EventVRRPLowerPriority EventKind = "vrrp.lower-priority"
	// An instance entered the MASTER state and owns its VIPs.
	EventVRRPMaster EventKind = "vrrp.master"
	// The MAC address of an advert sender changed. The sender moved, or two hosts share its IP address.
	EventVRRPMoved EventKind = "vrrp.moved"
	// This director's adverts cannot be sent, or do not reach the other directors.
	EventVRRPMute EventKind = "vrrp.mute"
	// An instance with the "takeover quorum" setting cannot become the owner: it has no lease.
	EventVRRPNoLease EventKind = "vrrp.no-lease"
	// Another VRRP daemon is running on this host.
	EventVRRPOtherDaemon EventKind = "vrrp.other-daemon"
	// Another member advertises a different VIP list for the same instance.
	EventVRRPOtherList EventKind = "vrrp.other-list"
	// An operator ended a drain or a failover, or an automatic failover ended.
	EventVRRPOverrideEnded EventKind = "vrrp.override-ended"
	// The effective priority of an instance changed.
	EventVRRPPriority EventKind = "vrrp.priority"
	// An owner sent an advert with priority 0 to give up its VIPs.
	EventVRRPPriorityZero EventKind = "vrrp.priority-zero"
	// The vrrp worker crashed repeatedly, so this director does not preempt for a while.
	EventVRRPProbation EventKind = "vrrp.probation"
	// An advert failed validation.
	EventVRRPRejected EventKind = "vrrp.rejected"
	// VIPs were removed from this host because the vrrp worker cannot start.
	EventVRRPReleased EventKind = "vrrp.released"
	// A VIP, route or rule was removed outside clusterd and has been added again.
	EventVRRPRepair EventKind = "vrrp.repair"
	// The owner's host stopped answering pings, which starts a fast takeover.
	EventVRRPSilent EventKind = "vrrp.silent"
	// This director's vrrp worker cannot start, so clusterd removed the VIPs once another director took over.
	EventVRRPStandIn EventKind = "vrrp.stand-in"
	// An instance stopped and released its VIPs.
	EventVRRPStop EventKind = "vrrp.stop"
	// A VIP is configured on this host although this director is not its owner.
	EventVRRPStray EventKind = "vrrp.stray"
	// Strict mode makes the owner drop all packets for an instance's VIPs.
	EventVRRPStrict EventKind = "vrrp.strict"
	// Two routers both claim to be the address owner (priority 255). For split brain, see vrrp.double.
	EventVRRPTwoOwners EventKind = "vrrp.two-owners"
	// Other directors cannot resolve a VIP to its owner with ARP or neighbour discovery.
	EventVRRPUnfound EventKind = "vrrp.unfound"
	// This director receives the owner's adverts for only some instances of a sync group. The group does not
	// fail over.
	EventVRRPUnheard EventKind = "vrrp.unheard"
	// Adverts arrived for a virtual_router_id that is not in the configuration.
	EventVRRPUnknownVRID EventKind = "vrrp.unknown-vrid"
	// Preemption is postponed, for example until the initial connection sync is complete.
	EventVRRPWaits EventKind = "vrrp.waits"
	// The supervisor is stopped or hung, so a worker that dies is not restarted.
	EventWatchdogSilent EventKind = "watchdog.silent"
	// Notifications cannot be delivered to a webhook.
	EventWebhookFailed EventKind = "webhook.failed"
	// A worker process exited and was restarted.
	EventWorkerDied EventKind = "worker.died"
	// The cluster worker is running as root.
	EventWorkerRoot EventKind = "worker.root"
)
