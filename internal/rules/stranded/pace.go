package stranded

import "time"

// Source is a table of the kernel that has connections.
type Source uint8

// Values of Source.
const (
	Sockets   Source = iota
	Published        // connection tracking: ports that DNAT leads to a container or to another port
	sources
)

// The kernel reports new connections only at a cost for each packet, so the tables are scanned. A scan costs time in
// proportion to its table. The pause after it is that many times as long:
const (
	idleShare = 300
	busyShare = 20 // if the counters show new clients
)

// Counters are the kernel's statistics, which are cheap to read. They answer ReadCounters.
type Counters struct {
	Accepted, Dialled uint64 // TCP connections since the boot
	Established       uint64 // at present
	Forwarded         uint64 // packets since the boot
}

// pacer decides when a source is scanned.
type pacer struct {
	running           bool
	started, finished int
	began, cost       time.Duration // of the last scan
	before            Counters      // of the last scan
	news              bool          // since the last scan
	failed            bool          // the last scan
	complete          bool          // the last scan has listed all connections
}

// count looks for signs of new clients. Health checks of local services must not count. They are accepted and dialled
// on the same host, and end before the next sample.
func (p *pacer) count(s Source, previous, now Counters) {
	fromOutside := now.Accepted-p.before.Accepted > now.Dialled-p.before.Dialled
	lasting := min(previous.Established, now.Established) > p.before.Established
	forwards := s == Published && now.Forwarded != p.before.Forwarded
	p.news = p.news || fromOutside || lasting || forwards
	p.before.Established = min(p.before.Established, now.Established)
}

func (p *pacer) due(now time.Duration) bool {
	pause := idleShare * p.cost
	if p.news {
		pause = busyShare * p.cost
	}
	return now-p.began >= pause
}

func (p *pacer) start(now time.Duration, c Counters) {
	p.running, p.began, p.before, p.news = true, now, c, false
	p.started++
}

func (p *pacer) finish(ev Scanned) {
	p.running, p.cost, p.complete = false, ev.Cost, !ev.Failed && len(ev.Excess) == 0
	p.failed = ev.Failed
	p.finished++
}
