package rtnetlink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// LinkNews is a node.Link with the interface index, which sockets need.
type LinkNews struct {
	Link  node.Link
	Index int
	VRF   int       // the index of its VRF; 0 if it is in none
	Began time.Time // when the reading began
	// settled says whether this process has changed no address since before the addresses were read.
	Settled func() bool
	// gone are addresses that were deleted since the last reading, whoever did that and whether or
	// not they are back.
	Gone []netip.Prefix
}

// Links watches interfaces by netlink and delivers what changed.
//
// Every notification only marks an interface; what is delivered is read anew. So a
// lost notification (ENOBUFS), a reordered or a half one can make news late, never wrong.
type Links struct {
	log  *slog.Logger
	h    *netlink.Handle
	out  func(LinkNews)
	kick chan struct{}
	// since is called before every reading, and what it returns travels with that.
	Since func() (settled func() bool)

	gone map[int][]netip.Prefix // by index: deleted since the last complete reading of addresses; Run's alone

	mu      sync.Mutex
	watched map[string]bool         // value: news is owed even if nothing changed
	sources map[string][]netip.Addr // see node.Watch
}

const (
	LinkPause = 20 * time.Millisecond  // least time between two readings
	linkRetry = time.Second            // after a failed subscription
	netlinkRx = 4 << 20                // room for the notifications of a burst of addresses
	dumpPause = 100 * time.Millisecond // after a failed reading
)

// NewLinks opens a netlink socket; out hears the news once Run runs.
func NewLinks(log *slog.Logger, out func(LinkNews)) (*Links, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}
	if err := h.SetSocketTimeout(time.Second); err != nil {
		h.Close()
		return nil, fmt.Errorf("netlink: %w", err)
	}
	return &Links{log: log, h: h, out: out, kick: make(chan struct{}, 1),
		Since: func() func() bool { return func() bool { return true } },
		gone:  map[int][]netip.Prefix{}, watched: map[string]bool{}, sources: map[string][]netip.Addr{}}, nil
}

// Sources sets the addresses that news of an interface are to say of whether this host lacks them.
func (l *Links) Sources(name string, list []netip.Addr) {
	l.mu.Lock()
	l.sources[name] = list
	l.mu.Unlock()
}

// Watch asks for news of an interface, at once and on every change.
func (l *Links) Watch(name string) {
	l.mu.Lock()
	l.watched[name] = true
	l.mu.Unlock()
	nowait.Signal(l.kick)
}

// Run delivers news until ctx ends.
func (l *Links) Run(ctx context.Context) {
	defer l.h.Close()
	last := map[string]LinkNews{}
	for ctx.Err() == nil {
		if err := l.session(ctx, last); err != nil && ctx.Err() == nil {
			l.log.Warn("Netlink: interface monitoring was interrupted; reading all interfaces "+
				"and addresses again", "error", err)
			pulse.Sleep(ctx, linkRetry/10)
		}
	}
}

// mayForceBuffers says whether a socket may be given more memory than the host's limit. In a user
// namespace (a lab without root) it may not; the limit is enough there.
func mayForceBuffers() bool {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, netlinkRx) == nil
}

// session lives as long as its subscriptions, which end when the kernel dropped notifications.
func (l *Links) session(ctx context.Context, last map[string]LinkNews) error {
	done := make(chan struct{})
	lch, ach := make(chan netlink.LinkUpdate, 64), make(chan netlink.AddrUpdate, 64)
	var mu sync.Mutex
	var why error
	note := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		why = errors.Join(why, err)
	}
	force := mayForceBuffers()
	if err := netlink.LinkSubscribeWithOptions(lch, done, netlink.LinkSubscribeOptions{
		ErrorCallback: note, ReceiveBufferSize: netlinkRx, ReceiveBufferForceSize: force}); err != nil {
		close(done)
		pulse.Sleep(ctx, linkRetry)
		return err
	}
	defer func() { close(done); drain(lch) }()
	if err := netlink.AddrSubscribeWithOptions(ach, done, netlink.AddrSubscribeOptions{
		ErrorCallback: note, ReceiveBufferSize: netlinkRx, ReceiveBufferForceSize: force}); err != nil {
		pulse.Sleep(ctx, linkRetry)
		return err
	}
	defer func() { go drain(ach) }()

	// Subscribed first, read second: no change falls between.
	addrs, due := true, time.Now() // the addresses are to be read, not before due
	for ctx.Err() == nil {
		full := addrs && !time.Now().Before(due)
		began := time.Now()
		err := l.read(last, full)
		switch {
		case errors.Is(err, netlink.ErrDumpInterrupted):
			l.log.Debug("Netlink: addresses changed while being read, reading again")
		case err != nil:
			l.log.Warn("Netlink: interfaces cannot be read, trying again", "error", err)
			pulse.Sleep(ctx, dumpPause)
			continue
		}
		if full {
			// News travels at once when all was quiet; thousands of addresses that come and go are
			// read for a fifth of the time.
			due = time.Now().Add(max(LinkPause, 4*time.Since(began)))
			addrs = err != nil
		}
		var again <-chan time.Time
		if addrs {
			again = time.After(time.Until(due))
		}
		ok := true
		var u netlink.AddrUpdate
		select {
		case <-ctx.Done():
		case <-again:
		case <-l.kick:
			addrs = true
		case _, ok = <-lch: // links are read at once and alone: what goes down must not wait for addresses
		case u, ok = <-ach:
			addrs = addrs || !renewed(last, u)
			l.deleted(u)
			for ok && len(ach) > 0 {
				u, ok = <-ach
				addrs = addrs || !renewed(last, u)
				l.deleted(u)
			}
			if again != nil && ok { // nothing to do before due
				select {
				case <-ctx.Done():
				case <-again:
				case _, ok = <-lch:
				}
			}
		}
		for ok && len(lch) > 0 {
			_, ok = <-lch
		}
		if !ok {
			mu.Lock()
			defer mu.Unlock()
			return why
		}
	}
	return nil
}

// renewed says whether an address is as it was, but for its life. With very many it is quicker to
// read them all.
func renewed(last map[string]LinkNews, u netlink.AddrUpdate) bool {
	p, ok := prefix(&u.LinkAddress)
	if !ok || !u.NewAddr || u.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
		return false
	}
	for _, n := range last {
		if n.Index == u.LinkIndex {
			return len(n.Link.Addrs)+len(n.Link.Addrs6) < 200 &&
				(slices.Contains(n.Link.Addrs, p) || slices.Contains(n.Link.Addrs6, p))
		}
	}
	return false
}

// deleted remembers an address that went: one that came and went between two readings is to be
// missed all the same.
func (l *Links) deleted(u netlink.AddrUpdate) {
	if p, ok := prefix(&u.LinkAddress); ok && !u.NewAddr && len(l.gone[u.LinkIndex]) < GoneLimit {
		l.gone[u.LinkIndex] = append(l.gone[u.LinkIndex], p)
	}
}

// GoneLimit bounds what is remembered of one interface.
const GoneLimit = 1 << 14

func drain[T any](ch <-chan T) {
	for range ch {
	}
}

// read reads every watched interface, with full also the addresses, and delivers those that
// changed.
func (l *Links) read(last map[string]LinkNews, full bool) error {
	l.mu.Lock()
	names, sources := slices.Sorted(maps.Keys(l.watched)), maps.Clone(l.sources)
	l.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	began, settled := time.Now(), l.Since()
	var addrs, addrs6 map[int][]netip.Prefix
	var trying map[int]bool
	var interrupted error
	if full {
		addrs, addrs6, trying, interrupted = l.addresses()
		if interrupted != nil && !errors.Is(interrupted, netlink.ErrDumpInterrupted) {
			return interrupted
		}
	}
	for _, name := range names {
		n, err := l.link(name, addrs, addrs6)
		if err != nil {
			return err
		}
		n.Link.Trying = trying[n.Index]
		n.Began, n.Settled = began, settled
		outdated := false // it repeats addresses that this process has changed since
		if !full || interrupted != nil {
			// The addresses follow; that an interface went down must not wait for them.
			was, known := last[name]
			if n.Link.Exists && (!known || was.Index != n.Index) {
				nowait.Signal(l.kick) // a new interface may never get an address event
				continue
			}
			if n.Link.Exists {
				n.Link.Addrs, n.Link.Addrs6, n.Link.Lacks = was.Link.Addrs, was.Link.Addrs6, was.Link.Lacks
				n.Link.Trying, n.Settled = was.Link.Trying, was.Settled
				outdated = !was.Settled()
			}
		} else {
			n.Link.Lacks = slices.DeleteFunc(slices.Clone(sources[name]),
				func(a netip.Addr) bool { return holds(addrs, a) || holds(addrs6, a) })
		}
		l.mu.Lock()
		owed := l.watched[name] && !outdated // otherwise the next full reading answers
		if owed {
			l.watched[name] = false
		}
		l.mu.Unlock()
		if full && interrupted == nil && n.Index != 0 {
			n.Gone = l.gone[n.Index]
			owed = owed || len(n.Gone) > 0
		}
		if was, known := last[name]; known && !owed && sameNews(was, n) {
			continue
		}
		last[name] = n
		l.out(n)
	}
	if full && interrupted == nil {
		clear(l.gone)
	}
	return interrupted
}

func sameNews(a, b LinkNews) bool {
	x, y := a.Link, b.Link
	return a.Index == b.Index && x.Exists == y.Exists && x.Up == y.Up && x.MAC == y.MAC && x.Trying == y.Trying &&
		slices.Equal(x.Addrs, y.Addrs) && slices.Equal(x.Addrs6, y.Addrs6) && slices.Equal(x.Lacks, y.Lacks) &&
		a.VRF == b.VRF && slices.Equal(x.Masters, y.Masters)
}

// holds says whether any interface has an address.
func holds(addrs map[int][]netip.Prefix, a netip.Addr) bool {
	for _, list := range addrs {
		if slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return true
		}
	}
	return false
}

// addresses dumps the addresses by interface index, in the kernel's order; no IPv6 address that
// cannot be used yet.
func (l *Links) addresses() (v4, v6 map[int][]netip.Prefix, trying map[int]bool, err error) {
	list, err := l.h.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("addresses: %w", err)
	}
	v4, v6, trying = map[int][]netip.Prefix{}, map[int][]netip.Prefix{}, map[int]bool{}
	for _, a := range list {
		p, ok := prefix(a.IPNet)
		if ok && p.Addr().IsLinkLocalUnicast() && a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == unix.IFA_F_TENTATIVE {
			trying[a.LinkIndex] = true
		}
		switch {
		case !ok || a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0:
		case p.Addr().Is4():
			v4[a.LinkIndex] = append(v4[a.LinkIndex], p)
		default:
			v6[a.LinkIndex] = append(v6[a.LinkIndex], p)
		}
	}
	return v4, v6, trying, nil
}

func prefix(n *net.IPNet) (netip.Prefix, bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	a, ok := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), bits), ok
}

func (l *Links) link(name string, addrs, addrs6 map[int][]netip.Prefix) (LinkNews, error) {
	n := LinkNews{Link: node.Link{Name: name}}
	k, err := l.h.LinkByName(name)
	var gone netlink.LinkNotFoundError
	switch {
	case errors.As(err, &gone), errors.Is(err, unix.ENODEV):
		return n, nil
	case err != nil:
		return n, fmt.Errorf("interface %s: %w", name, err)
	}
	a := k.Attrs()
	n.Index = a.Index
	n.Link.Exists, n.Link.Up, n.Link.Addrs = true, works(a), addrs[a.Index]
	n.Link.Addrs6 = addrs6[a.Index]
	if len(a.HardwareAddr) == len(n.Link.MAC) {
		n.Link.MAC = [6]byte(a.HardwareAddr)
	}
	n.Link.Masters, n.VRF, err = mastersOf(l.h, k)
	return n, err
}

// works says whether an interface is up and has carrier. keepalived judges by the same two.
func works(a *netlink.LinkAttrs) bool {
	const up = unix.IFF_UP | unix.IFF_RUNNING
	return a.RawFlags&up == up
}

// InterfaceExists answers for the check of a new configuration.
func InterfaceExists(name string) bool {
	_, err := net.InterfaceByName(name)
	return err == nil
}
