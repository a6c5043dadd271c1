package stranded

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
)

// Conn is a TCP connection to a VIP. It has no pointers, so that the garbage collector skips long lists.
type Conn struct {
	vip, client      [16]byte
	port, clientPort uint16
}

// ConnOf returns the connection between two ends of the same address family.
func ConnOf(service, client netip.AddrPort) Conn {
	return Conn{service.Addr().As16(), client.Addr().As16(), service.Port(), client.Port()}
}

// VIP returns the address of the service.
func (c Conn) VIP() netip.Addr { return netip.AddrFrom16(c.vip).Unmap() }

// Service returns the director's end.
func (c Conn) Service() netip.AddrPort { return netip.AddrPortFrom(c.VIP(), c.port) }

// Client returns the other end.
func (c Conn) Client() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(c.client).Unmap(), c.clientPort)
}

// hash mixes the connection with a seed, so that clients cannot aim at one page.
func (c Conn) hash(seed uint64) uint64 {
	be := binary.BigEndian
	h := seed
	for _, word := range [...]uint64{be.Uint64(c.vip[:]), be.Uint64(c.vip[8:]), be.Uint64(c.client[:]),
		be.Uint64(c.client[8:]), uint64(c.port)<<16 | uint64(c.clientPort)} {
		h = (h ^ word) * 0x9e3779b97f4a7c15
		h = (h ^ h>>32) * 0xd6e8feb86659fd93
		h ^= h >> 32
	}
	return h
}

// MaxConns is the number of connections that one director lists.
const MaxConns = 200_000

// Listing is the result of a scan.
type Listing struct {
	Conns []Conn
	// Excess counts the connections beyond MaxConns, by VIP.
	Excess map[netip.Addr]int
}

// Add lists or counts a connection.
func (l *Listing) Add(c Conn) {
	if len(l.Conns) < MaxConns {
		l.Conns = append(l.Conns, c)
		return
	}
	if l.Excess == nil {
		l.Excess = map[netip.Addr]int{}
	}
	l.Excess[c.VIP()]++
}

func (l *Listing) equals(o *Listing) bool {
	return o != nil && slices.Equal(l.Conns, o.Conns) && maps.Equal(l.Excess, o.Excess)
}

const (
	pageCount = 256
	// maxPage makes a page fit into one message. With MaxConns, a page has 781 connections on average, with a
	// standard deviation of 28.
	maxPage = 1000
)

// book is a director's list, spread over pages by hash. Only pages whose checksum has changed are sent.
type book struct {
	pages [pageCount][]Conn
	sums  [pageCount]uint32 // independent of the order, and 0 for an empty page
}

func (b *book) add(seed uint64, c Conn) (fits bool) {
	h := c.hash(seed)
	p := h >> 32 % pageCount
	if len(b.pages[p]) == maxPage {
		return false
	}
	b.pages[p], b.sums[p] = append(b.pages[p], c), b.sums[p]+uint32(h)
	return true
}

func (b *book) has(seed uint64, c Conn) bool {
	return slices.Contains(b.pages[c.hash(seed)>>32%pageCount], c)
}

func (b *book) setPage(seed uint64, p uint8, conns []Conn) {
	b.pages[p], b.sums[p] = conns, 0
	for _, c := range conns {
		b.sums[p] += uint32(c.hash(seed))
	}
}
