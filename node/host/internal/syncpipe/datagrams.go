package syncpipe

import (
	"hash/maphash"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// The kernel reports a UDP flow at its first packet, and again if it still sends after 1.25 s. A first
// report cannot tell a DNS query, which no backup needs, from a burst that is followed by a pause. The
// service's counters can: first reports pass while its flows average more than two packets. Otherwise only
// a second report does, so a stream among queries is still synced.
const (
	// datagramWindow is the period over which a service is judged. The counters lag by two seconds.
	datagramWindow = 8
	// holdFirst is how long a first report waits for the counters to change.
	holdFirst = 5 * time.Second
	// fewFlows per window always pass: they fill nothing, and their counters are not worth reading.
	fewFlows = 16
	maxHeld  = 1 << 20 // bytes
	// maxJudged bounds the services whose counters are read each second. The flows of further ones all pass.
	maxJudged = 256
	// fingerprints is how many first reports are remembered. Each may replace another.
	fingerprints = 1 << 20
)

// datagrams decides which reports of UDP flows are passed on. The zero value is ready.
type datagrams struct {
	services map[ipvs.Key]*datagramService
	seen     []uint32
	seed     maphash.Seed
	held     int // bytes
	judged   int
	// alwaysQueries are the services whose totals showed one-packet exchanges at the start of the last scan.
	alwaysQueries map[ipvs.Key]bool
}

type datagramService struct {
	seconds [datagramWindow]datagramCount // the current one is last
	sum     datagramCount
	total   ipvs.Traffic // at the last reading
	judged  bool         // its counters are being read
	queries bool         // they last showed one-packet exchanges
	held    []heldReports
}

type datagramCount struct{ reports, flows, packets uint64 }

// heldReports are the first reports of one second.
type heldReports struct {
	at      time.Duration
	entries []byte
	count   int
}

// streams reports whether the flows of the window had 2.5 packets on average. A resolver sends two queries.
func (s *datagramService) streams() bool {
	return !s.judged || 2*s.sum.packets >= 5*max(s.sum.flows, s.sum.reports)
}

// admit reports whether the report of a UDP flow is passed on now.
func (d *datagrams) admit(now time.Duration, service ipvs.Key, e connsync.Entry) bool {
	if d.repeats(e) {
		return true
	}
	s := d.services[service]
	if s == nil {
		s = &datagramService{}
		d.services[service] = s
	}
	s.seconds[datagramWindow-1].reports++
	if s.sum.reports++; s.sum.reports > fewFlows && !s.judged && d.judged < maxJudged {
		s.judged = true
		d.judged++
	}
	if s.streams() {
		return true
	}
	if d.held < maxHeld {
		if n := len(s.held); n == 0 || now-s.held[n-1].at > time.Second {
			s.held = append(s.held, heldReports{at: now})
		}
		h := &s.held[len(s.held)-1]
		d.held -= len(h.entries)
		h.entries, h.count = connsync.AppendEntry(h.entries, e), h.count+1
		d.held += len(h.entries)
	}
	return false
}

// repeats reports whether a flow was reported before, and remembers it.
func (d *datagrams) repeats(e connsync.Entry) bool {
	if d.seen == nil {
		d.seen, d.seed = make([]uint32, fingerprints), maphash.MakeSeed()
		d.services = map[ipvs.Key]*datagramService{}
	}
	var h maphash.Hash
	h.SetSeed(d.seed)
	_, _ = h.Write(e[10:14]) // the ports and addresses, see connsync.Entry
	_, _ = h.Write(e[24:])
	sum := h.Sum64()
	slot, fingerprint := &d.seen[sum%fingerprints], uint32(sum>>32)|1
	was := *slot
	*slot = fingerprint
	return was == fingerprint
}

// skips reports whether a scan leaves out a service's flows. It would find every query of the last minutes,
// and the kernel reports a stream again anyway.
func (d *datagrams) skips(service ipvs.Key) bool {
	s := d.services[service]
	return s != nil && s.queries || d.alwaysQueries[service]
}

// beforeScan judges services by their totals, because a worker that has just started knows nothing else.
func (d *datagrams) beforeScan(counters ipvs.Table) {
	const manyFlows = 1000
	d.alwaysQueries = map[ipvs.Key]bool{}
	for _, e := range counters {
		s := datagramService{judged: true}
		s.count(e)
		d.alwaysQueries[e.Service.Key] = s.sum.flows > manyFlows && !s.streams()
	}
}

// wanted returns the services whose counters the next tick needs.
func (d *datagrams) wanted() (keys []ipvs.Key) {
	for k, s := range d.services {
		if s.judged {
			keys = append(keys, k)
		}
	}
	return keys
}

// tick is called every second. It returns the held reports that are now passed on.
func (d *datagrams) tick(now time.Duration, counters ipvs.Table) (released []heldReports) {
	for _, e := range counters {
		if s := d.services[e.Service.Key]; s != nil {
			s.count(e)
		}
	}
	for _, s := range d.services {
		streams := s.streams()
		s.held = slices.DeleteFunc(s.held, func(h heldReports) bool {
			if streams {
				released = append(released, h)
			} else if now-h.at < holdFirst {
				return false
			}
			s.queries = !streams
			d.held -= len(h.entries)
			return true
		})
		if s.judged && s.sum.reports == 0 {
			s.judged = false
			d.judged--
		}
		first := s.seconds[0]
		s.sum = datagramCount{s.sum.reports - first.reports, s.sum.flows - first.flows, s.sum.packets - first.packets}
		copy(s.seconds[:], s.seconds[1:])
		s.seconds[datagramWindow-1] = datagramCount{}
	}
	return released
}

// count adds what the service has carried since the last reading.
func (s *datagramService) count(e ipvs.Entry) {
	var total ipvs.Stats
	for _, r := range e.Destinations {
		total.Add(r.Stats)
	}
	if total.Conns >= s.total.Conns && total.PacketsIn >= s.total.PacketsIn { // unless a server has left
		flows, packets := total.Conns-s.total.Conns, total.PacketsIn-s.total.PacketsIn
		last := &s.seconds[datagramWindow-1]
		last.flows, last.packets = last.flows+flows, last.packets+packets
		s.sum.flows, s.sum.packets = s.sum.flows+flows, s.sum.packets+packets
	}
	s.total = total.Traffic
}
