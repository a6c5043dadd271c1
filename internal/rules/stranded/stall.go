package stranded

import (
	"net/netip"
	"slices"
	"time"
)

// A former owner ends a drain whose connections make no progress. The path test does not see a reply that is
// lost behind this host, and it needs a successor that is heard. So the drain is in doubt while sockets
// retransmit or the successor is silent, unless enough other sockets hear from their clients.
//
// An idle client sends nothing, just like one that is cut off. So a few clients are tickled during a doubt.
// Their answers take the way of all other packets, and end the doubt if that way works.

const (
	// movingFor is how long a socket counts as moving after its client's last segment.
	movingFor = 2 * time.Second
	// stallLimit is how long a doubt may last. It covers the time that a successor needs for a long list.
	stallLimit = 3 * time.Second
	// stalledPerMoving allows for the sockets that have just got a request, and are about to stall too.
	stalledPerMoving = 4
	// witnesses is the number of clients of each Source that one round tickles.
	witnesses = 32
)

// Flow counts the sockets of a VIP by their progress. An idle one is neither moving nor stalled.
type Flow struct {
	Moving  int           // a segment has arrived within movingFor, and none is being retransmitted
	Stalled int           // a segment has been retransmitted twice
	Sockets int           // all of them
	Quiet   time.Duration // since any has heard from its client
}

// Count adds a socket to the Flows. quiet is the time since its client's last segment.
func (s *Scanned) Count(c Conn, retransmits int, quiet time.Duration) {
	if s.Flows == nil {
		s.Flows = map[netip.Addr]Flow{}
	}
	if !isRemote(c) {
		return
	}
	f := s.Flows[c.VIP()]
	if f.Sockets++; f.Sockets == 1 || quiet < f.Quiet {
		f.Quiet = quiet
	}
	switch {
	case retransmits >= 2:
		f.Stalled++
	case retransmits == 0 && quiet < movingFor:
		f.Moving++
	}
	s.Flows[c.VIP()] = f
}

// stall is the evidence about one drain.
type stall struct {
	flow      Flow          // of the last scan
	flowAt    time.Duration // when that scan began
	scannedAt time.Duration // when its result arrived
	doubtFrom time.Duration // 0 without a doubt
	// A successor that falls silent may have failed. The verdict waits until graceUntil for the next one.
	heirSilent bool
	graceUntil time.Duration
	tickledAt  time.Duration
	cursor     int // of the next witness
	// A connection with DNAT may have no socket on this host, so its captured answer stands in for that.
	published  map[Conn]bool
	answeredAt time.Duration

	firewall firewallTest
}

// followFlow begins and ends the doubt about a drain, and tickles some clients meanwhile.
func (m *Machine) followFlow(v *vip, heirHeard bool) {
	s := &v.stall
	if isSilent := v.hasHeir && !heirHeard; isSilent != s.heirSilent {
		s.heirSilent, s.graceUntil = isSilent, m.now+v.takeoverTime
	}
	isSuspect := v.hasHeir && s.flow.Stalled > 0 || s.heirSilent
	isMoving := s.flow.Moving*stalledPerMoving > s.flow.Stalled
	hasAnswer := s.answeredAt > 0 && m.now-s.answeredAt < movingFor
	switch {
	case !isSuspect || isMoving || hasAnswer:
		s.doubtFrom = 0
	case s.doubtFrom == 0:
		s.doubtFrom = m.now
		m.emit(Tickle{Narrow: m.nextWitnesses(v)})
	case m.now-s.tickledAt >= retryPause:
		m.emit(Tickle{Broad: m.nextWitnesses(v)})
	}
}

// nextWitnesses takes turns among the clients, because any of them may be dead.
func (m *Machine) nextWitnesses(v *vip) (probes []Probe) {
	s := &v.stall
	s.published = map[Conn]bool{}
	for source, conns := range v.conns {
		for k := range min(len(conns), witnesses) {
			c := conns[(s.cursor+k)%len(conns)]
			if isRemote(c) {
				probes, s.published[c] = append(probes, Probe{Conn: c, Ack: BlindAck}), Source(source) == Published
			}
		}
	}
	s.cursor, s.tickledAt = s.cursor+witnesses, m.now
	return probes
}

func (m *Machine) hearWitnesses(answers Answers) {
	for _, v := range m.vips {
		s := &v.stall
		hasAnswer := func(published bool) bool {
			return slices.ContainsFunc(answers, func(a Answer) bool {
				isPublished, isWitness := s.published[a.Conn]
				return a.Kind == Holds && isWitness && isPublished == published
			})
		}
		if s.doubtFrom > 0 && hasAnswer(true) {
			s.answeredAt = m.now
		}
		if t := &s.firewall; t.dueAt > 0 && t.answeredAt == 0 && m.now >= t.from+fenceLifts && hasAnswer(false) {
			t.answeredAt = m.now
			v.rescan()
		}
	}
}

// isProven rests on a scan, so that a pause of this process ends no drain.
func (s *stall) isProven() bool {
	return s.doubtFrom > 0 && s.flowAt >= max(s.doubtFrom, s.graceUntil)+stallLimit
}
