package config

import (
	"cmp"
	"net/netip"
	"path"
	"reflect"
	"time"

	"quorate/config/internal/redact"
)

// Value is a setting that knows where it was written. Set is false for a default.
type Value[T any] struct {
	V   T
	Set bool
	Pos Pos
}

// Config is what one director runs: the tree after conditionals, variables and
// includes were resolved for its config-id. The zero value is an empty configuration.
type Config struct {
	Global          Global
	Cluster         Cluster
	Scripts         []*Script        // vrrp_script blocks
	Instances       []*Instance      // vrrp_instance blocks, in file order
	VirtualServers  []*VirtualServer // virtual_server blocks, in file order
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

	skippedLines Diagnostics // see Skipped
	droppedLines Diagnostics
	asKeepalived bool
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
	Umask                 Value[int] // of scripts and dump files, 0177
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
	// LVSExpireNoDest is lvs_expire_nodest_conn, which keepalived lacks: "auto", "on" or "off".
	LVSExpireNoDest Value[string] `json:",omitzero"`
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
	// NotifyInOrder makes each notify script wait for the end of the previous one. keepalived has no such keyword.
	NotifyInOrder Value[bool]
	LinkDelays    []LinkDelay // interface_up_down_delays

	FifoStatesOnReload Value[bool] `json:",omitzero"` // fifo_write_vrrp_states_on_reload
	LVSFlush           Value[bool] `json:",omitzero"`
	// LVSFlushOnStop is "all", or "VS" for only the configured virtual servers.
	LVSFlushOnStop Value[string] `json:",omitzero"`
	StateDumpFile  Value[string] `json:",omitzero"` // see StateDumpPath
	JSONVersion    Value[int]    `json:",omitzero"`
}

// StateDumpPath returns the file that SIGUSR1 writes. As in keepalived, a state_dump_file that ends in a slash
// names only the directory, and a relative one only the file in tmp.
func (g *Global) StateDumpPath(tmp string) string {
	dir, name := path.Split(g.StateDumpFile.V)
	if !path.IsAbs(dir) {
		dir = tmp
	}
	return path.Join(dir, cmp.Or(name, "keepalived.data"))
}

// LinkDelay is a line of interface_up_down_delays: how long a change of a link must last before it
// counts.
type LinkDelay struct {
	Iface    string
	Down, Up time.Duration
	Pos      Pos
}

// Fifo is a pipe that gets a line for each event, and the program that reads it.
type Fifo struct {
	Path        Value[string]
	User, Group string
	Script      *Command
}

// Scheduling is what a worker asks of the kernel's scheduler: vrrp_priority, vrrp_rt_priority,
// vrrp_cpu_affinity, vrrp_no_swap and the same with checker_.
type Scheduling struct {
	Nice       Value[int] // -20..19
	RTPriority Value[int] // 1..99, SCHED_RR; 0: not real-time
	// RTTime is how long a real-time thread may run without ever sleeping (vrrp_rlimit_rttime,
	// written in microseconds); not Set: no limit.
	RTTime Value[time.Duration]
	CPUs   Value[[]int] // it runs on these only; empty: on all
	NoSwap Value[bool]  // the vrrp worker's memory is locked in any case
}

// SNMP is what global_defs says of a sub-agent of the host's SNMP agent (AgentX).
type SNMP struct {
	Socket  Value[string] // snmp_socket
	Traps   Value[bool]   // enable_traps
	VRRP    Value[bool]   // enable_snmp_vrrp
	Checker Value[bool]   // enable_snmp_checker
}

// SyncDaemon returns lvs_sync_daemon, or what its older form in a vrrp_instance says; nil if there
// is neither.
func (c *Config) SyncDaemon() *SyncDaemon {
	if d := c.Global.LVSSyncDaemon; d != nil {
		return d
	}
	for _, i := range c.Instances {
		if f := i.LVSSyncInterface; f.Set {
			return &SyncDaemon{Iface: f.V, Inst: i.Name, Pos: f.Pos}
		}
	}
	return nil
}

// SyncDaemon is lvs_sync_daemon: the kernel's multicast of connections.
type SyncDaemon struct {
	Iface  string
	Inst   string // instance whose state decides the role; empty: both roles
	ID     Value[int]
	MaxLen Value[int]
	Port   Value[int]
	TTL    Value[int]
	Group  Value[netip.Addr]
	Pos    Pos
}

// Command is a script with its arguments, split as keepalived does (grammar: quoting).
type Command struct {
	Argv  []string
	User  string // empty: script_user, else keepalived_script, else root
	Group string
	Pos   Pos
}

// Setting is a statement that was read and checked by what values.tsv says about it, and
// that has no field of its own in the tree.
type Setting struct {
	Block   string // where it stands, as in keywords.tsv: "", "global_defs", "bfd_instance" ...
	Owner   string // name of the block of the top level around it: "VI_1"; may be empty
	Keyword string
	Values  []string // what was written behind it, without quotes
	Items   []Setting
	Pos     Pos
}

// Mask puts stars in place of the secrets of a configuration that is about to be shown.
func (c *Config) Mask() {
	for _, i := range c.Instances {
		if i.AuthPass.Set {
			i.AuthPass.V = Stars
		}
		if i.AuthHMAC != nil {
			for k := range i.AuthHMAC.Keys {
				i.AuthHMAC.Keys[k].Secret = Stars
			}
		}
	}
	if c.Global.SMTPPassword.Set {
		c.Global.SMTPPassword.V = Stars
	}
	for k := range c.Cluster.Webhooks {
		c.Cluster.Webhooks[k].URL, c.Cluster.Webhooks[k].Secret = Stars, Stars
	}
	for _, n := range c.Cluster.bgpNeighbors() {
		if n.Password.Set {
			n.Password.V = Stars
		}
	}
	if c.SSL != nil && c.SSL.Password.Set {
		c.SSL.Password.V = Stars
	}
	for _, s := range c.Scripts {
		if s.Check != nil {
			s.Check.mask()
		}
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				k.mask()
			}
		}
	}
	for _, p := range c.TrackProcesses {
		p.Process = Command{Argv: p.Process}.Masked().Argv
	}
	maskSettings(c.Settings)
	maskCommands(reflect.ValueOf(c).Elem())
}

func maskSettings(list []Setting) {
	for i := range list {
		list[i].Values = list[i].Shown()
		maskSettings(list[i].Items)
	}
}

// Shown are the values of a setting without secrets.
func (s *Setting) Shown() []string {
	return redact.InBlock(s.Block).Words(append([]string{s.Keyword}, s.Values...))[1:]
}

// maskCommands hides the arguments of commands.
func maskCommands(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			maskCommands(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			maskCommands(v.Index(i))
		}
	case reflect.Struct:
		if cmd, ok := v.Addr().Interface().(*Command); ok {
			*cmd = cmd.Masked()
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				maskCommands(v.Field(i))
			}
		}
	}
}

// Name returns the command's program, for messages.
func (c Command) Name() string {
	if len(c.Argv) == 0 {
		return ""
	}
	return redact.Program(c.Argv[0])
}

// Masked returns the command with one Stars in place of its arguments. The user and the group are masked too, because
// they are often arguments that lack quotes.
func (c Command) Masked() Command {
	if len(c.Argv) > 0 {
		c.Argv = []string{c.Name(), Stars}[:min(len(c.Argv), 2)]
	}
	for _, name := range []*string{&c.User, &c.Group} {
		if *name != "" {
			*name = Stars
		}
	}
	return c
}
