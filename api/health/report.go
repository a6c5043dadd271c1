package health

import (
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// Echo is what a ping of a member that does not answer otherwise gave.
type Echo uint8

// Values of Echo; none means that nobody asked, or that this process may not.
const (
	_ Echo = iota
	EchoAnswered
	EchoSilent
)

// Report is what asking one member for its status gave.
type Report struct {
	Member  cluster.Member
	Status  *api.NodeStatus // nil: it did not answer
	Err     string          // why not
	Failure problem.Failure // the same for programs
	Denied  bool            // it answered that the asking member is none
	// GivenUp is what it said if that is because it has gone on without the asking member, see
	// Recovery.
	GivenUp string
	JoinAs  string        // the name that is free for it there
	Next    string        // the address that it is to have instead, if it did not answer
	Echo    Echo          // whether its host answers a ping at least
	Ahead   time.Duration // of its clock before that of the asking member
	Sources []netip.Addr  // from which it has said that it sends adverts, also long ago
	// Mute are virtual addresses that the asking member has pinged in vain, while a stranger says
	// that it owns them, or a member that does not answer.
	Mute []netip.Addr
	// Reached is another member that sees this owner's adverts, and ARP or NDP replies for its VIP, while
	// the owner answers nothing here. That member may be unable to exchange IP traffic with it too.
	Reached string
	// Met is another host that answers the asking member, when no member does.
	Met netip.Addr
	// Loss is the member's own recent finding of packet loss, if it did not answer. That short message can pass a link
	// on which a whole report times out.
	Loss *node.Condition
}

// Sends says whether adverts from an address are this member's own: one with several interfaces has
// others than that of the cluster.
func (r Report) Sends(a netip.Addr) bool {
	a = a.WithZone("")
	return a.IsValid() && (api.HostOf(r.Member).WithZone("") == a || slices.ContainsFunc(r.Sources,
		func(source netip.Addr) bool { return source.WithZone("") == a }))
}

// owns says whether it is owner of any instance.
func (r Report) owns() bool {
	return r.Status != nil &&
		slices.ContainsFunc(r.Status.Instances, func(in node.InstanceStatus) bool { return in.State == "MASTER" })
}

// leased says whether it may own an address only with a majority of the directors.
func (r Report) leased() bool {
	return r.Status != nil &&
		slices.ContainsFunc(r.Status.Instances, func(in node.InstanceStatus) bool { return in.Leased })
}

// Refine adds the result of a ping to the reason for which a request failed.
func (e Echo) Refine(f problem.Failure) problem.Failure {
	if e == EchoAnswered && f == problem.TimedOut {
		return problem.OnlyPings
	}
	return f
}
