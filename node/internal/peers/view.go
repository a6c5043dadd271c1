package peers

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

const never = time.Duration(math.MaxInt64)

// Sends reports whether adverts from src are the member's.
func Sends(n event.Neighbour, src netip.Addr) bool {
	return n.Host == src || slices.Contains(n.Sources, src)
}

// Members are the other directors of the cluster.
type Members []event.Neighbour

// Name returns the member that sends adverts from src, or "".
func (m Members) Name(src netip.Addr) string {
	for _, n := range m {
		if Sends(n, src) {
			return n.Name
		}
	}
	return ""
}

// except returns the members other than the one that sends from src.
func (m Members) except(src netip.Addr) Members {
	return slices.DeleteFunc(slices.Clone(m), func(n event.Neighbour) bool { return Sends(n, src) })
}

// View is the peer view of one director.
type View struct {
	Members Members

	emit     func(event.Action)
	lastID   uint64
	pending  map[uint64]route
	contacts []*Contact
	found    []Found
}

// NewView returns a view that hands its queries to emit.
func NewView(emit func(event.Action)) *View {
	return &View{emit: emit, pending: map[uint64]route{}}
}

// Found is a finding about one instance.
type Found struct {
	Instance *Instance
	Finding  Finding
}

// Ready returns the findings since the last call.
func (v *View) Ready() []Found {
	found := v.found
	v.found = nil
	return found
}

// Router is the read-only part of a vrrp.Instance that the view needs.
type Router interface {
	State() vrrp.State
	Priority() uint8
	Advertised() uint8
	Master() netip.Addr
	Outranks(src netip.Addr, priority uint8) bool
	MasterDownInterval() time.Duration
	Wait() (vrrp.Wait, bool)
	MasterInterval() time.Duration
	Limits() vrrp.Limits
	CannotSend() bool
}

// Local describes an instance on this director.
type Local struct {
	Name       string
	Interface  string
	Source     netip.Addr
	Interval   time.Duration // advert_int
	Ask        bool          // peers are consulted; false with "takeover vrrp"
	VirtualMAC bool
	// Leader is the first member of its sync group, or the instance itself, with its configured priority. See
	// Tie.
	Leader         string
	LeaderPriority uint8
}

// Instance is the peer view of one vrrp_instance. The caller keeps Local up to date.
type Instance struct {
	Local
	// Lowered says that a tracker or a drain has lowered its priority.
	Lowered bool

	view      *View
	router    Router
	open      [numKinds]uint64 // the ID of the open query of each kind
	senders   [2]sender        // two masters are heard in turn
	sent      time.Duration    // this director's last advert
	master    confirmation     // see ConfirmMaster
	successor confirmation     // see ConfirmSuccessor
	better    confirmation     // see VerifyMaster
	worse     worseMaster
	search    search
}

// Add returns the view of a new instance.
func (v *View) Add(r Router) *Instance { return &Instance{view: v, router: r} }

// Close drops the instance's open queries.
func (p *Instance) Close() {
	for k := range p.open {
		p.view.cancel(&p.open[k])
	}
}

func (p *Instance) report(f Finding) { p.view.found = append(p.view.found, Found{p, f}) }

// sender is a router whose adverts were accepted.
type sender struct {
	addr netip.Addr
	at   time.Duration
}

// recent reports whether the sender's next advert is not yet overdue.
func (p *Instance) recent(now time.Duration, s sender) bool {
	return now-s.at < p.router.MasterInterval()*3/2
}

// Received records an accepted advert. After priority 0 the sender no longer counts as heard.
func (p *Instance) Received(now time.Duration, packet vrrp.Packet) {
	s := &p.senders
	if s[0].addr != packet.Src {
		s[0], s[1] = s[1], s[0]
	}
	s[0] = sender{packet.Src, now}
	if prio, ok := packet.Priority(); ok && prio == vrrp.PriorityStop {
		s[0] = sender{}
	}
}

// HearsRouter reports whether the last accepted advert is younger than the master-down interval.
func (p *Instance) HearsRouter(now time.Duration) bool {
	return p.senders[0].addr.IsValid() && now-p.senders[0].at < p.router.MasterDownInterval()
}

// LastSender returns the source of the last accepted advert.
func (p *Instance) LastSender() netip.Addr { return p.senders[0].addr }

// Sent records an advert of this director.
func (p *Instance) Sent(now time.Duration) { p.sent = now }

// LastSent returns when this director last sent an advert.
func (p *Instance) LastSent() time.Duration { return p.sent }

// Answer adds what this instance knows to the reply to another director's query.
func (p *Instance) Answer(now time.Duration, q event.PeerQuery, r *event.PeerReply) {
	r.Resigns = p.router.Limits().Resign != ""
	confirms := q.Of == "" && !q.Addr.IsValid() && q.Priority == 0
	if s := p.senders[0]; confirms && s.addr != q.Owner && p.recent(now, s) {
		r.Owner = s.addr // the asker may follow a former master
	}
	if p.router.State() == vrrp.Master {
		switch {
		case p.Source == q.Owner:
			r.Owns, r.Age, r.Priority, r.Owner = true, now-p.sent, p.router.Priority(), netip.Addr{}
			r.Mute = p.router.CannotSend()
			return
		case q.Priority > 0:
			r.Owner, r.Priority = p.Source, p.router.Advertised()
			return
		case confirms:
			r.Owner = p.Source
		}
	}
	for _, s := range p.senders {
		if s.addr == q.Owner && q.Owner.IsValid() {
			r.Hears, r.Age = true, now-s.at
			return
		}
	}
}
