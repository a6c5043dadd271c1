package stranded

import (
	"encoding/binary"
	"encoding/json"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The messages between directors. Releases up to 0.10.0 ignore their topics.
const (
	topicPrefix = "stranded/"
	topicNotice = topicPrefix + "notice"
	topicWant   = topicPrefix + "want/"  // followed by the life that is asked
	topicPages  = topicPrefix + "pages/" // followed by the life that has asked
	topicRelay  = topicPrefix + "relay/" // see relayTopic; releases up to 0.11.0 ignore it
	// maxMessage is below stream.MaxData, and has room for maxPage IPv6 connections.
	maxMessage = 38_000
)

// Owns reports whether a topic belongs to this package.
func Owns(topic string) bool { return strings.HasPrefix(topic, topicPrefix) }

func topicFor(prefix string, life uint64) string { return prefix + strconv.FormatUint(life, 16) }

// role is what a director does with a VIP.
type role string

const (
	away    role = ""
	standby role = "standby"
	holds   role = "holds"
	serves  role = "serves" // it holds the VIP, has no rival, and releases the clients of the others
)

func (r role) hasVIP() bool { return r == holds || r == serves }

// notice is published at each beat, and when it changes.
type notice struct {
	// Life identifies the sender's machine. After a reboot, its empty list must not replace the last one.
	Life uint64  `json:"life"`
	VIPs []entry `json:"vips,omitempty"`
	Sums []byte  `json:"sums,omitempty"` // of the pages, four bytes each; missing if all are empty
	// Hosts are listed once, because most VIPs share theirs.
	Hosts []Host `json:"hosts,omitempty"`
}

// maxHosts keeps a notice with MaxVIPs entries within the size of one message.
const maxHosts = 24

// entry is a notice's part about one VIP.
type entry struct {
	VIP    netip.Addr `json:"vip"`
	Role   role       `json:"role,omitempty"`
	MAC    []byte     `json:"mac,omitempty"`   // that answers, or has last answered, for the VIP
	Lists  bool       `json:"lists,omitempty"` // the pages have connections of the VIP
	Excess int        `json:"excess,omitempty"`
	// Unreached says that some clients of the former owners have not answered this one.
	Unreached bool `json:"unreached,omitempty"`
	// HostNumber counts the notice's Hosts from 1. Older releases have none.
	HostNumber int  `json:"host,omitempty"`
	Host       Host `json:"-"`
	// Port is the sender's Readiness.Port. It is missing without drain_connections.
	Port []byte `json:"port,omitempty"`
	// Keeps is the number of seconds for which the sender goes on finishing its connections.
	Keeps int `json:"for,omitempty"`
	// Obstacle says why the sender would not pass packets on.
	Obstacle Cause `json:"no,omitempty"`
	// Listens asks for a test frame.
	Listens bool `json:"ask,omitempty"`
	// List is missing unless the VIP has just left the sender.
	List listState `json:"list,omitempty"`

	keepsUntil time.Duration // from Keeps

	offered  bool          // its verdict is releaseAll, and the release has its clients
	spared   bool          // its director is heard as a primary, and the release lacks its clients
	handled  bool          // this host has released the connections, or has adopted them
	neededAt time.Duration // when this host last spared or tried the clients of the silent director
	finding
}

// maxExcess keeps sums of a peer's counts, and its seconds, from overflowing.
const maxExcess = 1 << 24

func encodeNotice(life uint64, vips []entry, b *book) []byte {
	n := notice{Life: life, VIPs: vips}
	for k, e := range vips {
		at := slices.IndexFunc(n.Hosts, e.Host.equals)
		if at < 0 && e.Host.Addr.IsValid() && len(n.Hosts) < maxHosts {
			at, n.Hosts = len(n.Hosts), append(n.Hosts, e.Host)
		}
		vips[k].HostNumber = at + 1
	}
	if b.sums != [pageCount]uint32{} {
		for _, sum := range b.sums {
			n.Sums = binary.BigEndian.AppendUint32(n.Sums, sum)
		}
	}
	data, _ := json.Marshal(n) // no field can fail
	return data
}

func decodeNotice(data []byte) (n notice, valid bool) {
	if json.Unmarshal(data, &n) != nil || len(n.VIPs) > MaxVIPs {
		return n, false
	}
	for k := range n.VIPs {
		n.VIPs[k].Excess = min(max(n.VIPs[k].Excess, 0), maxExcess)
		n.VIPs[k].Keeps = min(max(n.VIPs[k].Keeps, 0), maxExcess)
		if !slices.Contains([]Cause{"", Failed, NotEthernet}, n.VIPs[k].Obstacle) { // the status shows it
			n.VIPs[k].Obstacle = NoForwarding
		}
		if number := n.VIPs[k].HostNumber; number > 0 && number <= len(n.Hosts) {
			n.VIPs[k].Host = n.Hosts[number-1]
		}
	}
	return n, len(n.Sums) == 0 || len(n.Sums) == 4*pageCount
}

func (n notice) sum(page int) uint32 {
	if len(n.Sums) == 0 {
		return 0
	}
	return binary.BigEndian.Uint32(n.Sums[4*page:])
}

// A want is the asker's life, followed by one byte for each page. It is answered with as many pages as fit into one
// message, and the asker then asks for the rest. So a long list never delays the other messages of a stream.

func encodeWant(life uint64, pages []uint8) []byte {
	return append(binary.BigEndian.AppendUint64(nil, life), pages...)
}

func decodeWant(data []byte) (life uint64, pages []uint8, valid bool) {
	if len(data) < 8 || len(data) > 8+pageCount {
		return 0, nil, false
	}
	return binary.BigEndian.Uint64(data), data[8:], true
}

// A message with pages has the sender's life, and then for each page:
//
//	number   1 byte
//	count    2 bytes
//	for each connection: the length of an address (1 byte), the VIP, the client's address, and their two ports

func encodePages(life uint64, b *book, wanted []uint8) []byte {
	be := binary.BigEndian
	data := be.AppendUint64(nil, life)
	for _, p := range wanted {
		before := len(data)
		data = be.AppendUint16(append(data, p), uint16(len(b.pages[p])))
		for _, c := range b.pages[p] {
			size := c.VIP().BitLen() / 8
			data = append(append(append(data, byte(size)), c.vip[16-size:]...), c.client[16-size:]...)
			data = be.AppendUint16(be.AppendUint16(data, c.port), c.clientPort)
		}
		if len(data) > maxMessage {
			return data[:before]
		}
	}
	return data
}

type page struct {
	number uint8
	conns  []Conn
}

func decodePages(data []byte) (life uint64, pages []page, valid bool) {
	be := binary.BigEndian
	if len(data) < 8 {
		return 0, nil, false
	}
	life, data = be.Uint64(data), data[8:]
	for len(data) > 0 {
		if len(data) < 3 || be.Uint16(data[1:]) > maxPage {
			return 0, nil, false
		}
		p := page{number: data[0], conns: make([]Conn, be.Uint16(data[1:]))}
		data = data[3:]
		for k := range p.conns {
			if p.conns[k], data, valid = decodeConn(data); !valid {
				return 0, nil, false
			}
		}
		pages = append(pages, p)
	}
	return life, pages, true
}

func decodeConn(data []byte) (c Conn, rest []byte, valid bool) {
	if len(data) == 0 || len(data) < 5+2*int(data[0]) {
		return c, nil, false
	}
	size, be := int(data[0]), binary.BigEndian
	vip, valid := netip.AddrFromSlice(data[1 : 1+size])
	client, _ := netip.AddrFromSlice(data[1+size : 1+2*size])
	ports := data[1+2*size:]
	c = ConnOf(netip.AddrPortFrom(vip, be.Uint16(ports)), netip.AddrPortFrom(client, be.Uint16(ports[2:])))
	return c, ports[4:], valid && vip.Is4In6() == client.Is4In6()
}
