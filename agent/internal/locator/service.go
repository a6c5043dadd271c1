package locator

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
)

// Service locates this director and the other members.
type Service struct {
	Self      *local.Self
	Store     *localstore.Manager
	Peers     *peers.Set
	Overrides *overrides.Service

	book     book
	outdated outdatedCache
	cleared  atomic.Bool   // a member has answered a survey that found no original
	contact  atomic.Bool   // see HasContact
	surveyed chan struct{} // closed when the store need not wait for the first survey

	identifying sync.Mutex // held by the one running Identify

	surveying sync.Mutex // serialises surveys, and guards misses
	misses    int        // surveys in a row that found no original

	mu     sync.Mutex
	nonce  string
	clone  *api.Clone // set while this host is a clone
	clones map[cloneKey]sighting
}

// New returns a Service that knows of no move.
func New(self *local.Self, store *localstore.Manager, p *peers.Set, o *overrides.Service) *Service {
	return &Service{Self: self, Store: store, Peers: p, Overrides: o, surveyed: make(chan struct{}),
		book: book{self: self, moves: map[uint64]move{}}}
}

// Load reads the saved state, after the overrides have loaded theirs.
func (s *Service) Load() {
	s.book.load()
	if o := s.Overrides.CloneDrain(); o != nil {
		s.setClone(s.describeClone(o.Barred))
	}
}

// SetMissing records whether the host lacks its cluster address.
func (s *Service) SetMissing(missing bool) {
	if was := s.Self.SetLacksAddress(missing); missing && !was {
		s.cleared.Store(false) // a running VM can be cloned too
	}
}

// Run surveys the members once after the start, and then whenever an address is in doubt, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	release := sync.OnceFunc(func() { close(s.surveyed) })
	defer release()
	if !s.isDisplaced() {
		release()
	}
	for {
		next := time.Now().Add(pulse.Next(time.Second))
		s.book.follow(s.Self.Members())
		if s.isDue() {
			s.Survey(ctx)
		}
		release()
		s.Store.Review()
		if !pulse.Sleep(ctx, time.Until(next)) {
			return
		}
	}
}

// AwaitSurvey waits for the first survey of a host that may be a clone.
func (s *Service) AwaitSurvey() { <-s.surveyed }

// isDisplaced reports whether the member list has an address for this director that is not its own.
func (s *Service) isDisplaced() bool { return s.Self.LacksAddress() || s.isUnlisted() }

func (s *Service) isUnlisted() bool {
	id := s.Self.ID()
	listed, ok := s.Self.Trust.Member(id.ID)
	return ok && !api.SameAddress(listed.Address, id.Address)
}

func (s *Service) isDue() bool {
	st, removed := s.Store.State()
	if removed {
		return false
	}
	searches := s.book.hasPending() && (st == nil || !st.Status().HasQuorum)
	unchecked := !s.cleared.Load() && len(s.Self.Members()) > 1
	return s.isDisplaced() || s.Self.IsClone() || searches || unchecked
}

var errUnchecked = errors.New("this host lacks its recorded address, and may be a clone")

// MayConnect says why this host must not open a store connection or a stream. Either would replace the original's.
func (s *Service) MayConnect() error {
	if s.Self.IsClone() {
		return localstore.ErrClone
	}
	if !s.cleared.Load() && s.isDisplaced() {
		return errUnchecked
	}
	return nil
}

// Address returns where a member was last found.
func (s *Service) Address(m cluster.Member) string { return s.book.address(m) }

// HasContact reports whether the last survey reached a member that has its cluster address, and so can vote.
func (s *Service) HasContact() bool { return s.contact.Load() }

// AnswersAt reports whether a member proves its key at an address.
func (s *Service) AnswersAt(ctx context.Context, m cluster.Member, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	r, err := s.ask(ctx, address, question{Relayed: true})
	return err == nil && r.from.ID == m.ID && r.Clone == nil
}

// Expect saves an address at which to look for a member. It is used only once the member answers there.
func (s *Service) Expect(m cluster.Member, address string) error { return s.book.expect(m, address) }

// findings are the results of one survey.
type findings struct {
	original  netip.Addr // of another host with this director's key
	confirmed bool       // the recorded address leads to this process
	answered  bool       // by another member
	contact   bool       // see HasContact
}

// Survey asks every address at which a member may run, and acts on the answers.
func (s *Service) Survey(ctx context.Context) {
	s.surveying.Lock()
	defer s.surveying.Unlock()
	q := question{presence: s.presence(), Nonce: rand.Text()}
	s.mu.Lock()
	s.nonce = q.Nonce
	s.mu.Unlock()
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	targets := s.targets()
	replies := make(chan reply, len(targets))
	for _, address := range targets {
		go func() {
			r, err := s.ask(asking, address, q)
			if err != nil {
				r = reply{}
			}
			replies <- r
		}()
	}
	var f findings
	for range targets {
		s.weigh(<-replies, &f)
	}
	if ctx.Err() == nil {
		s.conclude(f)
	}
}

// weigh adds a reply to the findings. It acts on an original at once, because an election may be running.
func (s *Service) weigh(r reply, f *findings) {
	self, original := s.Self.ID().ID, r.Original
	switch {
	case r.from.ID == 0 || r.Clone != nil:
		return
	case r.from.ID == self && r.isOriginal():
		original = r.at
	case r.from.ID == self:
		f.confirmed = f.confirmed || len(s.Self.Members()) == 1 // otherwise the others know better
	default:
		f.answered, f.confirmed, f.contact = true, f.confirmed || r.Confirmed, f.contact || r.Address != ""
		s.learn(r.from, r.presence)
		for id, address := range r.Moved {
			if m, ok := s.Self.Trust.Member(id); ok && id != self {
				s.book.suggest(m, address)
			}
		}
	}
	// At an address of this host, it is a cluster worker that is about to end.
	if original.IsValid() && !local.HasAddress(original) && !f.original.IsValid() {
		f.original = original
		s.standDown(original, r.via)
	}
}

// maxMisses is how many surveys in a row the original may miss before it stops barring its clone.
const maxMisses = 2

func (s *Service) conclude(f findings) {
	s.contact.Store(f.contact)
	if f.original.IsValid() {
		s.misses = 0
		return
	}
	s.misses++
	if f.answered {
		s.cleared.Store(true)
	}
	switch {
	case !s.Self.IsClone():
	case f.confirmed:
		s.logFailure(s.resume())
	case s.misses >= maxMisses:
		s.logFailure(s.become(s.describeClone(false)))
	}
}

// targets returns the addresses at which members may run.
func (s *Service) targets() []string {
	id, members := s.Self.ID(), s.Self.Members()
	list := s.book.pending()
	inDoubt := s.isDisplaced() || s.Self.IsClone()
	for _, m := range members {
		if m.ID != id.ID || inDoubt {
			list = append(list, m.Address)
		}
	}
	if s.Self.LacksAddress() {
		list = append(list, id.Address)
	}
	if own := s.Peers.Fleet.Own(); inDoubt && !own.Store.HasQuorum {
		for _, in := range own.Instances {
			if in.State == "BACKUP" && in.Master.IsGlobalUnicast() {
				list = append(list, onMemberPorts(in.Master, members)...)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func onMemberPorts(host netip.Addr, members []cluster.Member) (list []string) {
	for _, m := range members {
		_, port, _ := net.SplitHostPort(m.Address)
		list = append(list, net.JoinHostPort(host.String(), port))
	}
	return list
}

func (s *Service) presence() presence {
	p := presence{Sources: s.Peers.Sources(s.Self.Name()), Clone: s.Clone()}
	if !s.Self.LacksAddress() {
		p.Address = s.Self.ID().Address
	}
	return p
}

func (s *Service) isOwnNonce(nonce string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return nonce != "" && nonce == s.nonce
}

// Describe adds what is unusual about the members' addresses to a status.
func (s *Service) Describe(st *api.NodeStatus) {
	l := api.Location{Clone: s.Clone(), Clones: s.sightings(), Outdated: s.outdatedAddresses()}
	if s.Self.LacksAddress() {
		if l.Missing = true; s.Self.ID().Next == "" { // otherwise the operator has chosen the address
			l.Unlisted = s.Guess()
		}
	} else if s.isUnlisted() {
		l.Unlisted = s.Self.ID().Address
	}
	if l.Clone != nil && !l.Missing {
		l.Unlisted = s.Self.ID().Address
	}
	isDisplaced := l.Missing || l.Unlisted != ""
	if isDisplaced || len(l.Clones)+len(l.Outdated) > 0 {
		st.Location = &l
	}
}
