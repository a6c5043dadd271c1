package rtnetlink

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
)

// routeOp adds or removes one route.
type routeOp struct {
	remove bool
	route  config.Route
}

var routeTypes = map[string]byte{
	"unicast": unix.RTN_UNICAST, "local": unix.RTN_LOCAL, "broadcast": unix.RTN_BROADCAST,
	"anycast":   unix.RTN_ANYCAST,
	"multicast": unix.RTN_MULTICAST, "blackhole": unix.RTN_BLACKHOLE, "unreachable": unix.RTN_UNREACHABLE,
	"prohibit": unix.RTN_PROHIBIT, "throw": unix.RTN_THROW, "nat": unix.RTN_NAT,
	"xresolve": unix.RTN_XRESOLVE,
}

// routeHead is what a message says besides attributes.
type routeHead struct {
	unix.RtMsg
	table uint32
	flags netlink.HeaderFlags
}

// message is the request to the kernel.
func (op routeOp) message() (m netlink.Message, err error) {
	r := op.route
	h, err := op.head()
	if err != nil {
		return m, err
	}
	var from netip.Prefix
	if v, ok := r.Option("from"); ok {
		if from, err = netip.ParsePrefix(v); err != nil {
			a, err := netip.ParseAddr(v)
			if err != nil {
				return m, fmt.Errorf("from %q: %w", v, err)
			}
			from = netip.PrefixFrom(a, a.BitLen())
		}
	}
	attrs := netlink.NewAttributeEncoder()
	attrs.Uint32(unix.RTA_TABLE, h.table)
	if r.Dest.Bits() > 0 {
		attrs.Bytes(unix.RTA_DST, r.Dest.Addr().AsSlice())
	}
	if from.IsValid() && from.Bits() > 0 {
		h.Src_len = byte(from.Bits())
		attrs.Bytes(unix.RTA_SRC, from.Addr().AsSlice())
	}
	if r.Metric > 0 {
		attrs.Uint32(unix.RTA_PRIORITY, uint32(r.Metric))
	}
	if err := op.ways(attrs); err != nil {
		return m, err
	}
	if op.remove {
		return message(unix.RTM_DELROUTE, 0, h.RtMsg, attrs)
	}
	if err := op.properties(attrs); err != nil {
		return m, err
	}
	return message(unix.RTM_NEWROUTE, h.flags, h.RtMsg, attrs)
}

func (op routeOp) head() (h routeHead, err error) {
	r := op.route
	h = routeHead{RtMsg: unix.RtMsg{Family: family(r.Dest.Addr()), Dst_len: byte(r.Dest.Bits()),
		Protocol: protocolKeepalived, Type: routeTypes[r.Type]}, table: unix.RT_TABLE_MAIN,
		flags: netlink.Create}
	if h.Type == 0 {
		return h, fmt.Errorf("type %q: the kernel does not support this route type", r.Type)
	}
	switch r.Type { // as ip-route(8) has it; keepalived's unicast routes have the widest scope (2.2.7, measured)
	case "local", "nat":
		h.Scope = unix.RT_SCOPE_HOST
	case "broadcast", "anycast":
		h.Scope = unix.RT_SCOPE_LINK
	}
	if r.Table != "" {
		if h.table, err = iprouteNumber("rt_tables", r.Table); err != nil {
			return h, fmt.Errorf("table %w", err)
		}
	}
	for _, o := range r.Options {
		var n uint32
		switch o.Name {
		case "vrf":
			h.table, err = vrfTable(o.Value)
		case "tos", "dsfield":
			h.Tos, err = tos(o.Value)
		case "protocol":
			if r.NoTrack { // else keepalived keeps its own
				n, err = iprouteNumber("rt_protos", o.Value)
				h.Protocol = byte(n)
			}
		case "scope":
			var s int
			s, err = scopeNumber(o.Value)
			h.Scope = byte(s)
		case "onlink":
			h.Flags |= unix.RTNH_F_ONLINK
		case "add":
			h.flags |= netlink.Excl
		case "append":
			h.flags |= netlink.Append
		}
		if err != nil {
			return h, fmt.Errorf("%s: %w", o.Name, err)
		}
	}
	if h.table < 256 {
		h.Table = byte(h.table)
	}
	return h, nil
}

// ways adds where packets go.
func (op routeOp) ways(attrs *netlink.AttributeEncoder) error {
	r := op.route
	gateway(attrs, r.Via, r.Dest.Addr())
	if r.Src.IsValid() {
		attrs.Bytes(unix.RTA_PREFSRC, r.Src.AsSlice())
	}
	if r.Dev != "" {
		index, err := interfaceIndex(r.Dev)
		switch {
		case err == nil:
			attrs.Uint32(unix.RTA_OIF, index)
		case !op.remove:
			return err
		} // gone with its interface, or that has another name now: then the rest finds it
	}
	encapsulation(attrs, r.Encap)
	if len(r.Nexthops) == 0 {
		return nil
	}
	var legs []byte
	for _, n := range r.Nexthops {
		leg := unix.RtNexthop{Hops: byte(n.Weight - 1)}
		if n.Dev != "" {
			index, err := interfaceIndex(n.Dev)
			if err != nil && op.remove {
				return nil
			}
			if err != nil {
				return err
			}
			leg.Ifindex = int32(index)
		}
		if n.OnLink {
			leg.Flags = unix.RTNH_F_ONLINK
		}
		way := netlink.NewAttributeEncoder()
		gateway(way, n.Via, r.Dest.Addr())
		if n.Realms != "" {
			f, err := realms(n.Realms)
			if err != nil {
				return fmt.Errorf("realms %w", err)
			}
			way.Uint32(unix.RTA_FLOW, f)
		}
		encapsulation(way, n.Encap)
		b, err := way.Encode()
		if err != nil {
			return err
		}
		leg.Len = uint16(unix.SizeofRtNexthop + len(b))
		legs = append(append(legs, structure(leg)...), b...)
	}
	attrs.Bytes(unix.RTA_MULTIPATH, legs)
	return nil
}

// gateway may be of another family than the destination (RFC 8950).
func gateway(attrs *netlink.AttributeEncoder, via, dest netip.Addr) {
	switch {
	case !via.IsValid():
	case via.Is6() == dest.Is6():
		attrs.Bytes(unix.RTA_GATEWAY, via.AsSlice())
	default:
		attrs.Bytes(unix.RTA_VIA, append(structure(uint16(family(via))), via.AsSlice()...))
	}
}

var metrics = map[string]uint16{
	"mtu": unix.RTAX_MTU, "window": unix.RTAX_WINDOW, "rtt": unix.RTAX_RTT, "rttvar": unix.RTAX_RTTVAR,
	"ssthresh": unix.RTAX_SSTHRESH, "cwnd": unix.RTAX_CWND, "advmss": unix.RTAX_ADVMSS,
	"reordering": unix.RTAX_REORDERING,
	"hoplimit":   unix.RTAX_HOPLIMIT, "initcwnd": unix.RTAX_INITCWND, "rto_min": unix.RTAX_RTO_MIN,
	"initrwnd": unix.RTAX_INITRWND,
	"quickack": unix.RTAX_QUICKACK, "fastopen_no_cookie": unix.RTAX_FASTOPEN_NO_COOKIE,
}

// properties adds what a route has beyond its way.
func (op routeOp) properties(attrs *netlink.AttributeEncoder) error {
	nested := netlink.NewAttributeEncoder()
	var locked uint32
	for _, o := range op.route.Options {
		value, lock := strings.CutPrefix(o.Value, "lock ")
		var err error
		switch kind, known := metrics[o.Name]; {
		case known:
			var n uint32
			if n, err = metric(o.Name, value); err != nil {
				break
			}
			nested.Uint32(kind, n)
			if lock {
				locked |= 1 << kind
			}
		case o.Name == "congctl":
			nested.String(unix.RTAX_CC_ALGO, value)
			if lock {
				locked |= 1 << unix.RTAX_CC_ALGO
			}
		case o.Name == "features": // ecn is the only one
			nested.Uint32(unix.RTAX_FEATURES, unix.RTAX_FEATURE_ECN)
		case o.Name == "realms":
			var f uint32
			if f, err = realms(value); err == nil {
				attrs.Uint32(unix.RTA_FLOW, f)
			}
		case o.Name == "expires":
			var n uint64
			if n, err = strconv.ParseUint(value, 10, 32); err == nil {
				attrs.Uint32(unix.RTA_EXPIRES, uint32(n))
			}
		case o.Name == "pref": // RFC 4191 2.1
			attrs.Uint8(unix.RTA_PREF, map[string]byte{"low": 3, "medium": 0, "high": 1}[value])
		case o.Name == "ttl-propagate":
			attrs.Uint8(unix.RTA_TTL_PROPAGATE, map[string]byte{"enabled": 1}[value])
		}
		if err != nil {
			return fmt.Errorf("%s %w", o.Name, err)
		}
	}
	if locked != 0 {
		nested.Uint32(unix.RTAX_LOCK, locked)
	}
	b, err := nested.Encode()
	if len(b) > 0 {
		attrs.Bytes(unix.RTA_METRICS, b)
	}
	return err
}

// minRTT is keepalived's lower bound of all times of a route (2.2.7, measured).
const minRTT = 200

// metric translates the value of a metric. Times are in s, ms or us; without a unit a number is the
// kernel's own, in eighths of a millisecond for rtt and in quarters for rttvar (ip-route(8)).
func metric(name, value string) (uint32, error) {
	units := map[string]float64{"rtt": 8, "rttvar": 4, "rto_min": 1}[name]
	if units == 0 {
		n, err := strconv.ParseUint(value, 10, 32)
		return uint32(n), err
	}
	digits := strings.TrimRight(value, "nmus")
	x, err := strconv.ParseFloat(digits, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a valid duration", value)
	}
	switch value[len(digits):] {
	case "":
		x /= units
	case "s":
		x *= 1000
	case "ms":
	case "us":
		x /= 1000
	case "ns":
		x /= 1e6
	default:
		return 0, fmt.Errorf("%q is not a valid duration", value)
	}
	return uint32(min(max(x, minRTT)*units, math.MaxUint32)), nil
}
