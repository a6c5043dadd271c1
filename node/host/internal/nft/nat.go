package nft

import (
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// NATTable returns the name of a table that may translate packets at one of the hooks, or "". That is one in which a
// NAT chain of such a hook leads to a rule that translates, or that cannot be decoded. It includes the rules of
// iptables-nft.
func NATTable(hooks ...*nftables.ChainHook) (string, error) {
	c, err := nftables.New()
	if err != nil {
		return "", err
	}
	chains, err := c.ListChains()
	if err != nil {
		return "", err
	}
	chains = slices.DeleteFunc(chains, func(ch *nftables.Chain) bool {
		isHook := func(h *nftables.ChainHook) bool { return ch.Hooknum != nil && *ch.Hooknum == *h }
		return ch.Type != nftables.ChainTypeNAT || !slices.ContainsFunc(hooks, isHook)
	})
	if len(chains) == 0 {
		return "", nil
	}
	// google/nftables omits the expressions that it does not know, so the rules are read directly.
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	for _, ch := range chains {
		s := natSearch{conn: conn, table: ch.Table, chains: map[string]bool{}, maps: map[string]bool{}}
		if s.inChain(ch.Name) {
			return ch.Table.Name, nil
		}
	}
	return "", nil
}

// The expressions and iptables targets that cannot send a packet elsewhere. All others count as NAT.
var (
	harmlessExpressions = []string{"bitwise", "byteorder", "cmp", "connlimit", "counter", "ct", "dynset",
		"exthdr", "fib", "hash", "last", "limit", "log", "match", "meta", "notrack", "numgen", "objref",
		"osf", "quota", "range", "reject", "rt", "socket", "xfrm"}
	harmlessTargets = []string{"CONNMARK", "LOG", "MARK", "NFLOG", "SET"}
)

// natSearch looks for a translating rule. It reads only the chains and verdict maps that a packet can
// reach, each once, because a table may have thousands of filter rules.
type natSearch struct {
	conn         *netlink.Conn
	table        *nftables.Table
	chains, maps map[string]bool // already read
}

func (s *natSearch) inChain(name string) bool {
	if s.chains[name] {
		return false
	}
	s.chains[name] = true
	rules, err := s.dump(unix.NFT_MSG_GETRULE, name)
	return err != nil || slices.ContainsFunc(rules, func(rule nested) bool {
		expressions, err := rule.get(unix.NFTA_RULE_EXPRESSIONS).list()
		return err != nil || slices.ContainsFunc(expressions, s.inExpression)
	})
}

func (s *natSearch) inExpression(e nested) bool {
	name, data := e.get(unix.NFTA_EXPR_NAME).text(), e.get(unix.NFTA_EXPR_DATA)
	switch name {
	case "immediate":
		return s.inVerdict(data.get(unix.NFTA_IMMEDIATE_DATA))
	case "lookup":
		toVerdict := slices.Equal(data.get(unix.NFTA_LOOKUP_DREG), nested{0, 0, 0, unix.NFT_REG_VERDICT})
		return toVerdict && s.inMap(data.get(unix.NFTA_LOOKUP_SET).text())
	case "payload": // with a source register, it rewrites the packet
		return data.get(unix.NFTA_PAYLOAD_SREG) != nil
	case "target":
		return !slices.Contains(harmlessTargets, data.get(unix.NFTA_TARGET_NAME).text())
	}
	return !slices.Contains(harmlessExpressions, name)
}

// inVerdict follows a value that is a jump or a goto.
func (s *natSearch) inVerdict(value nested) bool {
	chain := value.get(unix.NFTA_DATA_VERDICT).get(unix.NFTA_VERDICT_CHAIN).text()
	return chain != "" && s.inChain(chain)
}

func (s *natSearch) inMap(name string) bool {
	if s.maps[name] {
		return false
	}
	s.maps[name] = true
	parts, err := s.dump(unix.NFT_MSG_GETSETELEM, name)
	return err != nil || slices.ContainsFunc(parts, func(part nested) bool {
		elements, err := part.get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).list()
		return err != nil || slices.ContainsFunc(elements, func(e nested) bool {
			return s.inVerdict(e.get(unix.NFTA_SET_ELEM_DATA))
		})
	})
}

// dump returns the rules of a chain or the elements of a set. Both requests have the table as their
// first attribute and the name as their second.
func (s *natSearch) dump(request netlink.HeaderType, name string) ([]nested, error) {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_RULE_TABLE, Data: []byte(s.table.Name + "\x00")},
		{Type: unix.NFTA_RULE_CHAIN, Data: []byte(name + "\x00")},
	})
	if err != nil {
		return nil, err
	}
	header := []byte{byte(s.table.Family), unix.NFNETLINK_V0, 0, 0}
	replies, err := s.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | request,
			Flags: netlink.Request | netlink.Dump},
		Data: slices.Concat(header, attributes),
	})
	if err != nil {
		return nil, err
	}
	var out []nested
	for _, m := range replies {
		if len(m.Data) < len(header) {
			return nil, errors.New("short nftables message")
		}
		body := nested(m.Data[len(header):])
		if _, err := body.list(); err != nil {
			return nil, err
		}
		out = append(out, body)
	}
	return out, nil
}

// nested is the payload of a netlink attribute.
type nested []byte

// get returns the inner attribute of a type, or nil.
func (n nested) get(kind uint16) nested {
	attributes, _ := netlink.UnmarshalAttributes(n)
	for _, a := range attributes {
		if a.Type&^unix.NLA_F_NESTED == kind {
			return a.Data
		}
	}
	return nil
}

func (n nested) list() (out []nested, err error) {
	attributes, err := netlink.UnmarshalAttributes(n)
	for _, a := range attributes {
		out = append(out, a.Data)
	}
	return out, err
}

func (n nested) text() string { return unix.ByteSliceToString(n) }
