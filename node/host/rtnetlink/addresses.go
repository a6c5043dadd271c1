package rtnetlink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/netstate"
)

// addresses of one host: what adds and removes addresses, routes and rules. Not safe for concurrent
// use.
type addresses struct {
	fd  int
	seq uint32
}

// Change is one thing to add to the kernel's network configuration, or to remove.
type Change struct {
	*netstate.Op
	Index int // of an address's interface
}

func (op Change) isAddress() bool { return op.Kind() == netstate.Address }

// slot is what must not be changed twice at a time.
func (op Change) slot() HostAddress {
	if op.isAddress() {
		return HostAddress{Dev: op.Dev, Addr: op.Address.Prefix.Addr()}
	}
	return HostAddress{line: op.Thing.String()}
}

// message is the request to the kernel, but for its number.
func (op Change) message() (netlink.Message, error) {
	switch op.Kind() {
	case netstate.Route:
		return routeOp{op.Remove, *op.Route}.message()
	case netstate.Rule:
		return ruleOp{op.Remove, *op.Rule}.message()
	}
	return op.address()
}

// outcome is what an answer of the kernel means. It may already be as it should be.
func (op Change) outcome(err error) error {
	harmless, verb := []error{unix.EEXIST}, "add"
	if op.Remove {
		harmless, verb = []error{unix.EADDRNOTAVAIL, unix.ENODEV, unix.ESRCH, unix.ENOENT}, "remove"
	}
	if slices.ContainsFunc(harmless, func(h error) bool { return errors.Is(err, h) }) {
		return errAsWanted
	}
	return fmt.Errorf("%s %v: %w", verb, op.Thing, err)
}

const (
	// addressBatch is how many changes travel in one packet. The kernel carries them out while the
	// sender waits, so this also bounds how long a later one waits for an earlier one.
	addressBatch = 64
	addressRx    = 1 << 20 // room for that many refusals
)

// NewAddresses opens a netlink socket.
func NewAddresses() (*addresses, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}
	a := &addresses{fd: fd}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, addressRx)
	// refusals without a copy of the request
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	// A kernel that does not answer must not keep a stopping director for ever.
	err = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 2})
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
	}
	if err != nil {
		a.Close()
		return nil, fmt.Errorf("netlink: %w", err)
	}
	return a, nil
}

func (a *addresses) Close() { _ = unix.Close(a.fd) }

// All carries out any number of changes.
func (a *addresses) All(ops []Change) error {
	var errs []error
	for part := range slices.Chunk(ops, addressBatch) {
		for _, err := range a.Apply(part) {
			if !errors.Is(err, errAsWanted) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// Apply carries out up to addressBatch operations in order, each whatever became of the others, in
// one packet of which only the last message asks for an answer: the kernel answers a refused one
// anyhow. What was there already, or was not, is no error, but errAsWanted.
func (a *addresses) Apply(ops []Change) []error {
	errs := make([]error, len(ops))
	bySeq := map[uint32]int{}
	var msgs []netlink.Message
	for k, op := range ops {
		m, err := op.message()
		if err != nil {
			errs[k] = op.outcome(err)
			continue
		}
		if op.Remove && op.isAddress() {
			a.seq++
			msgs = append(msgs, op.forgetNeighbour(a.seq))
		}
		a.seq++
		m.Header.Sequence, bySeq[a.seq] = a.seq, k
		msgs = append(msgs, m)
	}
	if len(msgs) == 0 {
		return errs
	}
	msgs[len(msgs)-1].Header.Flags |= netlink.Acknowledge
	err := a.send(msgs)
	for done := false; !done && err == nil; {
		done, err = a.answers(a.seq, func(seq uint32, refused error) {
			if k, ok := bySeq[seq]; ok {
				errs[k] = ops[k].outcome(refused)
			}
		})
	}
	if err != nil {
		for _, k := range bySeq { // what became of them is not known; all of them may be repeated
			if errs[k] == nil {
				errs[k] = fmt.Errorf("%v: netlink: %w", ops[k], err)
			}
		}
	}
	return errs
}

// send sends messages in one packet.
func (a *addresses) send(msgs []netlink.Message) error {
	var out []byte
	for _, m := range msgs {
		b, err := m.MarshalBinary()
		if err != nil {
			return err
		}
		out = append(out, b...)
	}
	return unix.Sendto(a.fd, out, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}

// answers reads one packet of answers and says whether the final message's was among them.
func (a *addresses) answers(final uint32, refused func(seq uint32, err error)) (bool, error) {
	var buf [32 << 10]byte
	n, _, err := unix.Recvfrom(a.fd, buf[:], 0)
	if errors.Is(err, unix.EINTR) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	msgs, err := syscall.ParseNetlinkMessage(buf[:n])
	done := false
	for _, m := range msgs {
		if m.Header.Type != unix.NLMSG_ERROR || len(m.Data) < 4 {
			continue
		}
		if code := int32(binary.NativeEndian.Uint32(m.Data)); code != 0 {
			refused(m.Header.Seq, unix.Errno(-code))
		}
		done = done || m.Header.Seq == final
	}
	return done, err
}

// errAsWanted says that nothing was to be done.
var errAsWanted = errors.New("the kernel is already in the desired state")

// address is the message for an address.
func (op Change) address() (m netlink.Message, err error) {
	if op.Index == 0 {
		return m, errNoInterface
	}
	c := op.Address
	scope, err := scopeNumber(c.Scope)
	if err != nil {
		return m, err
	}
	ip, end, bits := c.Prefix.Addr(), c.Prefix.Addr(), c.Prefix.Bits()
	if p := c.Peer(); p.IsValid() {
		end, bits = p.Addr(), p.Bits()
	}
	head := unix.IfAddrmsg{Family: family(ip), Prefixlen: byte(bits), Scope: byte(scope),
		Index: uint32(op.Index)}
	attrs := netlink.NewAttributeEncoder()
	attrs.Bytes(unix.IFA_LOCAL, ip.AsSlice())
	attrs.Bytes(unix.IFA_ADDRESS, end.AsSlice())
	if op.Remove { // whatever its label is: it is to go
		head.Scope = 0
		return message(unix.RTM_DELADDR, 0, head, attrs)
	}
	if flags := addressFlags(c); flags != 0 {
		attrs.Uint32(unix.IFA_FLAGS, flags)
	}
	chosen := forever
	if ip.Is6() {
		chosen = preferred(c)
	}
	attrs.Bytes(unix.IFA_CACHEINFO,
		structure(unix.IfaCacheinfo{Prefered: chosen, Valid: forever})) //nolint:misspell // as the kernel spells it
	if ip.Is4() {
		brd, err := broadcast(c)
		if err != nil {
			return m, err
		}
		if brd != nil {
			attrs.Bytes(unix.IFA_BROADCAST, brd)
		}
		if c.Label != "" {
			attrs.String(unix.IFA_LABEL, c.Label)
		}
	}
	how := netlink.Create | netlink.Excl
	if op.Renew {
		how = netlink.Create | netlink.Replace
	}
	return message(unix.RTM_NEWADDR, how, head, attrs)
}

// forgetNeighbour deletes the neighbour entry that the host may have had for a VIP before it became
// the owner. Two directors whose entries name each other would otherwise pass packets back and forth
// while the VIP has no owner, and the ICMP error would fail the client's connect. The entry rarely
// exists, so the answer is ignored.
func (op Change) forgetNeighbour(seq uint32) netlink.Message {
	ip := op.Address.Prefix.Addr()
	attrs := netlink.NewAttributeEncoder()
	attrs.Bytes(unix.NDA_DST, ip.AsSlice())
	m, _ := message(unix.RTM_DELNEIGH, 0, unix.NdMsg{Family: family(ip), Ifindex: int32(op.Index)}, attrs)
	m.Header.Sequence = seq
	return m
}

const forever = ^uint32(0)

// addressFlags are those of linux/if_addr.h. Detection of duplicates would keep a taken-over
// address silent for a second; -nodad asks for it all the same.
func addressFlags(c config.Address) (flags uint32) {
	toggles := map[string]uint32{"noprefixroute": unix.IFA_F_NOPREFIXROUTE, "autojoin": unix.IFA_F_MCAUTOJOIN}
	if c.Prefix.Addr().Is6() {
		flags = unix.IFA_F_NODAD
		maps.Copy(toggles, map[string]uint32{"home": unix.IFA_F_HOMEADDRESS,
			"mngtmpaddr": unix.IFA_F_MANAGETEMPADDR, "-nodad": unix.IFA_F_NODAD})
	}
	for word, flag := range toggles {
		if _, ok := c.Option(word); ok {
			flags ^= flag
		}
	}
	return flags
}

// preferred is for how many seconds the host may choose an IPv6 address as the source of
// connections of its own. One without a prefix is for clients only, and never chosen, if
// preferred_lft does not say otherwise (keepalived 2.2.7, measured).
func preferred(c config.Address) uint32 {
	if v, ok := c.Option("preferred_lft"); ok {
		if n, err := strconv.ParseUint(v, 10, 32); err == nil {
			return uint32(n)
		}
		return forever
	}
	if c.Prefix.IsSingleIP() {
		return 0
	}
	return forever
}

// broadcast translates ip-address(8)'s brd; nil is none.
func broadcast(c config.Address) (net.IP, error) {
	switch c.Broadcast {
	case "":
		return nil, nil
	case "+", "-":
		if c.Prefix.Bits() > 30 {
			return nil, nil // no host part to set
		}
		b := c.Prefix.Masked().Addr().AsSlice()
		if c.Broadcast == "+" {
			binary.BigEndian.PutUint32(b, binary.BigEndian.Uint32(b)|^uint32(0)>>c.Prefix.Bits())
		}
		return b, nil
	}
	b, err := netip.ParseAddr(c.Broadcast)
	if err != nil || !b.Is4() {
		return nil, fmt.Errorf("broadcast %q is not an IPv4 address", c.Broadcast)
	}
	return b.AsSlice(), nil
}
