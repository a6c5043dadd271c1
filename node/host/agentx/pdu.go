package agentx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// OID is an object identifier.
type OID []uint32

// Under is the identifier of something below it.
func (o OID) Under(ids ...uint32) OID { return slices.Concat(o, ids) }

// Type is that of a value (RFC 2741 5.4).
type Type uint16

// Types that a Var may have.
const (
	Integer   Type = 2
	String    Type = 4
	ObjectID  Type = 6
	Counter32 Type = 65
	Gauge32   Type = 66
	Counter64 Type = 70

	noSuchObject Type = 128
	endOfView    Type = 130
)

// Var is a variable: Number has its value, or Text, or for an ObjectID ID.
type Var struct {
	Name   OID
	Type   Type
	Number uint64
	Text   []byte
	ID     OID
}

// Sort puts variables into the order in which they are walked.
func Sort(list []Var) {
	slices.SortFunc(list, func(a, b Var) int { return slices.Compare(a.Name, b.Name) })
}

// kind is the type of a PDU.
type kind byte

const (
	open     kind = 1
	closing  kind = 2
	register kind = 3
	get      kind = 5
	getNext  kind = 6
	getBulk  kind = 7
	testSet  kind = 8
	undoSet  kind = 10
	cleanup  kind = 11
	notify   kind = 12
	ping     kind = 13
	response kind = 18
)

const (
	bigEndian  = 0x10
	hasContext = 0x08
	headerSize = 20
	maxPayload = 1 << 20
)

// header is what each PDU begins with (6.1).
type header struct {
	kind                         kind
	flags                        byte
	session, transaction, packet uint32
}

// pdu is one that was read.
type pdu struct {
	header
	order   binary.ByteOrder
	payload []byte
	err     error // the payload is too short
}

func readPDU(r io.Reader) (*pdu, error) {
	var b [headerSize]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return nil, err
	}
	p := &pdu{order: binary.LittleEndian}
	if p.kind, p.flags = kind(b[1]), b[2]; p.flags&bigEndian != 0 {
		p.order = binary.BigEndian
	}
	p.session, p.transaction, p.packet = p.order.Uint32(b[4:]), p.order.Uint32(b[8:]), p.order.Uint32(b[12:])
	n := p.order.Uint32(b[16:])
	if b[0] != 1 {
		return nil, fmt.Errorf("the SNMP agent uses the unsupported AgentX version %d", b[0])
	}
	if n > maxPayload {
		return nil, fmt.Errorf("the SNMP agent sent a packet of %d bytes; the limit is %d", n, maxPayload)
	}
	p.payload = make([]byte, n)
	_, err := io.ReadFull(r, p.payload)
	return p, err
}

var errShort = errors.New("truncated PDU")

func (p *pdu) take(n int) []byte {
	if n < 0 || n > len(p.payload) {
		p.err, p.payload = errShort, nil
		return make([]byte, min(max(n, 0), 8))
	}
	b := p.payload[:n]
	p.payload = p.payload[n:]
	return b
}

func (p *pdu) uint32() uint32 { return p.order.Uint32(p.take(4)) }
func (p *pdu) uint16() uint16 { return p.order.Uint16(p.take(2)) }

// oid reads one, and whether a search includes it (5.1).
func (p *pdu) oid() (o OID, include bool) {
	b := p.take(4)
	if b[1] != 0 {
		o = OID{1, 3, 6, 1, uint32(b[1])}
	}
	for range b[0] {
		if p.err != nil {
			return nil, false
		}
		o = append(o, p.uint32())
	}
	return o, b[2] != 0
}

// span is where a search begins and ends (5.2).
type span struct {
	from, to OID
	include  bool
}

func (p *pdu) spans() (list []span) {
	for len(p.payload) > 0 {
		var s span
		s.from, s.include = p.oid()
		s.to, _ = p.oid()
		list = append(list, s)
	}
	return list
}

// buffer is a payload that is written, in network byte order.
type buffer []byte

func (b *buffer) uint32(n uint32) { *b = binary.BigEndian.AppendUint32(*b, n) }
func (b *buffer) uint16(n uint16) { *b = binary.BigEndian.AppendUint16(*b, n) }

func (b *buffer) oid(o OID) {
	*b = append(*b, byte(len(o)), 0, 0, 0)
	for _, n := range o {
		b.uint32(n)
	}
}

func (b *buffer) text(s []byte) {
	b.uint32(uint32(len(s)))
	*b = append(*b, s...)
	*b = append(*b, make([]byte, -len(s)&3)...)
}

func (b *buffer) vars(list []Var) {
	for _, v := range list {
		b.uint16(uint16(v.Type))
		b.uint16(0)
		b.oid(v.Name)
		switch v.Type {
		case String:
			b.text(v.Text)
		case ObjectID:
			b.oid(v.ID)
		case Counter64:
			*b = binary.BigEndian.AppendUint64(*b, v.Number)
		case Integer, Counter32, Gauge32:
			b.uint32(uint32(v.Number))
		}
	}
}

// encode is the whole PDU.
func (h header) encode(payload buffer) []byte {
	var b buffer = []byte{1, byte(h.kind), bigEndian, 0}
	for _, n := range []uint32{h.session, h.transaction, h.packet, uint32(len(payload))} {
		b.uint32(n)
	}
	return append(b, payload...)
}

// find answers a Get.
func find(view []Var, name OID) Var {
	k, is := slices.BinarySearchFunc(view, name, func(v Var, o OID) int { return slices.Compare(v.Name, o) })
	if !is {
		return Var{Name: name, Type: noSuchObject}
	}
	return view[k]
}

// next answers a GetNext.
func next(view []Var, s span) Var {
	k, _ := slices.BinarySearchFunc(view, s.from, func(v Var, o OID) int {
		if c := slices.Compare(v.Name, o); c != 0 || s.include {
			return c
		}
		return -1
	})
	if k == len(view) || len(s.to) > 0 && slices.Compare(view[k].Name, s.to) >= 0 {
		return Var{Name: s.from, Type: endOfView}
	}
	return view[k]
}

// bulk answers a GetBulk.
func bulk(view []Var, list []span, once, times int) (out []Var) {
	once = min(once, len(list))
	for _, s := range list[:once] {
		out = append(out, next(view, s))
	}
	rest := slices.Clone(list[once:])
	for range min(times, 100) {
		ended := true
		for k, s := range rest {
			v := next(view, s)
			out = append(out, v)
			rest[k].from, rest[k].include = v.Name, false
			ended = ended && v.Type == endOfView
		}
		if ended {
			break
		}
	}
	return out
}
