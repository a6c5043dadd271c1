package locator

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/push"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// Proto is the ALPN name of one question and its answer, both in JSON.
const Proto = "quorate-locate/1"

const (
	// askTimeout includes a relayed question.
	askTimeout   = 1500 * time.Millisecond
	relayTimeout = 700 * time.Millisecond
	maxMessage   = 16 << 10
)

// presence is what a host says about itself, in questions and answers.
type presence struct {
	Address string       `json:"address,omitempty"` // empty if the host lacks its cluster address
	Sources []netip.Addr `json:"sources,omitempty"` // of its adverts
	Clone   *api.Clone   `json:"clone,omitempty"`   // set if the host is one
}

type question struct {
	presence
	Nonce string `json:"nonce"`
	// Relayed marks a question that a member passes on for another. It asks only whose the nonce is.
	Relayed bool `json:"relayed,omitempty"`
}

type answer struct {
	presence
	// Mine says that the nonce is that of the answering process.
	Mine bool `json:"mine,omitempty"`
	// Original is the address at which another host has proved the asker's key.
	Original netip.Addr `json:"original,omitzero"`
	// Confirmed says that the asker's recorded address leads to the asker.
	Confirmed bool `json:"confirmed,omitempty"`
	// Moved has the addresses of members that the member list lacks, by ID.
	Moved map[uint64]string `json:"moved,omitempty"`
}

// reply is an answer and its sender. A release without Proto proves its key, and has an empty answer.
type reply struct {
	answer
	from    cluster.Member
	at, via netip.Addr // the addresses of the sender, and of this host
}

// isOriginal reports whether a reply with the asker's key comes from another host that acts as that member.
func (r reply) isOriginal() bool { return !r.Mine && r.Clone == nil }

var errStranger = errors.New("the host has no member's key")

// ask puts a question to whichever member answers at an address.
func (s *Service) ask(ctx context.Context, address string, q question) (r reply, err error) {
	plain, err := fleet.Dialer(0).DialContext(ctx, "tcp", address)
	if err != nil {
		return r, err
	}
	defer func() { _ = plain.Close() }()
	defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
	cfg := memberkey.ClientTLS(s.Self.ID().Cert, cluster.Key{}, Proto, nil)
	cfg.NextProtos = append(cfg.NextProtos, identity.ProtoHTTP)
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		var known bool
		if r.from, known = s.holder(memberkey.PeerKeys(cs)); !known {
			return errStranger
		}
		return nil
	}
	conn := tls.Client(plain, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		return r, err
	}
	r.at, r.via = hostOf(plain.RemoteAddr()), hostOf(plain.LocalAddr())
	if conn.ConnectionState().NegotiatedProtocol != Proto {
		return r, nil
	}
	if err := json.NewEncoder(conn).Encode(q); err != nil {
		return r, err
	}
	return r, read(conn, &r.answer)
}

// holder returns the member, possibly this one, that has or had one of the keys.
func (s *Service) holder(keys []cluster.Key) (cluster.Member, bool) {
	self := s.Self.ID().Self()
	for _, k := range keys {
		if k == self.Key {
			return self, true
		}
		if m, ok := s.Self.Trust.Holder(k); ok {
			return m, true
		}
	}
	return cluster.Member{}, false
}

func read(c net.Conn, v any) error { return json.NewDecoder(io.LimitReader(c, maxMessage)).Decode(v) }

func hostOf(end net.Addr) netip.Addr {
	a, _ := netip.ParseAddrPort(end.String())
	return a.Addr().Unmap()
}

// Answer serves a connection that has negotiated Proto, and closes it. It reports whether the caller had a valid key.
func (s *Service) Answer(ctx context.Context, c *tls.Conn) (known bool) {
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(askTimeout)) // fails only for a closed connection
	var q question
	key, _ := memberkey.PeerKey(c.ConnectionState())
	caller, known := s.holder([]cluster.Key{key})
	if read(c, &q) != nil {
		return known
	}
	// The caller may be a clone from before a change of the key. It must learn that its original runs.
	a := answer{Mine: s.isOwnNonce(q.Nonce)}
	if own := s.presence(); known {
		a.presence = own
	} else if own.Clone != nil {
		a.Clone = &api.Clone{}
	}
	if known && !q.Relayed && !a.Mine {
		s.answerMember(ctx, caller, hostOf(c.RemoteAddr()), q, &a)
	}
	_ = json.NewEncoder(c).Encode(a) // the caller asks again
	return known
}

func (s *Service) answerMember(ctx context.Context, caller cluster.Member, from netip.Addr,
	q question, a *answer) {
	if q.Clone != nil {
		s.noteClone(caller, from, *q.Clone)
	}
	if caller.ID == s.Self.ID().ID || a.Clone != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	r, err := s.ask(ctx, s.Address(caller), question{Nonce: q.Nonce, Relayed: true})
	if err == nil && r.from.ID == caller.ID {
		if r.isOriginal() {
			a.Original = r.at
			return
		}
		a.Confirmed = r.Mine
	}
	a.Moved = s.book.confirmed()
	s.learn(caller, q.presence)
}

// learn records what another member says about itself.
func (s *Service) learn(m cluster.Member, p presence) {
	if p.Clone != nil {
		return
	}
	if identity.CheckAddress(p.Address) == nil {
		s.book.confirm(m, p.Address)
	}
	// Only the member with the lower ID opens a stream. Without one, the adverts from a new address would be rejected.
	if len(p.Sources) <= push.MaxAddresses && !slices.Contains(s.Peers.Fleet.Streams.Connected(), m.Name) {
		s.Peers.SetSources(m.Name, p.Sources)
	}
}
