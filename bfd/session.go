package bfd

import (
	"fmt"
	"net/netip"
	"time"
)

// Config is one session.
type Config struct {
	Name     string
	Neighbor netip.Addr
	Multihop bool
	// MinTx is the interval of packets that this end would like while the session is up, IdleTx the
	// one until then, at least a second (RFC 5880 6.8.3).
	MinTx, IdleTx time.Duration
	MinRx         time.Duration // the shortest interval at which packets can be taken
	Multiplier    uint8         // how many packets may be lost in a row; not 0
	Passive       bool          // says nothing before the neighbour does
	// TTL is the least that a packet may arrive with; 0: any. Over a single hop it is 255, which
	// nobody farther away can bring about (RFC 5881 5).
	TTL uint8
	// Restart, if set, lets the session survive a restart of this process: see ExpectRestart, for which it is
	// the tolerated pause. An unexpected restart must be over within the usual detection time.
	Restart time.Duration
	// Independent sets the C bit. A router then takes the session's failure for that of the host, and not for a
	// graceful restart of its routing protocol (RFC 5882 4.3).
	Independent bool
}

// grace is how many idle intervals a session has to come up before it is said to be down, when it is
// new, or its neighbour switched it off and on again.
const grace = 3

// session is the machine of one session. Variables have the names of RFC 5880 6.8.1 in comments.
type session struct {
	cfg    Config
	out    *[]Action
	random func() uint64

	state State  // SessionState
	diag  Diag   // LocalDiag
	my    uint32 // LocalDiscr
	told  bool   // that it is up, or not
	up    bool   // which of it
	since time.Duration
	waits bool // for the end of the grace that began at from
	from  time.Duration
	off   bool // the neighbour has switched it off

	remote  Packet // the last one; zero My: nothing was heard for a detection time
	tx, rx  time.Duration
	polling bool
	sent    Packet
	next    time.Duration // the next periodic packet
	heard   time.Duration
	silence time.Duration // the one that ended it
	trouble string        // what was told since the session was up last

	restartBy time.Duration // see expectRestart
}

func (s *session) emit(a Action) { *s.out = append(*s.out, a) }

// wanted are the intervals to be told (DesiredMinTxInterval, RequiredMinRxInterval).
func (s *session) wanted() (tx, rx time.Duration) {
	if s.state != Up {
		return max(s.cfg.IdleTx, time.Second), s.cfg.MinRx
	}
	return s.cfg.MinTx, s.cfg.MinRx
}

// renegotiate follows a change of what is wanted. The neighbour must know before packets may come
// less often, or a silence may be shorter (RFC 5880 6.8.3).
func (s *session) renegotiate() {
	tx, rx := s.wanted()
	if s.state != Up {
		s.tx, s.rx, s.polling = tx, rx, false
		return
	}
	s.polling = s.polling || tx != s.sent.MinTx || rx != s.sent.MinRx
	s.tx, s.rx = min(s.tx, tx), max(s.rx, rx)
}

// interval between periodic packets, without jitter; 0: none are to be sent (RFC 5880 6.8.7).
func (s *session) interval() time.Duration {
	switch r := s.remote; {
	case r.My == 0:
		if s.cfg.Passive {
			return 0
		}
	case r.MinRx == 0:
		return 0
	case r.Flags&Demand != 0 && s.state == Up && r.State == Up && !s.polling:
		return 0
	}
	return max(s.tx, s.remote.MinRx)
}

// detection is how long a silence means nothing (RFC 5880 6.8.4).
func (s *session) detection() time.Duration {
	return time.Duration(s.remote.Multiplier) * max(s.rx, s.remote.MinTx)
}

func (s *session) packet() Packet {
	tx, rx := s.wanted()
	p := Packet{State: s.state, Diag: s.diag, Multiplier: s.cfg.Multiplier, My: s.my, Your: s.remote.My,
		MinTx: tx, MinRx: rx}
	if s.cfg.Independent {
		p.Flags = Independent
	}
	return p
}

// send transmits a packet now. What is not an answer is a periodic one, and the next comes one
// interval later, less up to a quarter, so that sessions do not send in step (RFC 5880 6.8.7).
func (s *session) send(now time.Duration, answer bool) {
	p := s.packet()
	p.Multiplier = s.multiplier(now)
	s.sent = p
	if answer {
		p.Flags |= Final
	} else {
		if s.polling {
			p.Flags |= Poll
		}
		d := s.interval()
		least, most := 75, 100
		if s.cfg.Multiplier == 1 {
			most = 90
		}
		s.next = now + d*time.Duration(least)/100 +
			time.Duration(s.random()%uint64(int(d)*(most-least)/100+1))
	}
	s.emit(Send{Session: s.cfg.Name, Packet: p})
}

// turn changes the state. The neighbour hears of it at once.
func (s *session) turn(now time.Duration, to State, d Diag) {
	was := s.state
	s.state, s.diag = to, d
	s.renegotiate()
	switch {
	case to == Up:
		s.judge(now, true)
		s.troubled("")
	case was == Up && s.off:
		s.waits, s.from = true, now
	case was == Up:
		s.judge(now, false)
	}
}

// judge tells how the session is, if that is news.
func (s *session) judge(now time.Duration, up bool) {
	if !s.told || s.up != up {
		s.since = now
		s.emit(Changed{Session: s.cfg.Name, Up: up, Why: s.why()})
	}
	s.told, s.up, s.waits = true, up, false
}

// troubled tells the first trouble that there is, and when the session is up that it is over.
func (s *session) troubled(why string) {
	if (s.trouble == "") != (why == "") {
		s.trouble = why
		s.emit(Trouble{Session: s.cfg.Name, Why: why})
	}
}

func (s *session) why() string {
	switch {
	case s.state == Up:
		return "up"
	case s.off:
		return "the neighbour has administratively disabled the session"
	case s.diag == Expired:
		return fmt.Sprintf("no packet received for %v", s.silence)
	case s.diag != NoDiag:
		return s.diag.String()
	case s.trouble != "":
		return s.trouble
	case s.remote.My == 0:
		return "no packet received yet"
	}
	return "the neighbour does not receive this host's packets"
}

// receive takes a packet that is for this session (RFC 5880 6.8.6).
func (s *session) receive(now time.Duration, p Packet) {
	s.resume(p)
	s.remote, s.heard = p, now
	if p.Flags&Final != 0 && s.polling {
		s.polling = false
		s.tx, s.rx = s.wanted()
	}
	if off := p.State == AdminDown; off != s.off {
		s.off, s.from = off, now
		if !off {
			s.waits = true
			s.troubled("")
		}
	}
	was, silent := s.state, s.interval()
	switch {
	case p.State == AdminDown && s.state != Down:
		s.turn(now, Down, NeighborDown)
	case p.State == AdminDown:
	case s.state == Down && p.State == Down:
		s.turn(now, Init, NoDiag)
	case s.state == Down && p.State == Init, s.state == Init && p.State >= Init:
		s.turn(now, Up, NoDiag)
	case s.state == Up && p.State == Down:
		s.turn(now, Down, NeighborDown)
	}
	switch {
	case p.Flags&Poll != 0:
		s.send(now, true)
	case s.state != was && s.interval() > 0:
		s.send(now, false)
	}
	switch {
	case silent == 0 && s.interval() > 0, s.next > now+s.interval():
		s.next = now // it may be sent to again, or faster than before
	}
}

// deadline is when Tick is wanted.
func (s *session) deadline() (at time.Duration, ok bool) {
	earlier := func(t time.Duration) {
		if !ok || t < at {
			at, ok = t, true
		}
	}
	if s.interval() > 0 {
		earlier(s.next)
	}
	if s.remote.My != 0 {
		earlier(s.heard + s.detection())
	}
	if s.waits {
		earlier(s.from + grace*max(s.cfg.IdleTx, time.Second))
	}
	return at, ok
}

func (s *session) silent(now time.Duration) bool {
	return s.remote.My != 0 && now >= s.heard+s.detection()
}

func (s *session) tick(now time.Duration) {
	if s.silent(now) {
		if s.state != Down {
			s.silence = s.detection()
			s.turn(now, Down, Expired)
			s.send(now, false) // it still names the neighbour's session
		}
		s.remote = Packet{} // RFC 5880 6.8.1, RemoteDiscr
	}
	if s.waits && now >= s.from+grace*max(s.cfg.IdleTx, time.Second) {
		if s.waits = false; s.off && s.told { // RFC 5882 3.2: that is no failure
			s.troubled("the neighbour has disabled the session (AdminDown), so BFD cannot detect failures")
		} else {
			s.judge(now, false)
		}
	}
	if s.interval() > 0 && now >= s.next {
		s.send(now, false)
	}
}
