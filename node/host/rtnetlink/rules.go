package rtnetlink

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
)

// ruleOp adds or removes one policy rule.
type ruleOp struct {
	remove bool
	rule   config.Rule
}

// ruleActions are the kernel's (linux/fib_rules.h); a rule with a table has toTable.
var ruleActions = map[string]byte{"nop": 3, "blackhole": 6, "unreachable": 7, "prohibit": 8}

const (
	toTable, toRule = 1, 2
	inverted        = 2
)

// protocolNames are those of /etc/protocols that are met.
var protocolNames = map[string]uint64{"icmp": 1, "igmp": 2, "tcp": 6, "udp": 17, "gre": 47, "esp": 50,
	"ah": 51, "icmpv6": 58, "ipv6-icmp": 58, "vrrp": 112, "sctp": 132}

// message is the request to the kernel. struct fib_rule_hdr is laid out like rtmsg: its action is
// in the place of the type.
func (op ruleOp) message() (m netlink.Message, err error) {
	r := op.rule
	head := unix.RtMsg{Family: unix.AF_INET}
	if r.Is6() {
		head.Family = unix.AF_INET6
	}
	attrs := netlink.NewAttributeEncoder()
	if r.To.IsValid() && r.To.Bits() > 0 {
		head.Dst_len = byte(r.To.Bits())
		attrs.Bytes(unix.FRA_DST, r.To.Addr().AsSlice())
	}
	if r.From.IsValid() && r.From.Bits() > 0 {
		head.Src_len = byte(r.From.Bits())
		attrs.Bytes(unix.FRA_SRC, r.From.Addr().AsSlice())
	}
	if r.Not {
		head.Flags = inverted
	}
	attrs.Uint32(unix.FRA_PRIORITY, uint32(r.Preference))
	if err := op.action(&head, attrs); err != nil {
		return m, err
	}
	protocol := uint32(protocolKeepalived)
	for _, o := range r.Options {
		if o.Name == "protocol" && r.NoTrack { // else keepalived keeps its own
			if protocol, err = iprouteNumber("rt_protos", o.Value); err != nil {
				return m, fmt.Errorf("protocol %w", err)
			}
		}
		if err := ruleOption(&head, attrs, o); err != nil {
			return m, fmt.Errorf("%s: %w", o.Name, err)
		}
	}
	attrs.Uint8(unix.FRA_PROTOCOL, byte(protocol))
	if op.remove {
		return message(unix.RTM_DELRULE, 0, head, attrs)
	}
	// Without Excl the kernel adds the same rule again and again.
	return message(unix.RTM_NEWRULE, netlink.Create|netlink.Excl, head, attrs)
}

// action is what becomes of a packet that matches.
func (op ruleOp) action(head *unix.RtMsg, attrs *netlink.AttributeEncoder) error {
	r := op.rule
	target, isGoto := strings.CutPrefix(r.Action, "goto ")
	switch {
	case r.Table != "":
		table, err := iprouteNumber("rt_tables", r.Table)
		if err != nil {
			return fmt.Errorf("table %w", err)
		}
		if head.Type = toTable; table < 256 {
			head.Table = byte(table)
		}
		attrs.Uint32(unix.FRA_TABLE, table)
	case isGoto:
		n, err := strconv.ParseUint(target, 10, 32)
		head.Type = toRule
		attrs.Uint32(unix.FRA_GOTO, uint32(n))
		return err
	case r.Action == "l3mdev":
		head.Type = toTable
		attrs.Uint8(unix.FRA_L3MDEV, 1)
	default:
		if head.Type = ruleActions[r.Action]; head.Type == 0 {
			return fmt.Errorf("type %q: the kernel does not support this rule type", r.Action)
		}
	}
	return nil
}

// ruleOption adds one of the other selectors. One without a counterpart in the kernel adds nothing.
func ruleOption(head *unix.RtMsg, attrs *netlink.AttributeEncoder, o config.Option) (err error) {
	var n uint32
	var wide, lo, hi uint64
	switch o.Name {
	case "iif", "dev":
		attrs.String(unix.FRA_IIFNAME, o.Value)
	case "oif":
		attrs.String(unix.FRA_OIFNAME, o.Value)
	case "tos", "dsfield":
		head.Tos, err = tos(o.Value)
	case "fwmark":
		mark, mask, masked := strings.Cut(o.Value, "/")
		if wide, err = strconv.ParseUint(mark, 0, 32); err != nil {
			return err
		}
		attrs.Uint32(unix.FRA_FWMARK, uint32(wide))
		if masked {
			wide, err = strconv.ParseUint(mask, 0, 32)
			attrs.Uint32(unix.FRA_FWMASK, uint32(wide))
		}
	case "realms":
		n, err = realms(o.Value)
		attrs.Uint32(unix.FRA_FLOW, n)
	case "suppress_prefixlength", "sup_pl":
		wide, err = strconv.ParseUint(o.Value, 10, 32)
		attrs.Uint32(unix.FRA_SUPPRESS_PREFIXLEN, uint32(wide))
	case "suppress_ifgroup", "sup_group":
		n, err = iprouteNumber("group", o.Value)
		attrs.Uint32(unix.FRA_SUPPRESS_IFGROUP, n)
	case "tunnel-id":
		wide, err = strconv.ParseUint(o.Value, 0, 64)
		attrs.Bytes(unix.FRA_TUN_ID, binary.BigEndian.AppendUint64(nil, wide))
	case "uidrange":
		lo, hi, err = numberRange(o.Value, 32)
		attrs.Bytes(unix.FRA_UID_RANGE, structure([]uint32{uint32(lo), uint32(hi)}))
	case "sport":
		lo, hi, err = numberRange(o.Value, 16)
		attrs.Bytes(unix.FRA_SPORT_RANGE, structure([]uint16{uint16(lo), uint16(hi)}))
	case "dport":
		lo, hi, err = numberRange(o.Value, 16)
		attrs.Bytes(unix.FRA_DPORT_RANGE, structure([]uint16{uint16(lo), uint16(hi)}))
	case "ipproto":
		n, named := protocolNames[strings.ToLower(o.Value)]
		if !named {
			if n, err = strconv.ParseUint(o.Value, 10, 8); err != nil {
				return fmt.Errorf("%q is not a protocol number", o.Value)
			}
		}
		attrs.Uint8(unix.FRA_IP_PROTO, byte(n))
	}
	return err
}

// numberRange reads A-B, or A for A-A.
func numberRange(s string, bits int) (lo, hi uint64, err error) {
	a, z, is := strings.Cut(s, "-")
	if !is {
		z = a
	}
	if lo, err = strconv.ParseUint(a, 10, bits); err != nil {
		return 0, 0, err
	}
	hi, err = strconv.ParseUint(z, 10, bits)
	return lo, hi, err
}
