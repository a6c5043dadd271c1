package peers

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/agent/push"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/internal/rules/isolation"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Hooks connect a Set to the rest of the cluster worker.
type Hooks struct {
	// Status returns this director's status without blocking.
	Status func() api.NodeStatus
	// Answer serves an API request that arrived on a stream.
	Answer func(ctx context.Context, from cluster.Member, conn net.Conn, request []byte) ([]byte, error)
	// Receive is offered the topics that a Set does not know, and reports whether it took the message.
	Receive func(from cluster.Member, topic string, data []byte) bool
}

// Set is this director's view of the other members.
type Set struct {
	Fleet *fleet.Members // sends them API requests

	self          *local.Self
	store         *localstore.Manager
	workers       *workers.Set
	hooks         Hooks
	streams       *stream.Streams
	membersUnsent atomic.Bool  // the checker worker lacks the current member list
	queries       atomic.Int64 // peer queries in progress
	view          vrrpView     // used only by SyncVRRP

	// The maps are indexed by member name. An entry stays until the member publishes another value.
	mu          sync.Mutex
	macs        map[string][]string
	sources     map[string][]netip.Addr
	stances     map[string]map[string]isolation.Stance
	generations map[string]int64
	next        map[string]string
	keeps       map[string][]string // see SetKeeps
}

// New returns a Set without streams; SyncMembers opens them.
func New(self *local.Self, store *localstore.Manager, w *workers.Set, h Hooks) *Set {
	s := &Set{self: self, store: store, workers: w, hooks: h, macs: map[string][]string{},
		sources: map[string][]netip.Addr{}, generations: map[string]int64{}, next: map[string]string{},
		keeps: map[string][]string{}, stances: map[string]map[string]isolation.Stance{}}
	saved, _ := self.Gens.Neighbours() // otherwise the members publish them again
	for _, n := range saved {
		s.SetSources(n.Name, n.Sources)
		s.macs[n.Name], s.keeps[n.Name], s.stances[n.Name] = n.MACs, n.Keeps, n.Stances
	}
	s.streams = stream.New(stream.Config{Self: self.ID().ID, Heard: s.receive, Answer: h.Answer,
		Logger: self.Log.With("part", "stream"),
		Dial: func(ctx context.Context, m cluster.Member) (net.Conn, error) {
			return s.Fleet.Dial(ctx, m.ID, m.Address, identity.ProtoStream)
		}})
	s.Fleet = &fleet.Members{Self: self.ID, Trust: self.Trust, Streams: s.streams, Now: self.Now,
		Own: h.Status, Sources: s.Sources, Ping: w.Ping, Next: s.nextAddress}
	return s
}

// Publish sends this director's current value of a topic to all members.
func (s *Set) Publish(topic string, data []byte) error { return s.streams.Publish(topic, data) }

// Handle serves a stream that member m has opened.
func (s *Set) Handle(c net.Conn, m cluster.Member) { s.streams.Handle(c, m) }

// Close ends all streams.
func (s *Set) Close() { s.streams.Close() }

// receive routes a published value. Unknown topics belong to the checker worker. If its queue is
// full, the value is dropped; the member publishes it again.
func (s *Set) receive(from cluster.Member, topic string, data []byte) {
	switch topic {
	case topicMACs:
		storeTopic(s, s.macs, from, topic, data, validMACs)
	case topicSources:
		sources, ok := decodeTopic(s, from, topic, data, func(l []netip.Addr) bool { return len(l) <= push.MaxAddresses })
		if ok {
			s.SetSources(from.Name, sources)
		}
	case topicStances:
		storeTopic(s, s.stances, from, topic, data, func(map[string]isolation.Stance) bool { return true })
	case topicRuns:
		storeTopic(s, s.generations, from, topic, data, func(n int64) bool { return n > 0 })
	case topicAddress:
		storeTopic(s, s.next, from, topic, data, func(a string) bool { return identity.CheckAddress(a) == nil })
	default:
		if s.hooks.Receive(from, topic, data) {
			return
		}
		_ = s.workers.Send(workers.Checker, supervisor.Message{Kind: supervisor.KindState, Member: from.Name,
			Topic: topic, Data: data})
	}
}

// SyncMembers opens and closes streams to match the member list, and sends that list to the checker
// worker.
func (s *Set) SyncMembers() {
	members := s.self.Members()
	if s.self.IsClone() { // its streams would replace those of the original
		s.streams.SetMembers(nil)
	} else {
		s.streams.SetMembers(members)
	}
	m := supervisor.Message{Kind: supervisor.KindMembers, Member: s.self.Name()}
	for _, o := range members {
		if !o.Witness { // a witness runs no checks
			m.Members = append(m.Members, o.Name)
		}
	}
	err := s.workers.Send(workers.Checker, m)
	if err != nil {
		s.self.Log.Debug("cannot send the member list to a worker; retrying", "worker", workers.Checker, "error", err)
	}
	s.membersUnsent.Store(err != nil)
}

// RetryMembers repeats SyncMembers if the checker worker did not get the list.
func (s *Set) RetryMembers() {
	if s.membersUnsent.Load() {
		s.SyncMembers()
	}
}

// vrrpView is what the vrrp worker knows about the other members.
type vrrpView struct {
	mu     sync.Mutex
	list   []node.Neighbour
	saved  bool      // list is on disk, and the worker was notified
	quorum time.Time // when this director last had quorum
}
