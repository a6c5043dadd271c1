package rtnetlink

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/internal/nft"
)

// vmacs makes virtual interfaces and removes them. It keeps no list: an alias says which are ours,
// so that a worker that was killed leaves none behind.
type vmacs struct {
	known   bool // what is on the host was looked at
	reports reportFilters
	made    []node.VMAC        // those that may exist, even half made
	ready   map[node.VMAC]bool // the last attempt has completed them
}

// vmacAlias begins the alias (ip-link(8)) of the interfaces that this daemon made.
func vmacAlias() string { return nft.OwnName("quorate") + ": vrrp_instance " }

// vmacPatience is how long a new interface may take to be up, if its parent is.
const vmacPatience = 500 * time.Millisecond

// VMACResult tells the event loop that a virtual interface is there, or why not.
type VMACResult struct {
	Name string
	Err  error
}

// Make makes those that are missing.
func (v *vmacs) Make(want []node.VMAC, out func(VMACResult)) {
	if v.ready == nil {
		v.ready = map[node.VMAC]bool{}
	}
	for _, w := range want {
		err := makeVMAC(w, v.ready[w], &v.reports)
		if errors.Is(err, unix.EADDRINUSE) && removeRivals(want, w) == nil {
			err = makeVMAC(w, false, &v.reports)
		}
		if v.ready[w] = err == nil; !slices.Contains(v.made, w) {
			v.made = append(v.made, w)
		}
		out(VMACResult{w.Name, err})
	}
}

// removeRivals removes what an earlier configuration has on the same parent with the same Ethernet
// address: the kernel lets only one of them be.
func removeRivals(want []node.VMAC, w node.VMAC) error {
	list, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return err
	}
	return removeLinks(list, func(a *netlink.LinkAttrs) bool {
		return a.HardwareAddr.String() == node.MAC(w.MAC) && !slices.ContainsFunc(want,
			func(v node.VMAC) bool { return v.Name == a.Name })
	})
}

// removeLinks removes those of ours that are doomed, at once: one by one each takes the kernel 10
// ms and more, and a stop has no time for hundreds.
func removeLinks(list []netlink.Link, doomed func(*netlink.LinkAttrs) bool) error {
	groups := map[uint32]bool{}
	var gone []netlink.Link
	for _, l := range list {
		a := l.Attrs()
		groups[a.Group] = true
		if strings.HasPrefix(a.Alias, vmacAlias()) && doomed(a) {
			gone = append(gone, l)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	group := uint32(vmacGroup)
	for groups[group] {
		group++ // somebody else's
	}
	var errs []error
	for _, l := range gone {
		if err := netlink.LinkSetGroup(l, int(group)); err != nil && !errors.Is(err, unix.ENODEV) {
			errs = append(errs, fmt.Errorf("remove virtual interface %s: %w", l.Attrs().Name, err))
		}
	}
	req := nl.NewNetlinkRequest(unix.RTM_DELLINK, unix.NLM_F_ACK)
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group)))
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil && !errors.Is(err, unix.ENODEV) &&
		!errors.Is(err, unix.ESRCH) {
		errs = append(errs, fmt.Errorf("remove virtual interfaces: %w", err))
	}
	return errors.Join(errs...)
}

// vmacGroup is a link group that nobody has, to begin with.
const vmacGroup = 0x71750000

// Keep removes all of ours but those.
func (v *vmacs) Keep(want []node.VMAC) error {
	if v.known && !slices.ContainsFunc(v.made, func(m node.VMAC) bool { return !slices.Contains(want, m) }) {
		return nil
	}
	names := map[string]bool{}
	for _, w := range want {
		names[w.Name] = true
	}
	list, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("virtual interfaces: %w", err)
	}
	complete := err == nil
	err = removeLinks(list, func(a *netlink.LinkAttrs) bool { return !names[a.Name] })
	v.known = complete && err == nil // otherwise the next call must look again
	v.made = slices.DeleteFunc(v.made, func(m node.VMAC) bool { return !slices.Contains(want, m) })
	maps.DeleteFunc(v.ready, func(m node.VMAC, _ bool) bool { return !slices.Contains(want, m) })
	return err
}

// makeVMAC makes an interface, or brings one that is there already to what it is to be. An interface that is
// up may still lack a later step, so only one that was ready before is left alone.
func makeVMAC(v node.VMAC, ready bool, reports *reportFilters) error {
	fail := func(err error) error {
		return fmt.Errorf("virtual interface %s on %s: %w", v.Name, v.Parent, err)
	}
	parent, err := netlink.LinkByName(v.Parent)
	if err != nil {
		return fail(err)
	}
	is, err := netlink.LinkByName(v.Name)
	ours := false
	if err == nil {
		same := sameVMAC(is, v, parent.Attrs().Index)
		switch ours = strings.HasPrefix(is.Attrs().Alias, vmacAlias()); {
		case same: // if not ours, it was made by hand, or by a worker that was killed at that instant
		case !ours:
			what := "not a macvlan with MAC address " + node.MAC(v.MAC)
			if v.IPVLAN != "" {
				what = "not an ipvlan in mode " + v.IPVLAN
			}
			return fail(fmt.Errorf("another interface already has this name. clusterd cannot reuse it, "+
				"because it is %s on %s. Delete that interface, or use a different name "+
				"in the configuration", what, v.Parent))
		default: // by an earlier configuration
			if err := netlink.LinkDel(is); err != nil {
				return fail(err)
			}
			is, ours = nil, false
		}
	} else {
		is = nil
	}
	if is == nil {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.ParentIndex = v.Name, parent.Attrs().Index
		attrs.Group = parent.Attrs().Group // so that firewall rules for the parent's group match
		if v.Group != "" {
			if attrs.Group, err = iprouteNumber("group", v.Group); err != nil {
				return fail(fmt.Errorf("group %w", err))
			}
		}
		if err := addVMAC(v, attrs); err != nil {
			return fail(err)
		}
		if is, err = netlink.LinkByName(v.Name); err != nil {
			return fail(err)
		}
	}
	reports.attach(is, parent) // before the interface is up
	moved, err := followVRF(is, parent)
	inService := !moved && ours && is.Attrs().RawFlags&unix.IFF_UP != 0
	if err == nil && inService && ready {
		return nil
	}
	// The interface serves without some of its sysctls. The vrrp worker reports those that differ, so here
	// their errors only explain another failure.
	unset := setSysctls(v, inService)
	if !inService {
		err = errors.Join(err, netlink.LinkSetAlias(is, vmacAlias()+v.Instance), netlink.LinkSetUp(is))
	}
	if v.Addr.IsValid() {
		a := &netlink.Addr{IPNet: &net.IPNet{IP: v.Addr.Addr().AsSlice(),
			Mask: net.CIDRMask(v.Addr.Bits(), v.Addr.Addr().BitLen())}}
		if v.IPv6 {
			a.Flags = unix.IFA_F_NODAD
		}
		err = errors.Join(err, netlink.AddrReplace(is, a))
	}
	if err != nil {
		return fail(errors.Join(err, unset))
	}
	waitUp(v.Name, parent)
	return nil
}

var ipvlanModes = map[string]netlink.IPVlanFlag{"bridge": netlink.IPVLAN_FLAG_BRIDGE,
	"private": netlink.IPVLAN_FLAG_PRIVATE, "vepa": netlink.IPVLAN_FLAG_VEPA}

// sameVMAC says whether an interface is what is wanted, whoever made it.
func sameVMAC(is netlink.Link, v node.VMAC, parent int) bool {
	if is.Attrs().ParentIndex != parent {
		return false
	}
	if l, ok := is.(*netlink.IPVlan); ok {
		return v.IPVLAN != "" && l.Mode == netlink.IPVLAN_MODE_L2 && l.Flag == ipvlanModes[v.IPVLAN]
	}
	m, ok := is.(*netlink.Macvlan)
	return ok && v.IPVLAN == "" && m.HardwareAddr.String() == node.MAC(v.MAC)
}

func addVMAC(v node.VMAC, attrs netlink.LinkAttrs) error {
	kind := "macvlan"
	var l netlink.Link
	if v.IPVLAN != "" {
		kind = "ipvlan"
		l = &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2, Flag: ipvlanModes[v.IPVLAN]}
	} else {
		attrs.HardwareAddr = net.HardwareAddr(v.MAC[:])
		// Private: two of them on one host are no neighbours of each other.
		l = &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_PRIVATE}
	}
	err := netlink.LinkAdd(l)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("%w: either this kernel has no %s support (run modprobe %s), or interface %s "+
			"does not support it",
			err, kind, kind, v.Parent)
	}
	return err
}

// waitUp gives a new interface time to be up; that it is not, others tell.
func waitUp(name string, parent netlink.Link) {
	for end := time.Now().Add(vmacPatience); works(parent.Attrs()) &&
		time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		if l, err := netlink.LinkByName(name); err != nil || works(l.Attrs()) {
			return
		}
	}
}

// VMACSettings have only the virtual interface answer for the virtual addresses, and only for them
// (keepalived 2.2.7, measured). It takes packets of clients that are routed back through its
// parent.
func VMACSettings(v node.VMAC) []Setting {
	own := func(family, name string) string {
		return filepath.Join("/proc/sys/net", family, "conf", v.Name, name)
	}
	list := []Setting{
		{own("ipv4", "arp_ignore"), "1"}, {own("ipv4", "arp_filter"), "0"}, {own("ipv4", "accept_local"), "1"},
		{own("ipv4", "promote_secondaries"), "1"}, {own("ipv4", "rp_filter"), "0"},
	}
	if v.IPVLAN == "" { // an ipvlan answers with the Ethernet address of its parent anyhow
		list = append(list, Setting{filepath.Join("/proc/sys/net/ipv4/conf", v.Parent, "arp_ignore"), "1"},
			Setting{filepath.Join("/proc/sys/net/ipv4/conf", v.Parent, "arp_filter"), "1"})
	}
	if all, _ := os.ReadFile("/proc/sys/net/ipv4/conf/all/rp_filter"); strings.TrimSpace(string(all)) == "1" {
		list[4].Value = "2" // the greater of the two holds: loose rather than strict
	}
	// With any rp_filter, an interface without an address takes no packets. A former owner that keeps the VIP
	// would otherwise reset the new owner's clients whenever a switch floods their frames.
	if v.Drains {
		list[4].Value = "2"
	}
	list = append(list, Setting{own("ipv6", "addr_gen_mode"), "1"}) // no address of its own
	if v.IPv6 {
		return append(list, Setting{own("ipv6", "accept_ra"), "0"}, Setting{own("ipv6", "disable_ipv6"), "0"})
	}
	return append(list, Setting{own("ipv6", "disable_ipv6"), "1"})
}

func setSysctls(v node.VMAC, inService bool) error {
	var errs []error
	for _, s := range VMACSettings(v) {
		if !inService && filepath.Base(filepath.Dir(s.Path)) == v.Name {
			_ = s.write() // even the same value, which then no longer follows conf/default
		}
		errs = append(errs, s.Set())
	}
	return errors.Join(errs...)
}

// VMACs says which virtual interfaces there are to be.
func (q *Installer) VMACs(list []node.VMAC) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wantVMACs, q.vmacsDue = append([]node.VMAC{}, list...), true
	q.kick()
}

// makeVMACs makes what is missing before the next operations, and removes what is over when there
// are none.
func (q *Installer) makeVMACs() {
	q.mu.Lock()
	want, due, quiet := q.wantVMACs, q.vmacsDue, len(q.order) == 0
	q.vmacsDue = due && !quiet
	q.mu.Unlock()
	if !due {
		return
	}
	if !quiet || len(want) > 0 {
		q.virtual.Make(want, func(r VMACResult) { q.out(r) })
	}
	if quiet {
		if err := q.virtual.Keep(want); err != nil || q.vmacsFailed {
			q.vmacsFailed = err != nil
			q.out(VMACResult{"", err})
		}
	}
}
