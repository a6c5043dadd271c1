package neverworse

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/timeline"
	"quorate/sim/scenario"
)

// ConnTimeout is how long a client waits for a response before it gives up a long-lived connection.
const ConnTimeout = 15 * time.Second

// Run is the record of a run.
type Run struct {
	Journal    []journal.Event
	Conditions []timeline.Condition
	Faults     []Fault
	Loads      []*Load
	Configs    map[string]*config.Config // the final configuration of each director
	Pushed     []*config.Config          // every activation of a pushed configuration
}

// Fault is a fault that happened while clients were sending requests.
type Fault struct {
	scenario.Step
	At      time.Duration
	Adverts []Advert // the latest advert of each master
	Servers []Server // the director that last answered each ping load
}

// Advert is an advert that a master sent.
type Advert struct {
	Host string
	VRID uint8
	IPv6 bool
	At   time.Duration
}

// Server is the director that answers for a VIP.
type Server struct {
	VIP      netip.Addr
	Director string
}

// master reports whether a director was sending adverts when the fault happened.
func (f Fault) master(director string) bool {
	return slices.ContainsFunc(f.Adverts, func(a Advert) bool { return a.Host == director })
}

// metAdvert reports whether the fault came so soon after an advert that the other world may not have
// sent that advert yet.
func (f Fault) metAdvert() bool {
	return slices.ContainsFunc(f.Adverts, func(a Advert) bool { return f.At-a.At < time.Millisecond })
}

// Load is what a client saw of one VIP.
type Load struct {
	Client          string
	VIP             netip.Addr
	Every           time.Duration
	Ping, LongLived bool // neither: one connection per request

	Unserved time.Duration // the total lateness of responses, without Overdue
	Overdue  time.Duration // the lateness of the next response
	Moves    int           // changes of the responding host
	Broken   []BrokenConn
	Met      []Conditions
	Outages  []timeline.Span
	// Fallbacks are the periods in which the client had returned from another director to one whose
	// daemon did not run.
	Fallbacks []timeline.Span
	End       time.Duration // of the run
}

// BrokenConn is a long-lived connection that ended after it was established.
type BrokenConn struct {
	Slot          int // which of the client's connections
	Opened, Broke time.Duration
}

// Conditions describe a load's situation from an instant on. The exceptions are stated in these terms.
type Conditions struct {
	From time.Duration
	// Target is the director that the client's neighbour entry names, or last named.
	Target string
	// Stranded means that the target holds the VIP but the client cannot reach it reliably.
	Stranded bool
	// Disturbed means that a daemon does not run, or that cluster connections are impaired.
	Disturbed bool
	// TwoOwners means that two directors with running daemons hold the VIP.
	TwoOwners bool
	// NoDaemon means that every daemon is dead or hung, so no director can take over.
	NoDaemon bool
}

// at returns the conditions at an instant.
func (l *Load) at(t time.Duration) Conditions {
	for _, c := range slices.Backward(l.Met) {
		if c.From <= t {
			return c
		}
	}
	return Conditions{}
}

// periods yields each set of conditions with its end.
func (l *Load) periods(yield func(Conditions, time.Duration) bool) {
	for k, c := range l.Met {
		to := l.End
		if k+1 < len(l.Met) {
			to = l.Met[k+1].From
		}
		if !yield(c, to) {
			return
		}
	}
}

// loadOf returns the load that a client's cost was measured on.
func (w *Run) loadOf(k cost) *Load {
	for _, l := range w.Loads {
		if l.Client == k.host && l.VIP == k.vip && l.LongLived == (k.kind == costConnection) {
			return l
		}
	}
	return nil
}

// pingLoads returns the ping loads that show the cause of a cost.
func (w *Run) pingLoads(k cost) []*Load {
	return slices.DeleteFunc(slices.Clone(w.Loads), func(l *Load) bool {
		return !l.Ping || k.kind != costNotify && (l.Client != k.host || l.VIP != k.vip)
	})
}

// balances reports whether a director has a virtual server on the address.
func (w *Run) balances(vip netip.Addr) bool {
	for _, c := range w.Configs {
		if slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool { return v.Addr.V == vip }) {
			return true
		}
	}
	return false
}

// unicast reports whether the instance of a VIP has unicast peers.
func (w *Run) unicast(vip netip.Addr) bool {
	for _, c := range w.Configs {
		for _, i := range c.Instances {
			if len(i.UnicastPeers) > 0 && i.Has(vip) {
				return true
			}
		}
	}
	return false
}

// slowestMasterDown is the longest time that another director waits for master's adverts.
func (w *Run) slowestMasterDown(master string) (d time.Duration) {
	for name, c := range w.Configs {
		for _, i := range c.Instances {
			if name != master {
				d = max(d, invariant.MasterDown(i))
			}
		}
	}
	return d
}
