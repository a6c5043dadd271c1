package nft

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Every interface answers ARP for an address on lo, and names it as the sender of its requests. So a former
// owner has an arp table for each IPv4 VIP that it keeps there. While the VIP is in the set "silent", the table
// drops the replies, and turns the requests into probes (RFC 5227). Neighbour discovery needs no rule.
//
// The arp hooks cannot tell that a daemon on this host has become the owner. So a netdev table copies this host's
// announcements of those VIPs to lo, where the arp table empties its set. All VIPs share that table, because each
// hook costs every packet.

const keptPrefix, silentSet = "quorate-kept", "silent"

func keptTable(vip netip.Addr) *nftables.Table {
	return &nftables.Table{Name: OwnName(keptPrefix) + "." + vip.String(), Family: nftables.TableFamilyARP}
}

func watchTable() *nftables.Table {
	return &nftables.Table{Name: OwnName(keptPrefix), Family: nftables.TableFamilyNetdev}
}

// SilentFor returns how long SilenceARP stays in force for a VIP, or 0.
func SilentFor(vip netip.Addr) time.Duration {
	t := keptTable(vip)
	c, err := nftables.New()
	if err != nil || !isInstalled(t, "output") {
		return 0
	}
	elements, _ := c.GetSetElements(&nftables.Set{Table: t, Name: silentSet}) // it fails without the table
	if len(elements) == 0 {
		return 0
	}
	return elements[0].Expires
}

// SilenceARP keeps this host from using an IPv4 VIP in ARP for some time.
func SilenceARP(vip netip.Addr, d time.Duration) error { return silenceARP(vip, d, false) }

// ProbeSilence returns the error that SilenceARP would have on this kernel. It changes nothing.
func ProbeSilence() error { return silenceARP(netip.IPv4Unspecified(), time.Second, true) }

// silenceARP tries the best rules first. Recent kernels refuse to rewrite a header in a user namespace. The
// requests are dropped there, so that the daemon has to ask in the kernel's place.
func silenceARP(vip netip.Addr, d time.Duration, dryRun bool) error {
	style, rewrites := dynamicSets, true
	for {
		err := writeKept(keptTable(vip), style, dryRun, func(b *fenceBuilder) {
			b.silence(vip, d, rewrites)
		})
		switch {
		case errors.Is(err, unix.EPERM) && rewrites:
			rewrites = false
		case errors.Is(err, unix.EOPNOTSUPP) && style == dynamicSets:
			style = timeoutSets
		default:
			return err
		}
	}
}

func (b *fenceBuilder) silence(vip netip.Addr, d time.Duration, rewrites bool) {
	const request = 1
	silent := b.set(nftables.Set{Name: silentSet, KeyType: nftables.TypeIPAddr, Dynamic: true, HasTimeout: true,
		Size: 1})
	b.add(silent, []nftables.SetElement{{Key: vip.AsSlice(), Timeout: d}})
	in, out := b.chain("input", nftables.ChainHookRef(0)), b.chain("output", nftables.ChainHookRef(1))
	if rewrites {
		b.rule(out, inSet(arpSender, silent), equals(arpOperation, 0, request), b.notRestored(),
			arpSender.set(0, 0, 0, 0))
	}
	b.rule(out, inSet(arpSender, silent), b.notRestored(), drop())
	if b.style == dynamicSets {
		b.rule(in, isLoopback(inDevice), announces(vip), b.notRestored(), deleteFromSet(arpSender, silent), drop())
	}
}

func announces(vip netip.Addr) terms {
	return slices.Concat(equals(arpSender, vip.AsSlice()...), equals(arpTarget, vip.AsSlice()...))
}

// loadsWithoutDevice reports whether the kernel accepts the netdev table before its interface exists, as it
// does since Linux 6.16. Otherwise a saved ruleset with that table could fail to load at boot.
var loadsWithoutDevice = sync.OnceValue(func() bool {
	return watchAnnouncements(map[string][]netip.Addr{"quorate-absent": {netip.IPv4Unspecified()}}, true) == nil
})

// WatchAnnouncements makes SilenceARP end when this host announces a VIP on its interface, even if clusterd is
// dead by then. It replaces the VIPs of earlier calls, and does nothing on a kernel that is too old.
func WatchAnnouncements(byLink map[string][]netip.Addr) error {
	if !loadsWithoutDevice() {
		return nil
	}
	return watchAnnouncements(byLink, false)
}

// IsWatching reports whether the rules of WatchAnnouncements are in force.
func IsWatching() bool { return isInstalled(watchTable(), "egress0") }

func watchAnnouncements(byLink map[string][]netip.Addr, dryRun bool) error {
	return writeKept(watchTable(), dynamicSets, dryRun, func(b *fenceBuilder) {
		protocol := metaKey(expr.MetaKeyPROTOCOL)
		for k, link := range slices.Sorted(maps.Keys(byLink)) {
			egress := b.c.AddChain(&nftables.Chain{Table: b.t, Name: fmt.Sprint("egress", k), Device: link,
				Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookEgress,
				Priority: nftables.ChainPriorityRef(fencePriority)})
			b.rule(egress, differs(protocol, 0x08, 0x06), accept())
			for _, vip := range byLink[link] { // nft needs the protocol in each rule to print it
				b.rule(egress, equals(protocol, 0x08, 0x06), announces(vip), b.notRestored(), terms{
					&expr.Immediate{Register: 1, Data: number(loopback)}, &expr.Dup{RegDev: 1, IsRegDevSet: true}})
			}
		}
	})
}

// isInstalled reports whether a chain has rules that were not loaded from a saved ruleset.
func isInstalled(t *nftables.Table, chain string) bool {
	c, err := nftables.New()
	if err != nil {
		return false
	}
	rules, _ := c.GetRules(t, &nftables.Chain{Name: chain}) // a missing chain has none
	return slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return hasGuard(r, true) })
}

// writeKept replaces a table in one transaction. A dry run ends with a message that the kernel must refuse.
func writeKept(t *nftables.Table, style setStyle, dryRun bool, fill func(*fenceBuilder)) error {
	c, err := fenceTransaction()
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	if _, missing := c.ListTableOfFamily(t.Name, t.Family); missing == nil { // a deletion costs an RCU grace period
		c.DelTable(c.AddTable(t))
	}
	b := fenceBuilder{c: c, t: c.AddTable(t), dialect: dialect{style: style},
		layout: &layout{rules: map[part]int{}}, hooked: map[string]bool{}}
	b.addGuard()
	fill(&b)
	if dryRun {
		c.CreateTable(t)
	}
	err = firstRefusal(errors.Join(b.err, c.Flush()))
	if err == nil || dryRun && errors.Is(err, unix.EEXIST) {
		return nil
	}
	return fmt.Errorf("nftables: %w", err)
}

// UnsilenceARP removes the table of a VIP.
func UnsilenceARP(vip netip.Addr) error { return removeTable(keptTable(vip)) }

// RemoveIdleWatch removes the rules of WatchAnnouncements if no VIP has a table.
func RemoveIdleWatch() {
	if len(SilencedVIPs()) == 0 {
		_ = removeTable(watchTable()) // it only copies announcements to lo
	}
}

// SilencedVIPs returns the VIPs for which this daemon has a table of SilenceARP.
func SilencedVIPs() []netip.Addr { return vipsOfTables(keptPrefix) }

// vipsOfTables returns the VIPs in the names of this daemon's tables with a prefix.
func vipsOfTables(prefix string) (vips []netip.Addr) {
	c, err := nftables.New()
	if err != nil {
		return nil
	}
	tables, _ := c.ListTables() // without nftables there are none
	for _, t := range tables {
		name, isOurs := strings.CutPrefix(t.Name, OwnName(prefix)+".")
		a, err := netip.ParseAddr(strings.ReplaceAll(name, "_", ":"))
		if isOurs && err == nil {
			vips = append(vips, a)
		}
	}
	return vips
}
