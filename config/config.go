package config

import (
	"net/netip"
	"time"
)

// Pos is where a word stands: file as named by the reader, line and column from 1.
// Column counts bytes of the physical line. At makes one.
type Pos struct {
	File   FileName `json:"file"`
	Line   int32    `json:"line"`
	Column int32    `json:"column"`
}

// Value is a setting that knows where it was written. Set is false for a default.
type Value[T any] struct {
	V   T
	Set bool
	Pos Pos
}

// Config is what one director runs: the tree after conditionals, variables and
// includes were resolved for its config-id. The zero value is an empty configuration.
type Config struct {
	Global         Global
	Cluster        Cluster
	Scripts        []*Script        // vrrp_script blocks
	Instances      []*Instance      // vrrp_instance blocks, in file order
	VirtualServers []*VirtualServer // virtual_server blocks, in file order
	// What follows is read and checked; feature.go says what of it is carried out.
	SyncGroups      []*SyncGroup
	TrackFiles      []*TrackFile
	TrackProcesses  []*TrackProcess
	BFDs            []*BFD         // bfd_instance blocks
	ServerGroups    []*ServerGroup // virtual_server_group blocks
	SSL             *TLSFiles      // nil without the block
	GARPGroups      []*GARPGroup
	TrackGroups     []*TrackGroup
	StaticAddresses []Address
	StaticRoutes    []Route
	StaticRules     []Rule
	Settings        []Setting // every other statement, see Setting

	services programs          // what services run and look for: LintTree does not keep them
	timings  map[string]Timing // by instance name; nil outside a cluster
	servers  []netip.Addr      // see SomeRealServers
}

// Global is global_defs.
type Global struct {
	SNMP             SNMP
	RouterID         Value[string]
	DisableLocalIGMP Value[bool] // disable_local_igmp
	// nftables: the name of the table that refuses packets (no_accept); quorate
	Nftables         Value[string]
	NftablesPriority Value[int]    // nftables_priority: of its chains, -1
	NftablesCounters Value[bool]   // nftables_counters: its rules count
	NetNamespace     Value[string] // net_namespace of the top level: the workers live in it
	// net_namespace_ipvs: Set and empty is the one clusterd was started in
	NetNamespaceIPVS      Value[string]
	NotificationEmail     []Value[string]
	NotificationEmailFrom Value[string]
	SMTPServer            Value[string] // host, or host:port
	SMTPConnectTimeout    Value[time.Duration]
	VRRPVersion           Value[int] // default version of instances, 2
	ScriptUser            Value[string]
	ScriptGroup           Value[string]
	EnableScriptSecurity  Value[bool]
	Umask                 Value[int] // of scripts, 0177
	// garp defaults that instances inherit when unset: vrrp_garp_master_* …
	GARPMasterRepeat        Value[int]
	GARPMasterDelay         Value[time.Duration]
	GARPMasterRefresh       Value[time.Duration]
	GARPMasterRefreshRepeat Value[int]
	GARPLowerPrioRepeat     Value[int]
	GARPLowerPrioDelay      Value[time.Duration]
	LowerPrioNoAdvert       Value[bool]
	HigherPrioSendAdvert    Value[bool]
	DownTimerAdverts        Value[int]
	SMTPAlert               Value[bool] // default of instances
	SMTPHelo                Value[string]
	VRRPSched               Scheduling    // of the vrrp worker
	CheckerSched            Scheduling    // of the checker worker
	SMTPUser                Value[string] // smtp_auth USER PASSWORD, of ours
	SMTPPassword            Value[string]
	SMTPAlertVRRP           Value[bool]
	SMTPAlertChecker        Value[bool]
	NoEmailFaults           Value[bool]
	NoCheckerEmails         Value[bool]
	LogAllFailures          Value[bool] // checker_log_all_failures
	// shared_checks, of ours: so many directors check each real server; 0: each for itself
	SharedChecks      Value[int]
	VRRPStrict        Value[bool]
	SkipCheckAdvAddr  Value[bool]
	CheckUnicastSrc   Value[bool]
	V3ChecksumAsV2    Value[bool]
	MinGARP           Value[bool]       // vrrp_min_garp
	OwnerIgnore       Value[bool]       // vrrp_owner_ignore_adverts
	McastGroup4       Value[netip.Addr] // 224.0.0.18
	McastGroup6       Value[netip.Addr] // ff02::12
	GARPInterval      Value[time.Duration]
	GNAInterval       Value[time.Duration]
	GARPExtra         Value[time.Duration] // vrrp_garp_extra_if
	GARPExtraAll      bool                 // with all
	StartupDelay      Value[time.Duration]
	DelayAfterBoot    Value[time.Duration]
	NotifyPriority    Value[bool] // vrrp_notify_priority_changes
	NotifyFifo        Fifo
	VRRPNotifyFifo    Fifo
	LVSNotifyFifo     Fifo
	LVSSyncDaemon     *SyncDaemon
	LVSTimeoutTCP     Value[time.Duration]
	LVSTimeoutTCPFin  Value[time.Duration]
	LVSTimeoutUDP     Value[time.Duration]
	DefaultInterface  Value[string]
	VMACPrefix        Value[string] // of the names of virtual interfaces: vrrp
	VMACAddrPrefix    Value[string] // of those for addresses on other interfaces: VMACPrefix
	RSInitNotifies    Value[bool]
	LogUnknownVRIDs   Value[bool]
	DynamicInterfaces Value[bool]
	StartupScript     *Command // once before anything else, and
	ShutdownScript    *Command // once after everything else
	StartupTimeout    Value[time.Duration]
	ShutdownTimeout   Value[time.Duration]
	// NotifyScriptTimeout is how long a notify script may run; 0: no limit. keepalived has no such keyword.
	NotifyScriptTimeout Value[time.Duration]
	LinkDelays          []LinkDelay // interface_up_down_delays
}

// LinkDelay is a line of interface_up_down_delays: how long a change of a link must last before it
// counts.
type LinkDelay struct {
	Iface    string
	Down, Up time.Duration
	Pos      Pos
}

// Command is a script with its arguments, split as keepalived does (grammar: quoting).
type Command struct {
	Argv  []string
	User  string // empty: script_user, else keepalived_script, else root
	Group string
	Pos   Pos
}

// Script is a vrrp_script block.
type Script struct {
	Name     string
	Pos      Pos
	Command  Command
	Interval Value[time.Duration] // 1 s
	Timeout  Value[time.Duration] // = interval when unset
	Weight   Value[int]           // 0: fault; -253..253
	Reverse  bool
	Rise     Value[int] // 1
	Fall     Value[int] // 1
	InitFail bool
}

// Track is one line of a track_script block.
type Track struct {
	Name    string
	Weight  Value[int] // overrides the script's
	Reverse bool
	// NoReverse takes back the reverse of the tracker itself; a line with neither word leaves it.
	NoReverse bool
	Pos       Pos
}

// Address is a line of virtual_ipaddress: ADDR[/LEN] [brd B] [dev IF] [scope S] [label L].
type Address struct {
	Prefix    netip.Prefix // /32 when no length is written
	Dev       string       // empty: the instance's interface
	Label     string
	Scope     string // "", global, link, host, site, or a number
	Broadcast string // "", "+", "-" or an address
	NoTrack   bool
	UseVMAC   bool
	// peer, home, -nodad, noprefixroute, preferred_lft ... as written, one blank between words
	Options string
	Pos     Pos
}

// VirtualServer is a virtual_server block with an address and port.
type VirtualServer struct {
	Pos  Pos
	Addr Value[netip.Addr]
	Port Value[int]
	// TCP, UDP or SCTP; keepalived defaults to UDP, the file should say
	Protocol  Value[string]
	LBAlgo    Value[string]        // lb_algo or lvs_sched: wlc
	LBKind    Value[string]        // lb_kind or lvs_method: NAT, DR or TUN
	DelayLoop Value[time.Duration] // 60 s
	// persistence_timeout, seconds; 0 = off, 360 when written without value
	Persistence            Value[int]
	PersistenceGranularity Value[netip.Addr]
	Alpha                  Value[bool]
	Quorum                 Value[int] // 1
	// defaults for the checkers of every real server
	ConnectTimeout   Value[time.Duration]
	Retry            Value[int]
	DelayBeforeRetry Value[time.Duration]
	Warmup           Value[time.Duration]
	Weight           Value[int]  // default of the real servers, 1
	InhibitOnFailure Value[bool] // default of the real servers
	RealServers      []*RealServer
	// What follows is read and checked; feature.go says what of it is carried out.
	FWMark            Value[int]    // virtual_server fwmark N: instead of an address
	Group             Value[string] // virtual_server group NAME: instead of an address
	IPFamily          Value[string] // inet or inet6
	OPS               bool
	SchedFlags        []string // flag-1 ... mh-fallback, as written
	Tunnel            *Tunnel
	PersistenceBits   int // persistence_granularity as a prefix length; 0: the whole address
	PersistenceEngine Value[string]
	HASuspend         bool
	OwnerOnly         bool // only the director that has the address balances
	Omega             bool
	Hysteresis        Value[int]
	QuorumUp          *Command
	QuorumDown        *Command
	SorryServer       *SorryServer
	VirtualHost       Value[string]
	SMTPAlert         Value[bool]
	// Of ours, see checker.PoolConfig.
	PanicThreshold Value[int] // percent
	SlowStart      Value[time.Duration]
	FlapDamping    Value[time.Duration]
}

// RealServer is a real_server block.
type RealServer struct {
	Pos              Pos
	Addr             Value[netip.Addr]
	Port             Value[int]
	Weight           Value[int] // 1
	LBKind           Value[string]
	InhibitOnFailure Value[bool]
	// defaults for its checkers; when unset the virtual server's
	Alpha            Value[bool]
	ConnectTimeout   Value[time.Duration]
	Retry            Value[int]
	DelayBeforeRetry Value[time.Duration]
	DelayLoop        Value[time.Duration]
	Warmup           Value[time.Duration]
	Checks           []*Check
	// What follows is read and checked; feature.go says what of it is carried out.
	UThreshold  Value[int]
	LThreshold  Value[int]
	Tunnel      *Tunnel
	NotifyUp    *Command
	NotifyDown  *Command
	VirtualHost Value[string]
	SMTPAlert   Value[bool]
	Backup      bool // of ours: see checker.ServerConfig
}

// Severity orders diagnostics.
type Severity uint8

// Severities. A file with an Error is refused by push and -t; a Warning is reported.
const (
	_ Severity = iota
	Info
	Warning
	Error
)

// Diagnostic is one finding in a file.
type Diagnostic struct {
	Severity Severity `json:"severity"`
	Code     string   `json:"code"` // stable, kebab-case: "unknown-keyword", "out-of-range"
	Pos
	Keyword string `json:"keyword"`
	Message string `json:"message"` // lower case, names the value
	Hint    string `json:"hint"`    // what to do about it; may be empty
	// Nodes lists the config-ids for which it holds when rendering for several; empty = all.
	Nodes []string `json:"nodes,omitempty"`
	// More counts further lines of the file of which the same is to be said. Errors are listed one
	// by one.
	More int `json:"more,omitempty"`
}

// Source hands file contents to the reader; paths are as written after joining
// relative ones to the including file's directory.
type Source interface {
	// ReadFile returns bytes that the caller may keep and nobody changes afterwards.
	ReadFile(path string) ([]byte, error)
	// Glob returns the sorted paths that match an include pattern, whose braces are expanded
	// already.
	Glob(pattern string) ([]string, error)
}

// Options says for whom a file is read.
type Options struct {
	ConfigID string // what @ID and ${_INSTANCE} compare with: the node's name
	Memo     *Memo  // of the reading before, for Parse; nil: everything is read
	// NoServices keeps memory small when there are thousands of virtual_server blocks. All are
	// judged, but the tree has one empty VirtualServer in place of all.
	NoServices bool
	// Outline is NoServices for a file that somebody else judges, or has judged: blocks of services
	// that have nothing to do with what stands around them are passed over, and so are their
	// faults.
	Outline bool
}
