package problem

import "slices"

// The codes of problems that api/health detects. A condition that a director reports has its event kind as code.
const (
	Unreachable      Code = "member.unreachable"
	Unreached        Code = "member.unreached"
	Isolated         Code = "member.isolated"
	RemovedMember    Code = "member.removed"
	Dropped          Code = "member.dropped"
	Cloned           Code = "member.cloned"
	Moved            Code = "member.moved"
	OldAddress       Code = "config.old-address"
	Refused          Code = "member.refused"
	Alone            Code = "member.alone"
	Drained          Code = "member.drained"
	Finishing        Code = "clients.draining"
	CannotFinish     Code = "clients.no-path"
	NoQuorum         Code = "cluster.no-quorum"
	FewMembers       Code = "cluster.few-members"
	Skew             Code = "clock.skewed"
	StoreClosed      Code = "store.closed"
	StoreCredentials Code = "store.credentials"
	StoreInvalid     Code = "store.invalid"
	Unconfigured     Code = "config.none"
	Provisional      Code = "config.provisional"
	NotApplied       Code = "config.failed"
	Behind           Code = "config.behind"
	WorkerHung       Code = "worker.hung"
	CrashLoop        Code = "worker.crash-loop"
	WorkerStalled    Code = "worker.stalled"
	NoOwner          Code = "vrrp.no-owner"
	TwoOwners        Code = "vrrp.double"
	VIPMissing       Code = "vrrp.vip-missing"
	ForeignOwner     Code = "vrrp.foreign-owner"
	Unconfirmed      Code = "vrrp.unconfirmed"
	Moving           Code = "vrrp.moving"
	OwnerCheck       Code = "vrrp.owner-check"
	Fault            Code = "vrrp.fault"
	Lowered          Code = "vrrp.priority"
	ManualFailover   Code = "vrrp.failover"
	NoPrimary        Code = "primary.none"
	SeveralPrimaries Code = "primary.several"
	NoServers        Code = "lvs.no-servers"
	ServersDown      Code = "lvs.servers-down"
	PartialView      Code = "lvs.partial-view"
	ServerOverride   Code = "lvs.override"
	Homeless         Code = "service.address"
	SessionDown      Code = "bgp.down"
	Demoted          Code = "route.demoted"
	Withheld         Code = "route.withheld"
	RouteDrained     Code = "route.drained"
	NoRoute          Code = "route.withdrawn"
	RouteCheck       Code = "route.check-failed"
	RouteUnserved    Code = "route.unserved"
)

// Spec is how all views treat the problems of one code.
type Spec struct {
	Code   Code
	Worst  Severity // where it is detected, the evidence decides whether it is that bad
	Impact Impact   // of a warning; a critical problem affects clients, except for certificate.expiry
	flags  flags
	Title  string
	// Explains lists the codes that follow from this one, if they concern the same subject or director.
	Explains []Code
}

type flags uint8

const (
	notifies  flags = 1 << iota
	asService       // the alerts about the service and each of its real servers cover it
	rollsBack
)

// Notifies reports whether a warning or worse causes an alert.
func (s Spec) Notifies() bool { return s.flags&(notifies|asService) != 0 }

// AsService reports whether the alerts about a service and its real servers replace the problem's own.
func (s Spec) AsService() bool { return s.flags&asService != 0 }

// RollsBack reports whether the problem ends a push that brought it. docs/operate.md has the exemptions.
func (s Spec) RollsBack() bool { return s.flags&rollsBack != 0 }

// Lookup returns the row of a code. An unknown code, from a later release, gets the cautious treatment.
func Lookup(c Code) Spec {
	if at := slices.IndexFunc(table, func(s Spec) bool { return s.Code == c }); at >= 0 {
		return table[at]
	}
	return Spec{c, Critical, Redundancy, notifies | rollsBack, string(c), nil}
}

// All returns the table.
func All() []Spec { return slices.Clone(table) }

var table = []Spec{
	{"bfd.down", Warning, Redundancy, notifies, "a tracked BFD session is down", nil},
	{"bgp.down", Warning, Redundancy, notifies | rollsBack, "a BGP session, or its BFD, is down", nil},
	{"certificate.expiry", Critical, Management, notifies, "a certificate expires soon, or has expired", nil},
	{"check.disabled", Warning, Clients, notifies, "a health check cannot run", nil},
	{"check.flapping", Warning, Clients, notifies, "a real server keeps failing and recovering", nil},
	{"check.overruled", Warning, Redundancy, notifies, "a real server fails only this director's check", nil},
	{"check.restless", Warning, Management, notifies, "a peer's check results change too often", nil},
	{Finishing, Remark, NoImpact, 0, "a former owner is finishing its connections", nil},
	{CannotFinish, Remark, NoImpact, 0, "drain_connections would not work for a move to a director", nil},
	{"clock.skewed", Warning, Management, notifies, "a director's clock is off", nil},
	{"cluster.few-members", Remark, NoImpact, 0, "the cluster cannot lose a member", nil},
	{"cluster.given-up", Warning, Redundancy, notifies, "a dropped director is still running", nil},
	{"cluster.local", Warning, Management, notifies, "a director has local changes", nil},
	{"cluster.no-quorum", Warning, Management, notifies, "there is no cluster quorum",
		[]Code{"flows.behind", "flows.unsynced", "member.unreached"}},
	{"cluster.upgrading", Warning, Management, notifies, "the upgrade from 0.6.0 is unfinished", nil},
	{"config.behind", Warning, Management, notifies, "a director runs an older generation", nil},
	{"config.differs", Remark, NoImpact, 0, "a director's keepalived.conf is not what runs", nil},
	{"config.edited", Warning, Management, notifies, "an edit of a director's keepalived.conf is not in force", nil},
	{"config.failed", Warning, Management, notifies, "a director cannot run the active generation",
		[]Code{"config.behind"}},
	{"config.none", Remark, NoImpact, 0, "nothing has been pushed yet", nil},
	{"config.old-address", Warning, Redundancy, notifies,
		"unicast settings have a director's former address", nil},
	{"config.provisional", Remark, NoImpact, 0, "the active generation can still be rolled back", nil},
	{"config.skipped", Warning, Management, notifies, "an invalid line of the configuration is skipped", nil},
	{"flows.behind", Warning, Redundancy, notifies, "connection sync is behind", nil},
	{"flows.crowded", Remark, NoImpact, 0, "the IPVS connection table is too small", nil},
	{"flows.unsynced", Warning, Redundancy, notifies, "some connections are not synced", nil},
	{"host.error", Warning, Redundancy, notifies, "an operation on the host fails", nil},
	{"host.repaired", Remark, NoImpact, 0, "clusterd reverted changes on the host", nil},
	{"host.unclean-stop", Remark, NoImpact, 0, "clusterd did not stop cleanly", nil},
	{"ipvs.drift", Warning, Clients, notifies, "another program keeps changing the IPVS table", nil},
	{"ipvs.error", Warning, Clients, notifies, "the IPVS table cannot be read or written", nil},
	{"ipvs.lowered", Warning, Clients, notifies, "a real server's weight was lowered with ipvsadm", nil},
	{"ipvs.missing", Critical, Redundancy, notifies, "the kernel has no IPVS", []Code{"path.probe"}},
	{"ipvs.refused", Critical, Clients, notifies | rollsBack, "the kernel rejects a service or real server",
		[]Code{"path.probe"}},
	{"journal.disk", Warning, Management, notifies, "the journal cannot be saved", nil},
	{"link.flapping", Warning, Redundancy, notifies, "an interface keeps going down", nil},
	{"link.loss", Warning, Clients, notifies, "packets to the owner are lost", []Code{"member.unreachable"}},
	{"lvs.no-servers", Critical, Clients, asService | rollsBack, "a service has no real server, or lost its service quorum",
		[]Code{"path.probe"}},
	{"lvs.override", Remark, NoImpact, 0, "a real server has an override", nil},
	{"lvs.partial-view", Warning, Clients, notifies, "an active-active director reaches fewer real servers than others",
		nil},
	{"lvs.servers-down", Warning, Redundancy, asService | rollsBack, "some real servers are down", nil},
	{"mail.failed", Remark, NoImpact, 0, "mail cannot be delivered", nil},
	{"member.alone", Warning, Redundancy, notifies, "a recovery has left only one director", nil},
	{"member.cloned", Warning, Management, notifies, "a second host has a member's key", nil},
	{"member.drained", Remark, NoImpact, 0, "a director is drained", nil},
	{"member.dropped", Warning, Redundancy, notifies, "a director must rejoin after a recovery",
		[]Code{"cluster.given-up"}},
	{"member.isolated", Critical, Clients, notifies, "this director hears no other member", nil},
	{"member.moved", Warning, Management, notifies, "other members lack this director's new address", nil},
	{"member.refused", Warning, Management, notifies, "a member's messages are rejected", nil},
	{"member.removed", Warning, Management, notifies, "this director was removed from the cluster", nil},
	{"member.unreachable", Critical, Redundancy, notifies, "a member does not answer",
		[]Code{"member.unreached", "vrrp.cut-off", "vrrp.unconfirmed"}},
	{"member.unreached", Warning, Management, notifies, "other members cannot connect to a member", nil},
	{"notify.failed", Warning, Redundancy, notifies, "a notify script failed", nil},
	{"notify.slow", Remark, NoImpact, 0, "a notify script is slow", nil},
	{"path.finding", Warning, Clients, notifies, "clients fail, or a fault of the host or its link can make them fail",
		[]Code{"link.loss", "member.unreached"}},
	{"path.probe", Critical, Clients, notifies, "test connections through a VIP fail", nil},
	{"port.address", Warning, Management, notifies, "the cluster port cannot be opened", nil},
	{"port.flood", Warning, Management, notifies, "the cluster port is flooded", nil},
	{"port.impostor", Warning, Management, notifies, "a member's key is used under another name", nil},
	{"port.join", Warning, Management, notifies, "join requests fail", nil},
	{"port.rekeyed", Warning, Management, notifies, "a replaced key is still in use", nil},
	{"port.removed", Warning, Management, notifies, "a removed director still connects", nil},
	{"port.stranger", Warning, Management, notifies, "a client without a key makes requests", nil},
	{"port.token", Warning, Management, notifies, "join requests have invalid tokens", nil},
	{"port.unknown", Warning, Management, notifies, "a client claims to be a member", nil},
	{"primary.none", Critical, Clients, notifies | rollsBack, "a primary script passes on no director",
		[]Code{"vrrp.no-owner", "vrrp.fault", "path.probe"}},
	{"primary.several", Critical, Clients, notifies | rollsBack, "a primary script passes on several directors",
		[]Code{"vrrp.no-owner"}},
	{"route.check-failed", Warning, Redundancy, notifies, "a director fails a script that a route depends on", nil},
	{"route.check-stale", Warning, Redundancy, notifies, "a script that a route depends on has no recent result", nil},
	{"route.demoted", Warning, Redundancy, notifies, "a director has no active route for a VIP", nil},
	{"route.unserved", Critical, Clients, notifies, "every director that announces a VIP fails its script", nil},
	{"route.withdrawn", Critical, Clients, notifies | rollsBack, "no director announces a VIP", nil},
	{RouteDrained, Warning, Redundancy, notifies, "all directors are drained, and have withdrawn a route", nil},
	{"route.withheld", Warning, Redundancy, notifies, "a route has not reached a router yet", nil},
	{"script.disabled", Warning, Redundancy, notifies, "a tracked script cannot be started", nil},
	{"script.stale", Warning, Redundancy, notifies, "a built-in check cannot be run, so its result is old", nil},
	{"script.stops-keepalived", Warning, Redundancy, notifies, "a script stops keepalived, not clusterd", nil},
	{"service.address", Warning, Clients, notifies, "no director holds a service's address", nil},
	{"store.closed", Warning, Management, notifies, "a director's store is not open", []Code{"config.behind"}},
	{StoreCredentials, Warning, Management, notifies, "a director's etcd credentials no longer work",
		[]Code{"config.behind"}},
	{"store.disk", Warning, Management, notifies, "the state directory is full or damaged",
		[]Code{"journal.disk", "config.failed", "store.closed"}},
	{"store.invalid", Warning, Management, notifies, "the store skipped an invalid entry", nil},
	{"vrrp.claimed", Critical, Clients, notifies | rollsBack, "another host answers for a VIP", nil},
	{"vrrp.conflict", Critical, Redundancy, notifies | rollsBack, "a foreign router uses the same VRID",
		[]Code{"vrrp.claimed"}},
	{"vrrp.cut-off", Warning, Redundancy, notifies, "a director took over from an unreachable owner", nil},
	{"vrrp.deaf", Warning, Redundancy, notifies, "a backup receives no adverts", nil},
	{"vrrp.double", Critical, Clients, notifies | rollsBack, "a VIP has, or had, two owners", []Code{"vrrp.claimed"}},
	{"vrrp.duplicate", Critical, Clients, notifies | rollsBack, "another host uses a director's IP address", nil},
	{"vrrp.failover", Remark, NoImpact, 0, "a manual failover is in effect", nil},
	{"vrrp.fault", Warning, Redundancy, notifies | rollsBack, "an instance is in FAULT", []Code{"bfd.down"}},
	{"vrrp.filtered", Critical, Redundancy, notifies | rollsBack, "a director's firewall drops adverts",
		[]Code{"vrrp.deaf", "vrrp.claimed"}},
	{"vrrp.foreign-owner", Critical, Clients, notifies, "a router outside the cluster owns a VIP", nil},
	{"vrrp.healing", Warning, Redundancy, notifies, "the cluster has moved a VIP away from an owner that failed clients", nil},
	{"vrrp.isolated", Remark, NoImpact, 0,
		"an owner reaches no other host, and advertises a low priority", nil},
	{"vrrp.looped", Warning, Redundancy, notifies, "a director receives its own frames", nil},
	{"vrrp.moved", Warning, Redundancy, notifies, "an advert sender's MAC address alternates", nil},
	{"vrrp.moving", Warning, Clients, notifies, "a VIP is moving", nil},
	{"vrrp.mute", Warning, Redundancy, notifies, "a director's adverts do not get through", []Code{"vrrp.deaf"}},
	{"vrrp.no-lease", Warning, Redundancy, notifies, "a director has no lease, or cannot enforce it", nil},
	{"vrrp.no-owner", Critical, Clients, notifies | rollsBack, "a VIP has no owner",
		[]Code{"vrrp.fault", "vrrp.no-lease", "path.probe"}},
	{"vrrp.other-daemon", Warning, Redundancy, notifies, "another VRRP daemon runs on a director", nil},
	{"vrrp.other-list", Warning, Redundancy, notifies, "a member advertises other VIPs", nil},
	{"vrrp.owner-check", Critical, Clients, notifies | rollsBack, "a check fails on the owner, and the VIP stays",
		[]Code{"path.probe"}},
	{"vrrp.priority", Warning, Redundancy, notifies, "a tracker lowers a director's priority", nil},
	{"vrrp.probation", Warning, Redundancy, notifies, "preemption is off after crashes", nil},
	{"vrrp.repair", Warning, Clients, notifies, "another program keeps removing a VIP", nil},
	{"vrrp.stray", Critical, Clients, notifies | rollsBack, "a backup has the VIP", nil},
	{"vrrp.strict", Warning, Clients, notifies, "strict mode drops all packets for a VIP", nil},
	{"vrrp.unconfirmed", Warning, Redundancy, notifies, "the owner of a VIP is uncertain", nil},
	{"vrrp.unfound", Critical, Clients, notifies | rollsBack, "a VIP cannot be resolved by ARP or ND", nil},
	{"vrrp.unheard", Critical, Clients, notifies | rollsBack, "the owner is cut off from one network of a sync group",
		nil},
	{"vrrp.vip-missing", Critical, Clients, notifies, "the owner's configuration lacks a VIP", nil},
	{"vrrp.waits", Remark, NoImpact, 0, "preemption is postponed", nil},
	{"watchdog.silent", Warning, Redundancy, notifies, "the supervisor is hung", nil},
	{"webhook.failed", Remark, NoImpact, 0, "a webhook cannot be reached", nil},
	{"worker.crash-loop", Warning, Redundancy, notifies | rollsBack, "a worker keeps crashing",
		[]Code{"vrrp.probation", "vrrp.waits", "vrrp.unconfirmed", "host.unclean-stop"}},
	{"worker.hung", Warning, Redundancy, notifies | rollsBack, "a worker does not report",
		[]Code{"vrrp.unconfirmed", "config.behind"}},
	{"worker.root", Remark, NoImpact, 0, "the cluster worker runs as root", nil},
	{"worker.stalled", Warning, Redundancy, notifies | rollsBack, "the vrrp worker stalled", []Code{"member.refused"}},
}
