package auth

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/program/memberkey"
)

// Gate tracks the connections on the cluster port.
type Gate struct {
	Self    *local.Self
	Store   *localstore.Manager
	Conns   inbound.Conns   // open connections
	Callers inbound.Callers // rejected callers
	// IsLossyTo reports whether an address is that of a member to which packets are known to be lost.
	IsLossyTo func(netip.Addr) bool

	lastRemoval atomic.Int64 // when a member was last removed, in Unix nanoseconds
}

// SetRoster adopts the store's member list.
func (gate *Gate) SetRoster(r raftstore.Roster) {
	if gate.Self.Trust.Set(r) {
		gate.lastRemoval.Store(gate.Self.Now().UnixNano())
	}
}

// DisconnectFormerMembers closes the connections of keys that have left the member list.
func (gate *Gate) DisconnectFormerMembers() {
	gate.Conns.Sweep(func(k cluster.Key, user bool) bool {
		_, ok := gate.Self.Trust.Holder(k)
		// The store may be the caller and must not be read here. DisconnectFormerUsers checks the users.
		return ok || user
	})
}

// Reject records a rejected caller. Connections without a valid key from a member dropped by a
// recovery are ignored: it is only looking for its old cluster.
func (gate *Gate) Reject(why inbound.Why, member, detail, remote string) {
	if (why == inbound.NoKey || why == inbound.UnknownKey) && gate.Store.IsLostAt(identity.SourceOf(remote)) {
		return
	}
	gate.Callers.Note(why, member, detail, identity.SourceOf(remote), gate.Self.Now(), gate.Self.Log)
}

// RejectHandshake records a failed TLS handshake, unless packet loss explains it. Otherwise an operator would be told
// to block a member.
func (gate *Gate) RejectHandshake(remote string) {
	if !gate.IsLossyTo(identity.SourceOf(remote)) {
		gate.Reject(inbound.NoKey, "", "", remote)
	}
}

// removalGrace is how long a removed member may keep connecting unreported. It learns of its
// removal from the replies.
const removalGrace = 10 * time.Second

// RejectUnknown records a connection from a non-member. That includes joining hosts, which are too
// rare to trigger a report.
func (gate *Gate) RejectUnknown(g *inbound.Conn, cs tls.ConnectionState) {
	why, member := inbound.NoKey, cluster.Member{}
	k, ok := memberkey.PeerKey(cs)
	if gate.Store.NoteLost(k) {
		return
	}
	if was, removed := gate.Self.Trust.FormerHolder(k); ok && removed {
		if gate.Self.Now().Sub(time.Unix(0, gate.lastRemoval.Load())) < removalGrace {
			return
		}
		why, member = inbound.FormerMember, was
		if _, stays := gate.Self.Trust.Member(was.ID); stays {
			why = inbound.ReplacedKey
		}
	} else if ok && cs.NegotiatedProtocol == identity.ProtoRaft {
		why = inbound.UnknownKey
	}
	gate.Reject(why, member.Name, "", g.RemoteAddr().String())
}

// Recognise finds the member whose key the peer holds. From then on, the connection is closed when
// that membership ends.
func (gate *Gate) Recognise(g *inbound.Conn, cs tls.ConnectionState) (cluster.Member, bool) {
	k, ok := memberkey.PeerKey(cs)
	if !ok {
		return cluster.Member{}, false
	}
	if _, ok := gate.Self.Trust.Holder(k); !ok {
		return cluster.Member{}, false
	}
	gate.Conns.Identify(g, k, false)
	return gate.Self.Trust.Holder(k) // check again: a removal in between would have missed the connection
}

var errUnknownKey = errors.New("the peer's key is not in the member list")

// MemberOf returns the member that has opened c.
func (gate *Gate) MemberOf(c net.Conn) (cluster.Member, error) {
	g, ok := inbound.Of(c)
	if !ok {
		return cluster.Member{}, errors.New("the connection did not arrive on the cluster port")
	}
	m, ok := gate.Recognise(g, c.(*tls.Conn).ConnectionState())
	if !ok {
		return cluster.Member{}, errUnknownKey
	}
	return m, nil
}

// AuthorizeStore checks that the peer of a store connection is the member that it claims to be, and
// returns that member's address.
func (gate *Gate) AuthorizeStore(c net.Conn, claimed cluster.Member) (address string, err error) {
	m, err := gate.MemberOf(c)
	switch {
	case errors.Is(err, errUnknownKey):
		k, _ := memberkey.PeerKey(c.(*tls.Conn).ConnectionState())
		return "", errors.New(cmp.Or(gate.Store.LostMessage(k), err.Error()))
	case err != nil:
		return "", err
	case m.ID != claimed.ID:
		gate.Reject(inbound.Impostor, m.Name, "", c.RemoteAddr().String())
		return "", errors.New("the peer's key belongs to another member: " + m.Name)
	}
	return m.Address, nil
}
