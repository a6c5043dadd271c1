package realserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/node/host/supervisor"
)

// Settings is what a real server needs for direct routing or tunnels: the addresses of the
// services on an interface that the network does not see.
type Settings struct {
	VIPs   []netip.Addr
	Tunnel bool   // IP in IP: the addresses are on tunl0, and on ip6tnl0
	Notes  string // directory for what was there before, /run/quorate-realserver
}

// quietARP keeps a server from answering ARP for addresses on lo, and from asking with them
// (Documentation/networking/ip-sysctl.rst).
var quietARP = map[string]string{"all/arp_ignore": "1", "all/arp_announce": "2"}

// Setup puts everything in place, and changes nothing that is. It returns what it did, as the
// commands of an operator.
func (r Settings) Setup() (did []string, err error) {
	before := map[string]string{}
	set := func(key, want string) error {
		path := "/proc/sys/net/ipv4/conf/" + key
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		was := strings.TrimSpace(string(b))
		if was == want || strings.HasPrefix(key, "all/arp") && was > want {
			return nil
		}
		before[key] = was
		did = append(did, sysctlCommand(key, want))
		return os.WriteFile(path, []byte(want), 0)
	}
	for _, key := range slices.Sorted(maps.Keys(quietARP)) { // first: the address must not be answered for even once
		if err := set(key, quietARP[key]); err != nil {
			return did, err
		}
	}
	for _, a := range r.VIPs {
		name := r.device(a)
		l, err := netlink.LinkByName(name)
		if r.Tunnel && errors.As(err, &netlink.LinkNotFoundError{}) {
			// The module makes its first device itself when another one is wanted.
			if err = makeTunnel(a.Is6()); err == nil {
				did = append(did, "modprobe "+map[bool]string{true: "ip6_tunnel", false: "ipip"}[a.Is6()])
				l, err = netlink.LinkByName(name)
			}
		}
		if err != nil {
			return did, fmt.Errorf("%s: %w", name, err)
		}
		if l.Attrs().Flags&net.FlagUp == 0 {
			did = append(did, "ip link set "+shellescape.Quote(name)+" up")
			if err := netlink.LinkSetUp(l); err != nil {
				return did, fmt.Errorf("%s: %w", name, err)
			}
		}
		if r.Tunnel && a.Is4() { // what comes out of the tunnel has a source that this interface does not lead to
			loose := "0"
			if all, _ := os.ReadFile("/proc/sys/net/ipv4/conf/all/rp_filter"); strings.TrimSpace(string(all)) == "1" {
				loose = "2" // the greater of the two holds
			}
			if err := set(name+"/rp_filter", loose); err != nil {
				return did, err
			}
		}
		switch err := netlink.AddrAdd(l, wholeAddress(a)); {
		case errors.Is(err, unix.EEXIST):
		case err != nil:
			return did, fmt.Errorf("%s on %s: %w", a, name, err)
		default:
			did = append(did, fmt.Sprintf("ip addr add %v dev %s", netip.PrefixFrom(a, a.BitLen()),
				shellescape.Quote(name)))
		}
	}
	return did, r.note(before)
}

// Undo takes the addresses away, and with the last one the settings that Setup made.
func (r Settings) Undo() (did []string, err error) {
	for _, a := range r.VIPs {
		l, err := netlink.LinkByName(r.device(a))
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			continue
		}
		if err == nil {
			err = netlink.AddrDel(l, wholeAddress(a))
		}
		switch {
		case errors.Is(err, unix.EADDRNOTAVAIL):
		case err != nil:
			return did, fmt.Errorf("%s on %s: %w", a, r.device(a), err)
		default:
			did = append(did, fmt.Sprintf("ip addr del %v dev %s", netip.PrefixFrom(a, a.BitLen()),
				shellescape.Quote(r.device(a))))
		}
	}
	if r.others() {
		return did, nil
	}
	b, err := os.ReadFile(r.notes())
	if errors.Is(err, os.ErrNotExist) {
		return did, nil
	}
	before := map[string]string{}
	if err == nil {
		err = json.Unmarshal(b, &before)
	}
	if err != nil {
		return did, err
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+key, []byte(before[key]), 0); err != nil &&
			!errors.Is(err, os.ErrNotExist) {
			return did, err
		}
		did = append(did, sysctlCommand(key, before[key]))
	}
	return did, os.Remove(r.notes())
}

func (r Settings) device(a netip.Addr) string {
	switch {
	case !r.Tunnel:
		return "lo"
	case a.Is6():
		return "ip6tnl0"
	}
	return "tunl0"
}

func wholeAddress(a netip.Addr) *netlink.Addr {
	n := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
	addr := &netlink.Addr{IPNet: n}
	if a.Is6() {
		addr.Flags = unix.IFA_F_NODAD // the directors have it
	}
	return addr
}

func makeTunnel(six bool) error {
	var l netlink.Link = &netlink.Iptun{LinkAttrs: netlink.LinkAttrs{Name: "quorate-tmp"}}
	if six {
		l = &netlink.Ip6tnl{LinkAttrs: netlink.LinkAttrs{Name: "quorate-tmp"}}
	}
	if err := netlink.LinkAdd(l); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("this kernel cannot create a tunnel: %w", err)
	}
	return netlink.LinkDel(l)
}

// others reports whether an address for services is left: the settings are still needed.
func (r Settings) others() bool {
	for _, name := range []string{"lo", "tunl0"} {
		l, err := netlink.LinkByName(name)
		if err != nil {
			continue
		}
		list, _ := netlink.AddrList(l, netlink.FAMILY_V4)
		for _, a := range list {
			if ones, _ := a.Mask.Size(); ones == 32 && !a.IP.IsLoopback() {
				return true
			}
		}
	}
	return false
}

func (r Settings) notes() string { return filepath.Join(r.Notes, "before.json") }

// note keeps the settings that were there before the first Setup.
func (r Settings) note(before map[string]string) error {
	if b, err := os.ReadFile(r.notes()); err == nil {
		first := map[string]string{}
		if json.Unmarshal(b, &first) == nil {
			maps.Copy(before, first)
		}
	}
	if len(before) == 0 {
		return nil
	}
	if err := os.MkdirAll(r.Notes, 0o755); err != nil {
		return err
	}
	return supervisor.ReplaceJSON(r.notes(), before)
}

// sysctlCommand is the command that sets a key below net/ipv4/conf.
func sysctlCommand(key, value string) string {
	return "sysctl -w " + shellescape.Quote("net.ipv4.conf."+strings.ReplaceAll(key, "/", ".")+"="+value)
}
