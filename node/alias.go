package node

import (
	"net/netip"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/admission"
	"quorate/node/internal/balancer"
	"quorate/node/internal/elector"
	"quorate/node/internal/event"
	"quorate/node/internal/liveness"
	"quorate/node/internal/vserver"
	"quorate/vrrp"
)

// Shared by both machines.

type (
	Condition          = event.Condition
	Event              = event.Event
	Configure          = event.Configure
	Shutdown           = event.Shutdown
	Tick               = event.Tick
	Action             = event.Action
	Shared             = event.Shared
	KeepalivedRuns     = event.KeepalivedRuns
	KeepalivedBalances = event.KeepalivedBalances
	Report             = event.Report
	Entry              = event.Entry
	EventKind          = event.EventKind
	Facts              = event.Facts
	OverrideKind       = event.OverrideKind
	Notify             = event.Notify
	NotifyCommand      = event.NotifyCommand
	ScriptResult       = event.ScriptResult
	FileNumber         = event.FileNumber
	ProcessCount       = event.ProcessCount
	BFDSession         = event.BFDSession
	RunScript          = event.RunScript
	WatchTrackers      = event.WatchTrackers
	Reached            = event.Reached
	ScriptVerdicts     = event.ScriptVerdicts
	TellReached        = event.TellReached
)

const (
	PolicyLacks                = event.PolicyLacks
	PolicyBroken               = event.PolicyBroken
	CaseChecker                = event.CaseChecker
	CaseKilled                 = event.CaseKilled
	CaseLocal                  = event.CaseLocal
	CasePrimary                = event.CasePrimary
	CaseReboot                 = event.CaseReboot
	CaseFirewall               = event.CaseFirewall
	CaseUnrenewed              = event.CaseUnrenewed
	CaseUnfenced               = event.CaseUnfenced
	CaseForeign                = event.CaseForeign
	CaseStop                   = event.CaseStop
	CaseKill                   = event.CaseKill
	CaseKeep                   = event.CaseKeep
	OverrideDrain              = event.OverrideDrain
	OverrideFailover           = event.OverrideFailover
	OverrideHealing            = event.OverrideHealing
	OverrideForced             = event.OverrideForced
	OverrideDropped            = event.OverrideDropped
	OverrideBarred             = event.OverrideBarred
	EventClusterNoQuorum       = event.EventClusterNoQuorum
	EventVRRPOverrideEnded     = event.EventVRRPOverrideEnded
	EventAuditChange           = event.EventAuditChange
	EventBFDDown               = event.EventBFDDown
	EventBFDUp                 = event.EventBFDUp
	EventCertificateExpiry     = event.EventCertificateExpiry
	EventCheckDisabled         = event.EventCheckDisabled
	EventCheckDown             = event.EventCheckDown
	EventCheckFailed           = event.EventCheckFailed
	EventCheckFlapping         = event.EventCheckFlapping
	EventCheckHeard            = event.EventCheckHeard
	EventCheckOverruled        = event.EventCheckOverruled
	EventCheckRestless         = event.EventCheckRestless
	EventCheckSilent           = event.EventCheckSilent
	EventCheckSuspended        = event.EventCheckSuspended
	EventCheckUnreadable       = event.EventCheckUnreadable
	EventCheckUp               = event.EventCheckUp
	EventCheckWeight           = event.EventCheckWeight
	EventClientsDrained        = event.EventClientsDrained
	EventClientsDraining       = event.EventClientsDraining
	EventClientsReleased       = event.EventClientsReleased
	EventClockJumped           = event.EventClockJumped
	EventClockSkewed           = event.EventClockSkewed
	EventClusterGivenUp        = event.EventClusterGivenUp
	EventClusterLocal          = event.EventClusterLocal
	EventClusterUpgrading      = event.EventClusterUpgrading
	EventConfigApplied         = event.EventConfigApplied
	EventConfigDiffers         = event.EventConfigDiffers
	EventConfigEdited          = event.EventConfigEdited
	EventConfigFailed          = event.EventConfigFailed
	EventConfigSkipped         = event.EventConfigSkipped
	EventConfigRenamed         = event.EventConfigRenamed
	EventFileValue             = event.EventFileValue
	EventFlowsBehind           = event.EventFlowsBehind
	EventFlowsCaught           = event.EventFlowsCaught
	EventFlowsCrowded          = event.EventFlowsCrowded
	EventFlowsUnsynced         = event.EventFlowsUnsynced
	EventHostError             = event.EventHostError
	EventHostRecovered         = event.EventHostRecovered
	EventHostRepaired          = event.EventHostRepaired
	EventHostUncleanStop       = event.EventHostUncleanStop
	EventHostUpgraded          = event.EventHostUpgraded
	EventIPVSDrift             = event.EventIPVSDrift
	EventIPVSError             = event.EventIPVSError
	EventIPVSLeft              = event.EventIPVSLeft
	EventIPVSLowered           = event.EventIPVSLowered
	EventIPVSMissing           = event.EventIPVSMissing
	EventIPVSOK                = event.EventIPVSOK
	EventIPVSRefused           = event.EventIPVSRefused
	EventJournalDisk           = event.EventJournalDisk
	EventLinkDelayed           = event.EventLinkDelayed
	EventLinkDown              = event.EventLinkDown
	EventLinkFlapping          = event.EventLinkFlapping
	EventLinkLoss              = event.EventLinkLoss
	EventLinkMAC               = event.EventLinkMAC
	EventLinkUp                = event.EventLinkUp
	EventMailFailed            = event.EventMailFailed
	EventMemberRekeyed         = event.EventMemberRekeyed
	EventMemberRemoved         = event.EventMemberRemoved
	EventNotifyDone            = event.EventNotifyDone
	EventNotifyFailed          = event.EventNotifyFailed
	EventNotifySlow            = event.EventNotifySlow
	EventPanicBegun            = event.EventPanicBegun
	EventPanicOver             = event.EventPanicOver
	EventVRRPHealing           = event.EventVRRPHealing
	EventPathFinding           = event.EventPathFinding
	EventRouteAnnounced        = event.EventRouteAnnounced
	EventRouteCheckFailed      = event.EventRouteCheckFailed
	EventRouteCheckStale       = event.EventRouteCheckStale
	EventRouteDemoted          = event.EventRouteDemoted
	EventRouteWithdrawn        = event.EventRouteWithdrawn
	EventRouteWithheld         = event.EventRouteWithheld
	EventBGPUp                 = event.EventBGPUp
	EventBGPDown               = event.EventBGPDown
	EventPathProbe             = event.EventPathProbe
	EventPortAddress           = event.EventPortAddress
	EventPortFlood             = event.EventPortFlood
	EventPortImpostor          = event.EventPortImpostor
	EventPortJoin              = event.EventPortJoin
	EventPortRekeyed           = event.EventPortRekeyed
	EventPortRemoved           = event.EventPortRemoved
	EventPortStranger          = event.EventPortStranger
	EventPortToken             = event.EventPortToken
	EventPortUnknown           = event.EventPortUnknown
	EventProcessDown           = event.EventProcessDown
	EventProcessUp             = event.EventProcessUp
	EventQuorumGained          = event.EventQuorumGained
	EventQuorumLost            = event.EventQuorumLost
	EventScriptDisabled        = event.EventScriptDisabled
	EventScriptDown            = event.EventScriptDown
	EventScriptStale           = event.EventScriptStale
	EventScriptStopsKeepalived = event.EventScriptStopsKeepalived
	EventScriptUp              = event.EventScriptUp
	EventServerDrain           = event.EventServerDrain
	EventServerDrained         = event.EventServerDrained
	EventServerMaint           = event.EventServerMaint
	EventServerReady           = event.EventServerReady
	EventServiceAddress        = event.EventServiceAddress
	EventServiceDown           = event.EventServiceDown
	EventServiceUp             = event.EventServiceUp
	EventStoreDisk             = event.EventStoreDisk
	EventVRRPBackup            = event.EventVRRPBackup
	EventVRRPClaimed           = event.EventVRRPClaimed
	EventVRRPConfig            = event.EventVRRPConfig
	EventVRRPConflict          = event.EventVRRPConflict
	EventVRRPCutOff            = event.EventVRRPCutOff
	EventVRRPDeaf              = event.EventVRRPDeaf
	EventVRRPDouble            = event.EventVRRPDouble
	EventVRRPDuplicate         = event.EventVRRPDuplicate
	EventVRRPFault             = event.EventVRRPFault
	EventVRRPFiltered          = event.EventVRRPFiltered
	EventVRRPGroup             = event.EventVRRPGroup
	EventVRRPHigherPriority    = event.EventVRRPHigherPriority
	EventVRRPInit              = event.EventVRRPInit
	EventVRRPInterval          = event.EventVRRPInterval
	EventVRRPIsolated          = event.EventVRRPIsolated
	EventVRRPLapse             = event.EventVRRPLapse
	EventVRRPLeft              = event.EventVRRPLeft
	EventVRRPLooped            = event.EventVRRPLooped
	EventVRRPLowerPriority     = event.EventVRRPLowerPriority
	EventVRRPMaster            = event.EventVRRPMaster
	EventVRRPMoved             = event.EventVRRPMoved
	EventVRRPMute              = event.EventVRRPMute
	EventVRRPNoLease           = event.EventVRRPNoLease
	EventVRRPOtherDaemon       = event.EventVRRPOtherDaemon
	EventVRRPOtherList         = event.EventVRRPOtherList
	EventVRRPPriority          = event.EventVRRPPriority
	EventVRRPPriorityZero      = event.EventVRRPPriorityZero
	EventVRRPProbation         = event.EventVRRPProbation
	EventVRRPRejected          = event.EventVRRPRejected
	EventVRRPReleased          = event.EventVRRPReleased
	EventVRRPRepair            = event.EventVRRPRepair
	EventVRRPSilent            = event.EventVRRPSilent
	EventVRRPStandIn           = event.EventVRRPStandIn
	EventVRRPStop              = event.EventVRRPStop
	EventVRRPStray             = event.EventVRRPStray
	EventVRRPTwoOwners         = event.EventVRRPTwoOwners
	EventVRRPUnfound           = event.EventVRRPUnfound
	EventVRRPUnheard           = event.EventVRRPUnheard
	EventVRRPUnknownVRID       = event.EventVRRPUnknownVRID
	EventVRRPWaits             = event.EventVRRPWaits
	EventWatchdogSilent        = event.EventWatchdogSilent
	EventWebhookFailed         = event.EventWebhookFailed
	EventWorkerDied            = event.EventWorkerDied
	EventWorkerRoot            = event.EventWorkerRoot
)

// EventKinds calls [event.Kinds].
func EventKinds() []EventKind {
	return event.Kinds()
}

// Plural calls [event.Plural].
func Plural(n int, noun string) string { return event.Plural(n, noun) }

// Abridge calls [event.Abridge].
func Abridge(names []string) string { return event.Abridge(names) }

// Floating calls [event.Floating].
func Floating(c *config.Config) (out []netip.Addr) {
	return event.Floating(c)
}

// The balancer.

type (
	ServiceQuery      = balancer.ServiceQuery
	ServicePage       = balancer.ServicePage
	ServiceDetail     = balancer.ServiceDetail
	KernelService     = balancer.KernelService
	KernelServer      = balancer.KernelServer
	Services          = balancer.Services
	ServiceStatus     = balancer.ServiceStatus
	RealServerStatus  = balancer.RealServerStatus
	Place             = balancer.Place
	ServiceCounts     = balancer.ServiceCounts
	ServiceTally      = balancer.ServiceTally
	ProbeResult       = event.ProbeResult
	ProbeID           = event.ProbeID
	RunProbe          = event.RunProbe
	Members           = event.Members
	Published         = event.Published
	Publish           = event.Publish
	ShareFlows        = event.ShareFlows
	Programmed        = event.Programmed
	Expired           = event.Expired
	ServerOrder       = event.ServerOrder
	ServerOrders      = event.ServerOrders
	OrderDestinations = event.OrderDestinations
	OrderPostponed    = event.OrderPostponed
	LoweredWeights    = event.LoweredWeights
	RecoveredServices = event.RecoveredServices
	TableRead         = event.TableRead
	TableFailed       = event.TableFailed
	OpsRefused        = event.OpsRefused
	RememberServices  = event.RememberServices
	ReadTable         = event.ReadTable
	ApplyOps          = event.ApplyOps
	TuneIPVS          = event.TuneIPVS
	Sysctl            = event.Sysctl
	CountTable        = event.CountTable
	TableCounted      = event.TableCounted
	Present           = event.Present
	WatchAddresses    = event.WatchAddresses
	WatchUplinks      = event.WatchUplinks
	Uplinks           = event.Uplinks
	Uplink            = event.Uplink
	FlowPools         = vserver.FlowPools
	FlowServices      = vserver.FlowServices
)

const (
	NotChecked = balancer.NotChecked
	NoCheck    = balancer.NoCheck
	Anywhere   = balancer.Anywhere
	Here       = balancer.Here
	Away       = balancer.Away
	SharedFrom = balancer.SharedFrom
)

// NoFlows calls [balancer.ConnSyncDisabled].
func NoFlows(c *config.Config, directors int) (why string, at config.Pos) {
	return balancer.ConnSyncDisabled(c, directors)
}

// JudgeFlows calls [balancer.LintConnSync].
func JudgeFlows(c *config.Config, directors int) (d config.Diagnostic, is bool) {
	return balancer.LintConnSync(c, directors)
}

// ServersOf calls [balancer.OverrideTargets].
func ServersOf(c *config.Config, o ServerOrder) (list []string) {
	return balancer.OverrideTargets(c, o)
}

// JudgeOrders calls [balancer.LintOverrides].
func JudgeOrders(was *config.Config, is *config.Config, list []ServerOrder) (found config.Diagnostics) {
	return balancer.LintOverrides(was, is, list)
}

// CheckID calls [balancer.CheckID].
func CheckID(v *config.VirtualServer, r *config.RealServer, k int) ProbeID {
	return balancer.CheckID(v, r, k)
}

// MailedService calls [balancer.MailEnabled].
func MailedService(g *config.Global, own config.Value[bool], otherwise bool) bool {
	return balancer.MailEnabled(g, own, otherwise)
}

// CompareServices calls [balancer.CompareServices].
func CompareServices(a string, b string) int {
	return balancer.CompareServices(a, b)
}

// NewServices calls [balancer.NewServices].
func NewServices() *Services {
	return balancer.NewServices()
}

// Homeless calls [balancer.UnmanagedAddresses].
func Homeless(c *config.Config) (out []netip.Addr) {
	return balancer.UnmanagedAddresses(c)
}

// SharedID calls [balancer.SharedID].
func SharedID(id ProbeID, c *config.Check) uint64 {
	return balancer.SharedID(id, c)
}

// ServiceSysctls calls [balancer.ServiceSysctls].
func ServiceSysctls() []Sysctl {
	return balancer.ServiceSysctls()
}

// ActiveSysctls calls [balancer.ActiveSysctls].
func ActiveSysctls() []Sysctl {
	return balancer.ActiveSysctls()
}

// The events and actions of BGP.
type (
	RoutingEvent  = event.RoutingEvent
	RoutingAction = event.RoutingAction
	TableBarrier  = event.TableBarrier
)

// OpsFailed calls [event.OpsFailed].
func OpsFailed(err error) Event {
	return event.OpsFailed(err)
}

// ServiceName calls [vserver.ServiceName].
func ServiceName(v *config.VirtualServer) string {
	return vserver.ServiceName(v)
}

// Frontends calls [vserver.Frontends].
func Frontends(v *config.VirtualServer, groups []*config.ServerGroup) []ipvs.Service {
	return vserver.Frontends(v, groups)
}

// The elector.

type (
	HeardRouter     = elector.HeardRouter
	Timing          = elector.Timing
	Detail          = elector.Detail
	InstanceStatus  = elector.InstanceStatus
	Transitions     = elector.Transitions
	LaterVIP        = elector.LaterVIP
	SplitBrain      = elector.SplitBrain
	Elector         = elector.Elector
	Lookout         = liveness.Prober
	TrackerStatus   = elector.TrackerStatus
	Former          = event.Former
	Mute            = event.Mute
	Stage           = event.Stage
	NotListening    = event.NotListening
	Received        = event.Received
	Listen          = event.Listen
	Socket          = event.Socket
	SendAdvert      = event.SendAdvert
	WallClock       = event.WallClock
	AdvertKeys      = event.AdvertKeys
	AdvertKey       = event.AdvertKey
	KeyHolder       = event.KeyHolder
	Heard           = event.Heard
	RefreshHeard    = event.RefreshHeard
	Claimed         = event.Claimed
	Looped          = event.Looped
	Outbid          = event.Outbid
	OwnHostAdvert   = event.OwnHostAdvert
	Can             = event.Can
	ArmFence        = event.ArmFence
	Heartbeat       = event.Heartbeat
	Suspended       = event.Suspended
	Unfenced        = event.Unfenced
	WantLeases      = event.WantLeases
	Leases          = event.Leases
	Fence           = event.Fence
	HeldUntil       = event.HeldUntil
	Refuse          = event.Refuse
	Change          = event.Change
	ChangeFailed    = event.ChangeFailed
	Missing         = event.Missing
	PathsChanged    = event.PathsChanged
	SendARP         = event.SendARP
	SuppressResets  = event.SuppressResets
	Remember        = event.Remember
	RememberLeases  = event.RememberLeases
	Recovered       = event.Recovered
	Probation       = event.Probation
	Held            = event.Held
	SyncDaemons     = event.SyncDaemons
	Link            = event.Link
	Watch           = event.Watch
	VMAC            = event.VMAC
	VMACs           = event.VMACs
	WatchOwners     = event.WatchOwners
	Bystander       = event.Bystander
	WatchedOwner    = event.WatchedOwner
	AskOwner        = event.AskOwner
	Answered        = event.Answered
	OwnerSilent     = event.OwnerSilent
	Fitness         = event.Fitness
	Misdelivered    = event.Misdelivered
	CatchUp         = event.CatchUp
	Caught          = event.Caught
	AskCaught       = event.AskCaught
	Holding         = event.Holding
	Tenure          = event.Tenure
	Neighbour       = event.Neighbour
	Neighbours      = event.Neighbours
	Sought          = event.Sought
	AskSegment      = event.AskSegment
	AskNeighbour    = event.AskNeighbour
	AskGateway      = event.AskGateway
	GatewayAnswered = event.GatewayAnswered
	ARPObservation  = event.ARPObservation
	Claims          = event.Claims
	PeerQuery       = event.PeerQuery
	PeerReply       = event.PeerReply
	PingReply       = event.PingReply
	VIPOrder        = event.VIPOrder
	VIPOrders       = event.VIPOrders
)

const (
	HeardEvery        = elector.HeardEvery
	IfRemovedDirector = elector.IfRemovedDirector
	LetThrough        = elector.LetThrough
	OwnerLast         = elector.OwnerLast
	AdvertSecret      = event.AdvertSecret
)

// MAC calls [elector.MAC].
func MAC(m [6]byte) string {
	return elector.MAC(m)
}

// CompareVRRP calls [admission.Compare].
func CompareVRRP(was *config.Config, is *config.Config) (settle time.Duration, apart bool, deaf bool) {
	return admission.Compare(was, is)
}

// FreeVRIDs calls [elector.FreeVRIDs].
func FreeVRIDs(used map[int]bool, n int) []int {
	return elector.FreeVRIDs(used, n)
}

// NewElector calls [elector.NewElector].
func NewElector() *Elector {
	return elector.NewElector()
}

// HeartbeatLife calls [elector.HeartbeatLife].
func HeartbeatLife(c *config.Config) time.Duration {
	return elector.HeartbeatLife(c)
}

// Continuation calls [admission.Continuation].
func Continuation(c *config.Instance, home []*config.Instance, in []*config.Instance) int {
	return admission.Continuation(c, home, in)
}

// MailedState calls [elector.MailedState].
func MailedState(own config.Value[bool], g *config.Global, state string) bool {
	return elector.MailedState(own, g, state)
}

// SourceLine calls [elector.SourceLine].
func SourceLine(c *config.Instance) (set config.Value[netip.Addr], keyword string) {
	return elector.SourceLine(c)
}

// BesideGrace calls [elector.BesideGrace].
func BesideGrace(interval time.Duration) time.Duration {
	return elector.BesideGrace(interval)
}

// VirtualInterfaces calls [elector.VirtualInterfaces].
func VirtualInterfaces(c *config.Config) []VMAC {
	return elector.VirtualInterfaces(c)
}

// SocketOf calls [event.SocketOf].
func SocketOf(p vrrp.Packet) Socket {
	return event.SocketOf(p)
}
