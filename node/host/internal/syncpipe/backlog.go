package syncpipe

import (
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/flows"
	"quorate/ipvs/connsync"
)

const (
	// maxInFlight limits the unacknowledged bytes, because other messages share the queue.
	maxInFlight = 256 << 10
	// Acknowledged entries are kept for retention, up to maxBuffered bytes in all, so that a
	// restarted cluster worker gets them again.
	retention   = 5 * time.Second
	maxBuffered = 8 << 20
	// Entries that may not have reached the log are kept for longer.
	unsettledRetention = maxDowntime
)

// backlog buffers the kernel's recent updates.
type backlog struct {
	list        []batch
	taken, sent int // lengths of the acknowledged and the sent prefix of list
	ahead       int // bytes sent but not acknowledged
	waiting     int // bytes not sent
	size        int // bytes of all
	seq         uint64
	// Positions, see flows.Settled: the batches behind needed are unsettled, unless it is 0.
	needed, dropped uint64
}

type batch struct {
	seq   uint64
	at    time.Duration
	conns flows.Heard
}

// put appends a batch and returns the number of unsent entries that it displaced.
func (h *backlog) put(now time.Duration, c flows.Heard) (lost int) {
	h.seq++
	h.list = append(h.list, batch{h.seq, now, c})
	h.size += len(c.Entries)
	h.waiting += len(c.Entries)
	for h.size > maxBuffered {
		if h.sent == 0 {
			first, next := h.list[0].conns, &h.list[1].conns // one batch is far below the limit
			lost, h.waiting = lost+first.Count, h.waiting-len(first.Entries)
			if next.ScanEnd == 0 {
				next.ScanEnd, next.ScanFailed = first.ScanEnd, first.ScanFailed
			}
		}
		h.dropFirst()
	}
	h.trim(now)
	return lost
}

func (h *backlog) dropFirst() {
	size := len(h.list[0].conns.Entries)
	if h.taken == 0 && h.sent > 0 {
		h.ahead -= size
	}
	h.size -= size
	h.dropped = max(h.dropped, h.list[0].conns.Position)
	h.taken, h.sent = max(0, h.taken-1), max(0, h.sent-1)
	h.list[0] = batch{}
	h.list = h.list[1:]
}

// trim drops acknowledged batches that are older than retention.
func (h *backlog) trim(now time.Duration) {
	for h.taken > 0 && now-h.list[0].at > h.retention(h.list[0]) {
		h.dropFirst()
	}
	if len(h.list) == 0 {
		h.list = nil
	}
}

func (h *backlog) retention(b batch) time.Duration {
	if h.needed != 0 && b.conns.Position > h.needed {
		return unsettledRetention
	}
	return retention
}

func (h *backlog) unsent() bool { return h.sent < len(h.list) }

// next returns the batch to send now, or nil.
func (h *backlog) next() *batch {
	if h.sent == len(h.list) || h.ahead > 0 && h.ahead+len(h.list[h.sent].conns.Entries) > maxInFlight {
		return nil
	}
	b := h.list[h.sent]
	h.sent++
	h.ahead += len(b.conns.Entries)
	h.waiting -= len(b.conns.Entries)
	return &b
}

func (h *backlog) took(seq uint64) {
	for h.taken < h.sent && h.list[h.taken].seq <= seq {
		h.ahead -= len(h.list[h.taken].conns.Entries)
		h.taken++
	}
}

// forget removes the entries of some VIPs from the sent batches, so that they are not resent.
func (h *backlog) forget(vips []netip.Addr) {
	for k := range h.list[:h.sent] {
		old := h.list[k].conns
		left := old
		left.Entries, left.Count = nil, 0
		m := connsync.Entries(old.Entries, old.Count)
		for e := m.Next(); e != nil; e = m.Next() {
			if !slices.Contains(vips, e.Virtual().Addr()) {
				left.Entries = connsync.AppendEntry(left.Entries, e)
				left.Count++
			}
		}
		h.list[k].conns = left
		less := len(old.Entries) - len(left.Entries)
		if h.size -= less; k >= h.taken {
			h.ahead -= less
		}
	}
}

// rewind marks all batches as unsent, for a new relay. Its scan and probe IDs start again at 1.
func (h *backlog) rewind() {
	h.taken, h.sent, h.ahead, h.waiting = 0, 0, 0, h.size
	for k := range h.list {
		c := &h.list[k].conns
		c.ScanID, c.ScanEnd, c.ScanFailed, c.Marker = 0, 0, false, 0
	}
}
