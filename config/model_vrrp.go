package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Instance is a vrrp_instance block.
type Instance struct {
	Name                    string
	Pos                     Pos
	State                   Value[string] // MASTER or BACKUP; a hint only
	Interface               Value[string]
	VRID                    Value[int]
	Priority                Value[int] // 100
	Version                 Value[int] // 2
	AdvertInt               Value[time.Duration]
	NoPreempt               Value[bool]
	PreemptBelow            Value[int] // of ours; 0: any owner of lower priority is preempted
	PreemptDelay            Value[time.Duration]
	AuthType                Value[string] // "", PASS or AH
	AuthPass                Value[string]
	AuthHMAC                *AuthHMAC
	VIPs                    []Address // virtual_ipaddress
	ExcludedVIPs            []Address // virtual_ipaddress_excluded
	TrackScripts            []Track
	TrackIfaces             []Value[string] // track_interface, weight 0 only here
	NotifyMaster            *Command
	NotifyBackup            *Command
	NotifyFault             *Command
	NotifyStop              *Command
	Notify                  *Command
	SMTPAlert               Value[bool]
	GARPMasterRepeat        Value[int]           // 5
	GARPMasterDelay         Value[time.Duration] // 5 s
	GARPMasterRefresh       Value[time.Duration] // 0
	GARPMasterRefreshRepeat Value[int]           // 1
	GARPLowerPrioRepeat     Value[int]           // 5
	GARPLowerPrioDelay      Value[time.Duration] // 5 s
	GARPExtra               Value[time.Duration] // garp_extra_if: 0, none
	GARPExtraAll            bool                 // with all: also on interfaces that are not virtual
	LowerPrioNoAdvert       Value[bool]
	HigherPrioSendAdvert    Value[bool]
	DownTimerAdverts        Value[int] // 3
	held                    Held       // see HoldNewcomer
	emptyPeers              Pos        // of a unicast_peer without an address
	Family                  Value[int] // 4 or 6: of the first address; adverts are sent in it. Never Set
	WeightedIfaces          []Track    // lines of track_interface with a weight
	TrackFiles              []Track
	// of ours: virtual_servers whose quorum this director should have, by VirtualServer.Short
	TrackServices          []Track
	TrackProcesses         []Track
	TrackBFDs              []Track
	UnicastPeers           []Peer // not empty: unicast
	UnicastSrcIP           Value[netip.Addr]
	UnicastTTL             Value[int]
	UnicastFaultNoPeer     Value[bool]
	CheckUnicastSrc        Value[bool]
	McastSrcIP             Value[netip.Addr]
	McastDstIP             Value[netip.Addr]
	TrackSrcIP             Value[bool]
	UseVMAC                *VMAC
	VMACXmitBase           Value[bool]
	VMACAddr               Value[bool]   // use_vmac_addr
	Accept                 Value[bool]   // true unless no_accept
	AcceptIgnored          Value[bool]   // an accept line, which version 2 ignores in strict mode
	SkipCheckAdvAddr       Value[bool]   // skip_check_adv_addr
	Strict                 Value[bool]   // strict_mode or vrrp_strict
	V3ChecksumAsV2         Value[bool]   //
	DontTrackPrimary       Value[bool]   //
	PromoteSecondaries     Value[bool]   //
	OwnerIgnoreAdverts     Value[bool]   //
	NotifyPriority         Value[bool]   // notify_priority_changes
	VirtualRoutes          []Route       //
	VirtualRules           []Rule        //
	NotifyDeleted          *Command      //
	NotifyMasterRxLowerPri *Command      //
	LVSSyncInterface       Value[string] // lvs_sync_daemon_interface, obsolete
	TimerExpiredBackup     Value[int]    // 254 when written without a value
	NoVirtualIPAddress     Value[bool]   // no_virtual_ipaddress
	OldUnicastChecksum     Value[string] // "", on or never
}

// Addresses are all virtual addresses of the instance, also those that its adverts do not name.
func (i *Instance) Addresses() []Address { return slices.Concat(i.VIPs, i.ExcludedVIPs) }

// eachAddress iterates over Addresses without copying the lists.
func (i *Instance) eachAddress(yield func(*Address) bool) {
	for _, list := range [][]Address{i.VIPs, i.ExcludedVIPs} {
		for k := range list {
			if !yield(&list[k]) {
				return
			}
		}
	}
}

// LacksPeers reports whether unicast_fault_no_peer keeps the instance in FAULT.
func (i *Instance) LacksPeers() bool { return i.UnicastFaultNoPeer.V && len(i.UnicastPeers) == 0 }

// Has reports whether the instance has a virtual address.
func (i *Instance) Has(vip netip.Addr) bool {
	return slices.ContainsFunc(i.Addresses(), func(a Address) bool { return a.Prefix.Addr() == vip })
}

// Preempts is the priority below which a director of priority own takes over from a living owner;
// 0: it never does.
func (i *Instance) Preempts(own int) int {
	if i.NoPreempt.V {
		return 0
	}
	if i.PreemptBelow.V != 0 {
		return min(own, i.PreemptBelow.V)
	}
	return own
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
	// Check is a built-in check, which takes the place of Command.
	Check *Check `json:",omitempty"`
	// Primary says that the script passes on exactly one host, such as a database's primary.
	Primary Value[bool] `json:",omitzero"`
	// KeepIfSilent says that Check asks an agent about a service, which can run on while the agent does not answer.
	KeepIfSilent Value[bool] `json:",omitzero"`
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

// SyncGroup is a vrrp_sync_group block: instances that change state together.
type SyncGroup struct {
	Name            string
	Pos             Pos
	Members         []Value[string] // names of instances
	TrackIfaces     []Track
	TrackScripts    []Track
	TrackFiles      []Track
	TrackProcesses  []Track
	TrackBFDs       []Track
	NotifyMaster    *Command
	NotifyBackup    *Command
	NotifyFault     *Command
	NotifyStop      *Command
	Notify          *Command
	SMTPAlert       Value[bool]
	TrackingWeights Value[bool] // sync_group_tracking_weight, or its old name global_tracking
	NotifyPriority  Value[bool] // notify_priority_changes
}

// TrackGroup is a track_group block: instances that are in fault while the interface of a static
// address, route or rule with its name is.
type TrackGroup struct {
	Name    string
	Pos     Pos
	Members []Value[string] // names of instances
}

// GARPGroup is a garp_group block: the interval holds for Interface alone, and for all of
// Interfaces together.
type GARPGroup struct {
	Pos          Pos
	GARPInterval Value[time.Duration] // vrrp_garp_interval
	GNAInterval  Value[time.Duration] // vrrp_gna_interval
	Interface    Value[string]
	Interfaces   []Value[string]
}

// Peer is a line of unicast_peer.
type Peer struct {
	Addr   netip.Addr
	MinTTL Value[int] // 0
	MaxTTL Value[int] // 255
	Pos    Pos
}

// VMAC is use_vmac: adverts and addresses use the virtual MAC address of the VRID. Or it is
// use_ipvlan: the addresses are on an interface of their own, with the MAC address of the one
// below.
type VMAC struct {
	Name    string // of the interface; empty: vrrp.VRID
	MAC     string // empty: that of the RFC
	Group   string
	Netlink bool // netlink_notify_msg
	// IPVLAN is bridge, private or vepa; empty: use_vmac.
	IPVLAN string
	Addr   netip.Prefix // of the ipvlan: adverts come from it; may be invalid with IPv6
	Pos    Pos
}

// Option is a word of a line with its value, for what has no field of its own.
type Option struct {
	Name, Value string
	Pos         Pos
}

// Route is a line of static_routes or virtual_routes.
type Route struct {
	Type    string       // unicast, blackhole, unreachable, prohibit, throw ...
	Dest    netip.Prefix // 0.0.0.0/0 or ::/0 for default
	Via     netip.Addr   // may be invalid: no gateway
	Src     netip.Addr
	Dev     string
	Table   string // number or name; empty: main
	Metric  int64
	NoTrack bool
	Encap   Encap
	// Nexthops are several gateways, used by weight.
	Nexthops []Nexthop
	Options  []Option // the rest, in written order
	Text     string   // the line, words joined by single blanks
	Pos      Pos
}

// Rule is a line of static_rules or virtual_rules.
type Rule struct {
	From, To   netip.Prefix // invalid: any
	Table      string       // or lookup
	Action     string       // instead of a table: goto N, nop, blackhole ...
	Preference int64        // when none is written, keepalived's: 16384 and down
	Not        bool
	NoTrack    bool
	Options    []Option
	Text       string
	Pos        Pos
}

// TrackFile is a track_file block: a file with a number, whose value times the weight is
// added to the priority.
type TrackFile struct {
	Name    string
	Pos     Pos
	File    Value[string]
	Weight  Value[int] // 1
	Reverse bool
	Init    []string // init_file and its words; nil when it was not written
}

// TrackProcess is a vrrp_track_process block.
type TrackProcess struct {
	Name        string
	Pos         Pos
	Process     []string // program and its parameters
	FullCommand Value[bool]
	ParamMatch  Value[string] // "", initial or partial
	Weight      Value[int]
	Reverse     bool
	Quorum      Value[int] // 1
	QuorumMax   Value[int] // unlimited: Set is false
	ForkDelay   Value[time.Duration]
	TermDelay   Value[time.Duration]
}

// BFD is a bfd_instance block (RFC 5880).
type BFD struct {
	Name       string
	Pos        Pos
	Neighbor   Value[netip.Addr]
	Source     Value[netip.Addr]
	MinRX      Value[time.Duration] // 10 ms
	MinTX      Value[time.Duration] // 10 ms
	IdleTX     Value[time.Duration] // 1 s
	Multiplier Value[int]           // 5
	Passive    bool
	TTL        Value[int] // 255, for IPv6 64
	MaxHops    Value[int] // 0
	Multihop   Value[bool]
	Weight     Value[int]
	Reverse    bool
	ForVRRP    bool // vrrp: events go to the elections only
	ForChecker bool // checker: events go to the checks only
}

// maxReadings bounds how many directors OwnLines reads a file for. A cluster has at most 64
// members.
const maxReadings = 100

// OwnLines returns the instances that need lines for each director, with the keyword of these
// lines: unicast_peer if one of the directors that the file names has peers, else priority if one
// of them has a priority that others lack. The director that asks may be named nowhere: all lines
// can be for others (@NAME).
func OwnLines(main string, src Source) map[string]string { return MissingLines(main, src, "", nil) }

// MissingLines is like OwnLines for one director, given the source address of its adverts in each
// instance. It omits unicast_peer where all other directors already list that address.
func MissingLines(main string, src Source, director string, sources map[string]netip.Addr) map[string]string {
	out, everywhere := map[string]string{}, map[string]bool{}
	ids := []string{""} // a director that the file does not name
	for k := 0; k < len(ids); k++ {
		cfg, _, named := LintTree(main, src, Options{ConfigID: ids[k]})
		for _, i := range cfg.Instances {
			source, known := sources[i.Name]
			listed := known && (ids[k] == director ||
				slices.ContainsFunc(i.UnicastPeers, func(p Peer) bool { return p.Addr == source }))
			switch {
			case len(i.UnicastPeers) > 0 && !listed || k == maxReadings:
				out[i.Name] = "unicast_peer"
			case k > 0 && i.Priority.Set && out[i.Name] == "" && !everywhere[i.Name]:
				out[i.Name] = "priority"
			}
			if k == 0 {
				everywhere[i.Name] = i.Priority.Set
			}
		}
		if k == maxReadings {
			break // nobody knows what the other directors do, so all instances count
		}
		for _, id := range named { // a condition can stand in a file that only some directors include
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return out
}

// HoldNewcomer notes why instances must not elect on a director that has joined since the file was
// pushed. Where the others do not send it their adverts it would hear nobody; without a priority of
// its own the default of 100 could make it the owner of addresses that nobody has prepared it for.
// lines is what OwnLines returns.
func (c *Config) HoldNewcomer(lines map[string]string, name string, generation int64) {
	for _, i := range c.Instances {
		since := fmt.Sprintf("%s joined after generation %d was pushed", name, generation)
		switch {
		case lines[i.Name] == "unicast_peer":
			i.held = Held{Keyword: "unicast_peer",
				Why: since + ", so the other directors do not send it adverts; add its address to " +
					"unicast_peer and push"}
		case lines[i.Name] == "priority" && !i.Priority.Set:
			i.held = Held{Keyword: "priority",
				Why: fmt.Sprintf(`%s, and the file sets no priority for it; add "@%s priority N" and push`,
					since, name)}
		}
	}
}

// Held says why an instance must not elect, and which keyword lacks a line for this director. It is
// empty if it may.
type Held struct{ Keyword, Why string }

// Held is why the instance must not elect.
func (i *Instance) Held() Held { return i.held }

// StaticDev is the interface of a line of static_ipaddress (keepalived 2.2.7, measured).
func (c *Config) StaticDev(a Address) string {
	return cmp.Or(a.Dev, c.Global.DefaultInterface.V, "eth0")
}

// HasStopScripts reports whether stopping the daemon runs notify scripts or writes to a FIFO.
func (c *Config) HasStopScripts() bool {
	return c.Global.NotifyFifo.Path.V != "" || c.Global.VRRPNotifyFifo.Path.V != "" ||
		slices.ContainsFunc(c.Instances, func(i *Instance) bool { return i.NotifyStop != nil || i.Notify != nil }) ||
		slices.ContainsFunc(c.SyncGroups, func(g *SyncGroup) bool { return g.NotifyStop != nil || g.Notify != nil })
}

// StrictDrops reports whether the owner drops all packets for the VIPs because of strict mode, and not because
// no_accept asks for it.
func (i *Instance) StrictDrops() bool {
	return i.Strict.V && !i.Accept.V && !i.Accept.Set && len(i.VIPs)+len(i.ExcludedVIPs) > 0
}

// StrictRemedy is the advice for an instance with StrictDrops.
func (i *Instance) StrictRemedy() string {
	line := "vrrp_strict"
	if i.Strict.Set {
		line = "strict_mode"
	}
	if i.AcceptIgnored.Set {
		return "delete " + line + `, or use "version 3" on all routers, which obeys accept`
	}
	return "delete " + line + ". If you want the packets dropped, add no_accept to the vrrp_instance"
}
