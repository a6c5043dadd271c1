package vrrp

import (
	"net/netip"
	"time"
)

// Constants of the carrier, the same for every version (RFC 9568 5.1).
const (
	ProtocolNumber = 112  // IP protocol of an advert
	ProtocolAH     = 51   // IP protocol of an advert behind an authentication header (auth_type AH)
	TTL            = 255  // sent and required; anything less came through a router
	TOS            = 0xc0 // internetwork control
	PriorityOwner  = 255  // the address owner: its own interface address is the VIP
	PriorityStop   = 0    // the owner releases its VIPs
)

// State is the state of one instance on one director. RFC 9568 calls Master
// "Active"; the word operators grep for is MASTER.
//
//	                 Startup, priority 255
//	   +----------------------------------------------------+
//	   |                                                    v
//	+------+  Startup   +--------+  master-down timer   +--------+
//	| INIT |----------->| BACKUP |--------------------->| MASTER |
//	+------+            +--------+                      +--------+
//	   ^                 ^  |   ^  higher priority,      |     |
//	   |        no fault |  |   |  equal and higher      |     |
//	   |                 |  |   |  address, stall        |     |
//	   |                 |  |   +------------------------+     |
//	   |                 |  | fault                            |
//	   |                 |  v                 fault            |
//	   |              +-------+  (priority 0 first)            |
//	   |              | FAULT |<-------------------------------+
//	   |              +-------+  without fault and priority 255: to MASTER
//	   |                                                       |
//	   +----- Shutdown, from any state (MASTER: priority 0) ---+
//
// On entering MASTER: [Send] an advert, [Acquire] the addresses, [Announce] them, [Transition]; the
// second block of announcements follows GARP.MasterDelay later. On leaving: Send priority 0 unless
// another one has won, [Release], Transition. Every Transition has a
// [Reason] and a sentence.
//
// # Words
//
//	here, keepalived                RFC 9568                       RFC 3768, 5798
//	MASTER                          Active                         Master
//	BACKUP                          Backup                         Backup
//	INIT                            Initialize                     Initialize
//	FAULT                           - (Initialize)                 - (Initialize)
//	advert                          Advertisement                  Advertisement
//	advert_int, AdvertInt           Advertisement_Interval         Advertisement_Interval
//	learned interval                Active_Adver_Interval          Master_Adver_Interval
//	master-down interval            Active_Down_Interval           Master_Down_Interval
//	skew time                       Skew_Time                      Skew_Time
//	nopreempt                       Preempt_Mode false             Preempt_Mode false
//	owner of the addresses, 255     IPvX Address Owner             IP Address Owner
//	priority 0                      "stop participating"           "stop participating"
//	announcement, GARP              gratuitous ARP, unsolicited ND gratuitous ARP
type State uint8

// The zero State is invalid.
const (
	_ State = iota
	Init
	Backup
	Master
	Fault
)

// Reason says why a transition happened. The same word stands in the log, the
// API, the journal and the golden files.
type Reason uint8

// The zero Reason is invalid.
const (
	_                    Reason = iota
	ReasonStartup               // the instance starts
	ReasonOwner                 // priority 255: owner of the addresses, no election (RFC 9568 6.4.1)
	ReasonMasterDown            // no advert for a master-down interval
	ReasonPriorityZero          // the owner said priority 0, skew time has passed
	ReasonPreempt               // only adverts of lower priority were heard for a master-down interval
	ReasonHigherPriority        // an advert with a higher priority arrived
	ReasonHigherAddress         // equal priority, the sender's address is higher (RFC 9568 6.4.3)
	ReasonInterfaceDown         // the interface or one it tracks went down
	ReasonNoAddress             // the interface has no primary IPv4 address to send from
	ReasonNoSocket              // adverts can be neither heard nor sent, as their socket cannot be opened
	ReasonNotPeer               // the others do not send their unicast adverts here yet
	ReasonTrackFailed           // an unweighted track_script fails
	ReasonFaultCleared          // the last fault went away
	ReasonShutdown              // the director stops or the instance was removed
	ReasonStall                 // another router took over while this process was stalled
	ReasonBadConfig             // the configuration cannot be run; see Validate
	ReasonGroup                 // another member of its sync group made it
	ReasonMute                  // its adverts do not leave this host, and another owner is heard
	// the configuration gives the other directors a priority, and was made without this one
	ReasonNoPriority
	ReasonOrder   // an operator wanted it, see Leave and Take
	ReasonNoLease // it may no longer hold the addresses, see SetLease
	ReasonCutOff  // the owner gets nothing of what is sent to it, see Take
	// ReasonServiceStopped is a fault of a router whose host has stopped the service that it stands for.
	ReasonServiceStopped
	// ReasonIsolated is that of a MASTER that had reached no other host, see Limits.Isolated.
	ReasonIsolated
)

// AuthType is the v2 authentication type octet. AuthNone is the zero value on the wire too.
type AuthType uint8

// Values of RFC 2338 5.3.6; RFC 3768 made 1 and 2 reserved, keepalived and its users go on with
// them.
const (
	AuthNone AuthType = 0
	AuthPass AuthType = 1
	AuthAH   AuthType = 2
)

// Config is what an instance must know; see the keepalived.conf keyword of the same name.
//
// # Where this differs from others, and why
//
//   - A rejected packet changes nothing but a counter. keepalived 2.2.7 restarts the owner's advert timer
//     (measured), so that two clusters with one VRID starve each other.
//   - A lower priority heard by the MASTER is answered at once (RFC 9568 6.4.3); RFC 5798 kept silent. Not more than
//     three such answers go out within an advert interval: anyone on the segment can ask for them.
//   - The address list must match in version 3 as well, in any order, as in keepalived; RFC 9568 leaves it open.
//     It repeats an address that is on several interfaces, unless the last router heard did not.
//     Config.AltAddrs and [SetAlternates] name further lists for as long as a change is under way,
//     [SetMembers] says whose list does not count.
//   - A learned interval (v3) is bounded, see learnFloor, and forgotten on becoming MASTER and in FAULT.
//   - Priority 0 counts from the owner only, and never lengthens a wait.
//   - v3 over IPv4 is accepted with either checksum; Config.ChecksumMessageOnly says which one is sent.
//   - Of two hosts with priority 255 one gives way, as 254, until nobody is owner (rival.go); RFC 9568 has no rule for that.
//   - A MASTER whose adverts do not leave its host yields to any owner that it hears (delivery.go); it would fight for the addresses for ever.
//     One whose adverts do not arrive does so too, as soon as it is told (unheeded.go).
//   - A BACKUP that others tell that they hear the owner waits on (vouched.go).
//   - A MASTER that hears priority 0 announces its addresses again, because the sender was MASTER too.
//
// # Unicast, AH, IPv6
//
// With Config.Peers an advert is one Send per peer; TTLs are looked at with CheckUnicastSrc only,
// and what comes by multicast is refused, as unicast is by a multicast instance. With AuthAH a
// packet's Payload starts at the authentication header and Header is the IP header its check value
// covers: both directions need it (see [Packet]). The sequence numbers of a router are one series,
// continued by whoever owns it. IPv6 instances send from the link-local address of the interface to
// ff02::12, with the pseudo-header of RFC 8200; a global source is accepted, as by keepalived
// 2.2.7. A virtual MAC address is the driver's business: nothing here knows of Ethernet.
type Config struct {
	Name     string // vrrp_instance NAME, used in texts only
	Version  uint8  // 2 or 3
	VRID     uint8  // 1..255
	Priority uint8  // 1..255, base priority
	// AdvertInt is the configured interval: whole seconds 1..255 for v2, 10 ms .. 40.95 s in 10 ms
	// steps for v3.
	AdvertInt time.Duration
	AuthType  AuthType
	AuthPass  string       // at most 8 octets are sent
	HMAC      AuthHMAC     // auth_hmac, in place of those two
	Addrs     []netip.Addr // the advert's address list, configured order (without virtual_ipaddress_excluded)
	// NoAddrs: Addrs may be empty, and adverts are IPv4 ones without an address
	// (no_virtual_ipaddress; RFC 9568 has none such).
	NoAddrs bool
	// NoPreempt: a higher priority does not take over from a live master of lower priority.
	NoPreempt bool
	// PreemptBelow: nor from one whose adverts say this priority or more. 0 = from any.
	PreemptBelow     uint8
	PreemptDelay     time.Duration // 0 = none
	DownTimerAdverts int           // 0 = 3
	// do not answer a lower priority advert (keepalived lower_prio_no_advert)
	LowerPrioNoAdvert    bool
	HigherPrioSendAdvert bool // one last advert before yielding (keepalived higher_prio_send_advert)
	// AltAddrs are further address lists accepted from others: the one before and the one after a
	// change that is in flight across the group, so that adding a VIP never makes two members
	// refuse each other.
	AltAddrs [][]netip.Addr
	// v3 IPv4: send the RFC 9568 5.2.8 checksum without pseudo-header; both are accepted
	ChecksumMessageOnly bool
	GARP                GARP

	// Peers makes it unicast: adverts go to each of them instead of the group, and multicast ones
	// are refused.
	Peers []Peer
	// of adverts to peers, 0 = 255 (unicast_ttl); a received one is looked at with CheckUnicastSrc
	// only
	UnicastTTL uint8
	// refuse senders that are no peer or whose TTL is out of the peer's range (check_unicast_src)
	CheckUnicastSrc bool
	OldUnicast      OldUnicast
	// group adverts are sent to (vrrp_mcast_group4, mcast_dst_ip); the zero Addr means Group
	McastDst netip.Addr

	// as BACKUP, look at the address list only when the sender changes (skip_check_adv_addr)
	SkipCheckAddrs     bool
	OwnerIgnoreAdverts bool // with priority 255, take no notice of others (owner_ignore_adverts)
	// TimerExpiredBackup is the highest priority of the other routers. A MASTER that was stalled for long enough
	// that such a router has taken over becomes BACKUP (timer_expired_backup). 0 = it stays MASTER.
	TimerExpiredBackup uint8
}

// Peer is a unicast_peer line.
type Peer struct {
	Addr           netip.Addr
	MinTTL, MaxTTL uint8 // with CheckUnicastSrc; 0 = no limit
}

// OldUnicast says what to do about version 3 IPv4 unicast adverts whose checksum covers 224.0.0.18,
// which keepalived sent before 1.3.7 and sends with old_unicast_checksum.
type OldUnicast uint8

// Values of OldUnicast.
const (
	OldUnicastAccept OldUnicast = iota // accept both; answer a peer in the form it uses
	OldUnicastSend                     // old_unicast_checksum
	OldUnicastNever                    // old_unicast_checksum never
)

// GARP holds keepalived's garp_master_* and garp_lower_prio_* knobs. Zero means none, not the
// default; DefaultGARP returns keepalived's defaults.
type GARP struct {
	MasterRepeat        int           // gratuitous ARPs per VIP on becoming MASTER (5)
	MasterDelay         time.Duration // second block this much later (5 s); 0 = no second block
	MasterRefresh       time.Duration // 0 = never again
	MasterRefreshRepeat int           // (1)
	LowerPrioRepeat     int           // on hearing a lower priority while MASTER (5)
	LowerPrioDelay      time.Duration // and again this much later (5 s)
}
