package fitness

import (
	"net/netip"
	"slices"
	"time"
)

// Faults between a host and its default gateway, in Facts.Host.
const (
	NoRoute = "route"   // the default route is missing
	Gateway = "gateway" // it does not answer
	Loss    = "loss"
	MTU     = "mtu"
)

// Faults of one port, in Facts.Host.
const (
	// Clients says that an owner's clients fail, and that it has found a fault of their port. It is also the case of
	// the condition that reports failing clients alone.
	Clients     = "clients"
	Hung        = "hung"        // the program does not accept connections
	Refusal     = "refusal"     // the firewall refuses the owner's clients
	AllowList   = "allow-list"  // the firewall admits only some addresses, and the owner's admits all
	Certificate = "certificate" // it is not valid now, and the owner's is
)

// FullTable in Facts.Host is the one finding that doctor's check "tables" makes in the background: the conntrack table
// is full. That also drops pings and adverts.
const FullTable = "tables"

// OtherCertificate is the case of the remark that directors present different certificates. Only doctor shows it.
const OtherCertificate = "other-certificate"

// OfLink reports whether a name in Facts.Host is one of those faults.
func OfLink(name string) bool {
	return name == NoRoute || name == Gateway || name == Loss || name == MTU
}

// BadLink reports whether the director has such a fault. It is then no witness against others. f may be nil.
func (f *Facts) BadLink() bool { return f != nil && slices.ContainsFunc(f.Host.List, OfLink) }

// HasFinding reports whether the data-path checks have found a fault of the host. A kernel without IPVS is none.
func HasFinding(f *Facts) bool {
	return slices.ContainsFunc(f.Host.List, func(name string) bool { return name != NoIPVS })
}

// MayLosePackets reports whether a director has found or suspects packet loss on its link. f may be nil.
func MayLosePackets(f *Facts) bool {
	return f != nil && (f.Suspect == Loss || slices.Contains(f.Host.List, Loss))
}

// Probe is what a director knows of a service on a VIP: from its test connections or, as the owner, from
// real clients.
type Probe struct {
	Service netip.AddrPort `json:"service"`
	// Result is empty while this director does not probe the service, for example as the owner.
	Result ProbeResult `json:"result,omitempty"`
	// Worked says that a test connection has succeeded at some time.
	Worked bool `json:"worked,omitempty"`
	// Failures counts the attempts in a row that have failed.
	Failures int `json:"failures,omitempty"`
	// Clients is set by the owner while it sees any.
	Clients ClientState `json:"clients,omitempty"`
	// Unanswered says that the last probe has got neither a connection nor a refusal.
	Unanswered bool `json:"unanswered,omitempty"`
	// Misdelivered says that the network has delivered the last probe to this director, and not to the owner.
	Misdelivered bool          `json:"misdelivered,omitempty"`
	Time         time.Time     `json:"time,omitzero"` // of the last probe; stamped by the driver from At
	At           time.Duration `json:"-"`
}

// ClientState says how the real clients of a service fare.
type ClientState string

// Values of ClientState.
const (
	ClientsServed  ClientState = "served"
	ClientsInDoubt ClientState = "doubtful" // new ones have begun to fail, or only old connections are seen
	ClientsFailing ClientState = "failing"
)

// ProbeResult is the state of a Probe.
type ProbeResult string

// Values of ProbeResult.
const (
	Pending ProbeResult = "pending"
	Passed  ProbeResult = "passed" // at least one attempt of the last probe
	Failed  ProbeResult = "failed"
	Down    ProbeResult = "down" // further attempts have confirmed the failure
)

// Test asks a director to look at once whether it has a fault that was found on another director, or on itself
// earlier. The answer is a Verdict. Fit needs a success, and the absence of a failure is only Unknown.
type Test struct {
	Instances []string `json:"instances"` // one, or those of a sync group
	// Finding is a name from Facts.Host, or the address and port of a service whose probes fail.
	Finding string `json:"finding"`
	// Peer, if set, must answer every ping. Otherwise the probes may have failed because of this host's own link.
	Peer netip.Addr `json:"peer,omitzero"`
	// Clients asks the service's owner only whether it serves real clients. Release 0.10 asks that.
	Clients bool `json:"clients,omitempty"`
}

// Untested answers a Test that could not be completed, for example after a stall. It says nothing about the host.
const Untested Verdict = "untested"

// ClientsConnect is the case of the owner's remark that clients are served although probes fail.
const ClientsConnect = "clients-connect"

// Returned is the case of the condition that an automatic failover has been undone, because it did not help.
const Returned = "returned"

// Service returns the service that the finding names, or the zero value.
func (t Test) Service() netip.AddrPort {
	service, _ := netip.ParseAddrPort(t.Finding)
	return service
}
