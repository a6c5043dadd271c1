package ipvs

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Conn is a connection in the kernel's table. One without a port of the client is a persistence
// template: it keeps a client's next connections on the same server.
type Conn struct {
	Protocol string         `json:"protocol"` // TCP, UDP, SCTP; IP of a template for all of them
	Client   netip.AddrPort `json:"client"`
	Virtual  netip.AddrPort `json:"virtual"`
	Server   netip.AddrPort `json:"server"`
	State    string         `json:"state"` // in the kernel's words
	Expires  time.Duration  `json:"expires_ns"`
	Engine   string         `json:"engine,omitempty"` // persistence engine of a template
}

// ParseConn reads a line of /proc/net/ip_vs_conn.
func ParseConn(line []byte) (c Conn, ok bool) {
	f := bytes.Fields(line)
	if len(f) < 9 {
		return c, false
	}
	c.Protocol, c.State = string(f[0]), string(f[7])
	if len(f) > 9 {
		c.Engine = string(f[9])
	}
	seconds, err := strconv.ParseUint(string(f[8]), 10, 32)
	c.Expires = time.Duration(seconds) * time.Second
	for k, to := range []*netip.AddrPort{&c.Client, &c.Virtual, &c.Server} {
		addr, port := f[1+2*k], f[2+2*k]
		n, perr := strconv.ParseUint(string(port), 16, 16)
		a, aerr := parseHexAddr(addr)
		err = errors.Join(err, perr, aerr)
		*to = netip.AddrPortFrom(a, uint16(n))
	}
	return c, err == nil
}

// parseHexAddr reads C0A802F0, or an IPv6 address in full length.
func parseHexAddr(b []byte) (netip.Addr, error) {
	if len(b) > 8 {
		return netip.ParseAddr(string(b))
	}
	var a [4]byte
	if n, err := hex.Decode(a[:], b); err != nil || n != 4 {
		return netip.Addr{}, fmt.Errorf("%q is not an address", b)
	}
	return netip.AddrFrom4(a), nil
}

// ConnQuery asks for connections. What is not set matches all.
type ConnQuery struct {
	Any     Endpoint `json:"any,omitzero"` // client, virtual or server
	Client  Endpoint `json:"client,omitzero"`
	Virtual Endpoint `json:"virtual,omitzero"`
	Server  Endpoint `json:"server,omitzero"`
	State   string   `json:"state,omitempty"`  // the beginning of it
	Synced  bool     `json:"synced,omitempty"` // leave out services with "flows off"; not applied by Matches
	Most    int      `json:"most"`             // so many are listed, all others counted
}

// Endpoint is one address or a network, and a port or any.
type Endpoint struct {
	Net  netip.Prefix `json:"net"`
	Port uint16       `json:"port,omitempty"`
}

// ParseEndpoint reads 192.0.2.80, 192.0.2.80:443, 192.0.2.0/24 and the same of IPv6; "" is every
// address.
func ParseEndpoint(s string) (e Endpoint, err error) {
	if s == "" {
		return e, nil
	}
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return Endpoint{netip.PrefixFrom(ap.Addr(), ap.Addr().BitLen()), ap.Port()}, nil
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return Endpoint{Net: netip.PrefixFrom(a, a.BitLen())}, nil
	}
	if e.Net, err = netip.ParsePrefix(s); err != nil {
		return e, fmt.Errorf("%q is not an address, an address with a port, or a network", s)
	}
	return e, nil
}

// String is what ParseEndpoint reads.
func (e Endpoint) String() string {
	switch {
	case !e.Net.IsValid():
		return ""
	case e.Port != 0:
		return netip.AddrPortFrom(e.Net.Addr(), e.Port).String()
	case e.Net.IsSingleIP():
		return e.Net.Addr().String()
	}
	return e.Net.String()
}

func (e Endpoint) matches(a netip.AddrPort) bool {
	return !e.Net.IsValid() || e.Net.Contains(a.Addr()) && (e.Port == 0 || e.Port == a.Port())
}

// Matches reports whether a connection is asked for.
func (q ConnQuery) Matches(c Conn) bool {
	return q.Client.matches(c.Client) && q.Virtual.matches(c.Virtual) && q.Server.matches(c.Server) &&
		(q.Any.matches(c.Client) || q.Any.matches(c.Virtual) || q.Any.matches(c.Server)) &&
		len(c.State) >= len(q.State) && strings.EqualFold(c.State[:len(q.State)], q.State)
}

// ConnSum sums up connections in a size that does not grow with their number.
type ConnSum struct {
	Total    int         `json:"total"`
	Conns    []Conn      `json:"connections,omitempty"` // the first ones
	States   []ConnCount `json:"states"`
	Virtuals []ConnCount `json:"virtuals"` // the most frequent, most first
	Servers  []ConnCount `json:"servers"`
	Clients  []ConnCount `json:"clients"` // without ports
}

// ConnCount says how often something was met.
type ConnCount struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	Least bool   `json:"at_least,omitempty"` // there were too many different ones to count each
}

const (
	countedKeys = 10000 // different addresses that are counted at the same time
	shownKeys   = 10
)

// ConnCounter makes a ConnSum. Its zero value is ready.
type ConnCounter struct {
	ConnQuery
	sum      ConnSum
	states   frequent[string]
	virtuals frequent[virtual]
	servers  frequent[netip.AddrPort]
	clients  frequent[netip.Addr]
}

type virtual struct {
	protocol string
	at       netip.AddrPort
}

func (v virtual) String() string { return v.protocol + " " + v.at.String() }

// Add counts a connection if it is asked for.
func (n *ConnCounter) Add(c Conn) {
	if !n.Matches(c) {
		return
	}
	n.sum.Total++
	if len(n.sum.Conns) < n.Most {
		n.sum.Conns = append(n.sum.Conns, c)
	}
	n.states.add(c.State)
	n.virtuals.add(virtual{c.Protocol, c.Virtual})
	n.servers.add(c.Server)
	n.clients.add(c.Client.Addr())
}

// Sum is what was counted.
func (n *ConnCounter) Sum() ConnSum {
	s := n.sum
	s.States, s.Virtuals, s.Servers, s.Clients = n.states.top(), n.virtuals.top(), n.servers.top(),
		n.clients.top()
	return s
}

// frequent finds the most frequent of any number of things with countedKeys counters (Misra and
// Gries, 1982): what makes up more than one in countedKeys of all is among them, and none is
// counted too often.
type frequent[K comparable] struct {
	counts map[K]int
	full   bool
}

func (f *frequent[K]) add(k K) {
	if f.counts == nil {
		f.counts = map[K]int{}
	}
	if _, known := f.counts[k]; known || len(f.counts) < countedKeys {
		f.counts[k]++
		return
	}
	f.full = true
	for k, n := range f.counts {
		if f.counts[k] = n - 1; n == 1 {
			delete(f.counts, k)
		}
	}
}

func (f *frequent[K]) top() []ConnCount {
	list := make([]ConnCount, 0, len(f.counts))
	for k, n := range f.counts {
		list = append(list, ConnCount{fmt.Sprint(k), n, f.full})
	}
	return most(list)
}

func most(list []ConnCount) []ConnCount {
	slices.SortFunc(list, func(a, b ConnCount) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
	})
	return slices.Clip(list[:min(len(list), shownKeys)])
}

// Add adds what another kernel has.
func (s *ConnSum) Add(o ConnSum) {
	s.Total += o.Total
	s.Conns = append(s.Conns, o.Conns...)
	for _, x := range []struct {
		to   *[]ConnCount
		from []ConnCount
	}{{&s.States, o.States}, {&s.Virtuals, o.Virtuals}, {&s.Servers, o.Servers}, {&s.Clients, o.Clients}} {
		for _, c := range x.from {
			if k := slices.IndexFunc(*x.to, func(h ConnCount) bool { return h.Name == c.Name }); k >= 0 {
				(*x.to)[k].Count += c.Count
				(*x.to)[k].Least = (*x.to)[k].Least || c.Least
			} else {
				*x.to = append(*x.to, c)
			}
		}
		*x.to = most(*x.to)
	}
}
