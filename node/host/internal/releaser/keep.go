package releaser

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
)

const (
	// guardEvery is the longest time for which a kept address lacks its rule after "nft flush ruleset".
	guardEvery = 10 * time.Millisecond
	// askEvery and maxAsked keep askForKernel below the 15 ARP packets a second that switches allow.
	askEvery, maxAsked = 250 * time.Millisecond, 2
)

// keeping is the state of the IPv4 VIPs that this host keeps.
type keeping struct {
	vips      map[netip.Addr]keptVIP
	due       <-chan time.Time // nil without such a VIP
	changes   *nft.Changes
	askedAt   time.Time
	isWatched bool // nft.WatchAnnouncements has these VIPs
}

type keptVIP struct {
	link  string
	until time.Time // the end of its lifetime
}

// keep performs stranded.Keep.
func (r *Releaser) keep(a stranded.Keep) {
	lifetime := a.For + stranded.KeepMargin
	if a.VIP.Addr.Is4() {
		r.beginGuard(a.VIP, lifetime)
	}
	r.checkKept(a.VIP.Addr, keptaddr.Add(a.VIP.Addr, lifetime))
}

// checkKept ends the drain of a VIP after an error.
func (r *Releaser) checkKept(vip netip.Addr, err error) {
	if err == nil {
		return
	}
	r.host.Log.Warn("cannot finish the connections to a VIP that has moved", "vip", vip, "error", err)
	cause := stranded.NotKept
	if errors.Is(err, keptaddr.ErrNotSilent) {
		cause = stranded.NotSilent
	}
	r.step(stranded.NotKeeping{VIP: vip, Cause: cause})
}

func (r *Releaser) beginGuard(v stranded.VIP, lifetime time.Duration) {
	k := &r.keeping
	if k.changes == nil {
		k.changes = nft.WatchChanges(r.ctx)
	}
	if k.due == nil {
		k.vips, k.due = map[netip.Addr]keptVIP{}, time.Tick(guardEvery)
	}
	k.isWatched = k.isWatched && k.vips[v.Addr].link == v.Link
	k.vips[v.Addr] = keptVIP{v.Link, time.Now().Add(lifetime)}
}

// guard repairs the rules of the kept addresses if any program has changed nftables. It reports whether it has
// looked at them.
func (r *Releaser) guard() bool {
	k := &r.keeping
	if len(k.vips) == 0 {
		k.due = nil
		return false
	}
	if time.Since(k.askedAt) >= askEvery {
		k.askedAt = time.Now()
		go askForKernel(r.virtual)
	}
	hasChanged := k.changes.Happened()
	if hasChanged {
		for vip, kept := range k.vips {
			r.checkKept(vip, keptaddr.Silence(vip, time.Until(kept.until)))
		}
	}
	if !k.isWatched || hasChanged && !nft.IsWatching() {
		k.watch()
	}
	return hasChanged
}

func (k *keeping) watch() {
	byLink := map[string][]netip.Addr{}
	for vip, kept := range k.vips {
		byLink[kept.link] = append(byLink[kept.link], vip)
	}
	if len(byLink) > 0 {
		_ = nft.WatchAnnouncements(byLink) // only a dead clusterd depends on it
	}
	k.isWatched = true
}

// askForKernel repeats the kernel's unanswered ARP requests from this host's own address. The rule of a kept
// address turns them into probes, which proxy ARP ignores, or drops them in a user namespace.
func askForKernel(virtual virtualAddrs) {
	all, _ := netlink.NeighList(0, netlink.FAMILY_V4) // an interrupted dump has most entries
	open := slices.DeleteFunc(all, func(n netlink.Neigh) bool { return n.State != netlink.NUD_INCOMPLETE })
	rand.Shuffle(len(open), func(i, j int) { open[i], open[j] = open[j], open[i] }) // dead hosts must not crowd it out
	p := newProber(virtual)
	defer p.close()
	for _, n := range open[:min(len(open), maxAsked)] {
		addr, _ := netip.AddrFromSlice(n.IP)
		if port := p.portOf(n.LinkIndex); port != nil {
			p.request(target{port, addr.Unmap()})
		}
	}
}

// unkeep closes the connections while the address is still there, so that their resets can leave.
func (r *Releaser) unkeep(a stranded.Unkeep, targets *conntable.Targets) {
	delete(r.keeping.vips, a.VIP.Addr)
	r.keeping.isWatched = false
	r.closing.Go(func() {
		if a.Closes {
			r.close(stranded.Services{a.VIP.Addr: a.VIP}, targets)
		}
		r.remarks.failed(unkeeping, keptaddr.Remove(a.VIP.Addr))
		keptaddr.RemoveIdleRoutes()
	})
}
