package announce

import (
	"net/netip"
	"time"

	"quorate/config"
)

// Event is an input of Announcer.Step.
type Event interface{ event() }

type (
	// Recover passes on the previous worker's Apply.Checkpoint. It precedes the first Configure.
	Recover struct{ Routes []RouteStatus }
	// Configure applies a configuration, with or without a bgp block.
	Configure struct{ Config *config.Config }
	// Owned lists which of Announcer.Watched are on this host.
	Owned struct{ VIPs []netip.Addr }
	// Serving reports the services of the active-active VIPs. A VIP is missing while that is unknown.
	Serving struct{ VIPs map[netip.Addr]Health }
	// Verdicts reports the scripts that the bgp block tracks. One without a result is missing.
	Verdicts struct{ List []Verdict }
	// Unroutable lists the VIPs whose kernel routes the driver could not install.
	Unroutable struct{ VIPs []netip.Addr }
	// Drain says whether an operator has drained this director.
	Drain struct{ On bool }
	// Suspend says whether the keepalived service that stands for this director's VIPs is stopped.
	Suspend struct{ On bool }
	// Sessions reports the state of all BGP sessions.
	Sessions struct{ List []Session }
	// Synced answers AwaitSync.
	Synced struct{ ID uint64 }
	// Packets answers CountPackets with the kernel's counter of incoming packets for each VIP.
	Packets struct{ Counts map[netip.Addr]uint64 }
	// Heard delivers another director's Publish.
	Heard struct {
		Director string
		Data     []byte
	}
	// Directors lists the cluster's other directors, whether or not they run.
	Directors struct{ Others []string }
	// Stop withdraws all routes for good. The host keeps accepting packets that are still under way.
	Stop struct{}
	// Tick says that time has passed.
	Tick struct{}
)

// Health counts the virtual servers of one VIP.
type Health struct {
	// Local says that there are none, and that only scripts decide. The VIP then counts as one working service.
	Local bool

	Programmed int  // in the kernel
	Working    int  // in the kernel, with enough real servers
	Unchecked  int  // counted as working, but no health check has confirmed it yet
	Partial    bool // some real server is down
	// Skew is how much later than this director another one may notice the same change.
	Skew time.Duration
	// Missing counts the real servers that fail their checks on this director, except those taken out by an
	// operator. Detection is the longest time that any director needs to notice and report one.
	Missing   int
	Detection time.Duration
}

// Action is an output of Announcer.Ready.
type Action interface{ action() }

type (
	// Apply replaces what the host announces. The driver installs Local first.
	Apply struct {
		Local      []netip.Addr // active-active VIPs that the host must accept packets for
		Routes     []Route
		Checkpoint []RouteStatus // for the next worker's Recover
	}
	// AwaitSync asks for a Synced once the kernel has all connections that the other directors have now,
	// or at once without connection sync. It is repeated until then.
	AwaitSync struct{ ID uint64 }
	// CountPackets asks for a Packets.
	CountPackets struct{}
	// Publish sends Data to the other directors under Topic.
	Publish struct{ Data []byte }
	// Changed reports that a route was announced, withdrawn, or has a new state.
	Changed struct{ From, To RouteStatus }
)

// Route is a host route for a VIP.
type Route struct {
	VIP netip.Addr `json:"vip"`
	MED uint32     `json:"med"`
	// Demoted adds the community GRACEFUL_SHUTDOWN (RFC 8326), and local preference 0 over iBGP.
	Demoted bool `json:"demoted,omitempty"`
	// Settled repeats the local AS once over eBGP. A successor's route is then shorter, which counts in other
	// ASes too, unlike its MED.
	Settled bool `json:"settled,omitempty"`
}

// Orphaned returns the route that the speaker announces instead of r while the Announcer is silent.
func (r Route) Orphaned() Route {
	return Route{VIP: r.VIP, MED: r.MED + Degraded.penalty(), Demoted: true}
}

// OrphanedAfter is the length of that silence. It covers the restart of a worker with a large file.
const OrphanedAfter = 8 * time.Second

func (Recover) event()    {}
func (Configure) event()  {}
func (Owned) event()      {}
func (Serving) event()    {}
func (Verdicts) event()   {}
func (Unroutable) event() {}
func (Drain) event()      {}
func (Suspend) event()    {}
func (Sessions) event()   {}
func (Synced) event()     {}
func (Packets) event()    {}
func (Heard) event()      {}
func (Directors) event()  {}
func (Stop) event()       {}
func (Tick) event()       {}

func (Apply) action()        {}
func (AwaitSync) action()    {}
func (CountPackets) action() {}
func (Publish) action()      {}
func (Changed) action()      {}
