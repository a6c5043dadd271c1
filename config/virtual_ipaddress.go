package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// addressLine reads ADDR[/LEN] [brd B] [dev IF] [scope S] [label L].
func (d *decoder) addressLine(item *syntax.Stmt, kw string) (Address, bool) {
	first := item.Words[0]
	prefix, ok := d.prefix(first, kw)
	if !ok {
		return Address{}, false
	}
	a := Address{Prefix: prefix, Pos: first.Pos}
	for i := 1; i < len(item.Words); i++ {
		w := item.Words[i]
		k := d.schema.Option("(address line)", w.Text)
		if k == nil {
			hint := "valid options are dev, label, brd, scope"
			if n, ok := d.schema.Nearest("(address line)", w.Text); ok {
				hint = "did you mean " + n + "?"
			} else if _, err := netip.ParsePrefix(w.Text); err == nil || lex.IsAddr(w.Text) {
				hint = "list one address per line"
			}
			d.Skipf(w.Pos, "unknown-option", kw, hint, "unknown address option %q", lex.Shorten(w.Text))
			return a, false
		}
		switch w.Text {
		case "no_track", "use_vmac":
			a.NoTrack, a.UseVMAC = a.NoTrack || w.Text == "no_track", a.UseVMAC || w.Text == "use_vmac"
			d.reportFeature(k, w.Pos)
			continue
		}
		var v syntax.Word
		if k.Args != "-" {
			if i++; i == len(item.Words) {
				d.Skipf(w.Pos, "missing-value", kw, "use: "+w.Text+" "+k.Args, "%s needs a value", w.Text)
				return a, false
			}
			v = item.Words[i]
		}
		switch w.Text {
		case "dev":
			a.Dev = v.Text
			if !d.ifname(v, kw) {
				return a, false
			}
		case "label":
			a.Label = v.Text
			if a.Prefix.Addr().Is6() {
				d.bad(v, kw, "remove the label", fmt.Errorf("label %q is not allowed on an IPv6 address",
					lex.Shorten(v.Text)))
				return a, false
			}
			if len(v.Text) > 15 {
				d.bad(v, kw, "shorten it", fmt.Errorf("label %q has %d bytes, which is %w 1..15",
					lex.Shorten(v.Text), len(v.Text), lex.ErrRange))
				return a, false
			}
		case "scope":
			a.Scope = v.Text
			if _, err := lex.ParseInt(v.Text, 0, 255); err != nil && !d.oneOf(v, kw+" scope", "global", "link",
				"host", "site", "nowhere") {
				return a, false
			}
			if a.Prefix.Addr().Is6() {
				d.Warnf(w.Pos, "ignored", kw, "remove the scope",
					"\"scope\" is ignored for an IPv6 address, because the kernel sets the scope itself")
				a.Scope = ""
			}
		case "peer":
			if p, ok := d.prefix(v, kw+" peer"); !ok || p.Addr().Is4() != a.Prefix.Addr().Is4() {
				if ok {
					d.bad(v, kw, "use an address of the same family",
						fmt.Errorf("peer %q and the local address have "+
							"different address families", lex.Shorten(v.Text)))
				}
				return a, false
			}
			a.option(w, v)
		case "preferred_lft":
			if v.Text != "forever" && !d.wordValue(schema.Spec{Name: "int", Params: []string{"0", "4294967295"}},
				kw+" preferred_lft", v) {
				return a, false
			}
			a.option(w, v)
		case "track_group":
			if kw != "static_ipaddress" {
				d.Skipf(w.Pos, "unknown-option", kw,
					"remove track_group: a VIP always follows the state of its vrrp_instance",
					"track_group is for static addresses only")
				return a, false
			}
			a.option(w, v)
		case "home", "-nodad", "mngtmpaddr", "noprefixroute", "autojoin":
			a.option(w, v)
			switch {
			case a.Prefix.Addr().Is4() && (w.Text == "home" || w.Text == "-nodad" || w.Text == "mngtmpaddr"):
				d.Warnf(w.Pos, "no-effect", kw, "remove: "+w.Text,
					"%s has an effect on IPv6 addresses only", w.Text)
			case w.Text == "autojoin" && !a.Prefix.Addr().IsMulticast():
				d.Warnf(w.Pos, "no-effect", kw, "remove autojoin",
					"the kernel rejects \"autojoin\" for %s, because that is not a multicast address",
					a.Prefix.Addr())
			}
		default:
			a.Broadcast = v.Text
			if b, err := netip.ParseAddr(v.Text); v.Text != "+" && v.Text != "-" && (err != nil || !b.Is4()) {
				d.bad(v, kw, `use an IPv4 address, or use "+" or "-" to derive it from the prefix`,
					fmt.Errorf("broadcast address %q is not an IPv4 address", lex.Shorten(v.Text)))
				return a, false
			}
		}
	}
	return a, true
}

// Option returns what a word of the line without a field of its own was set to, and whether it was
// written.
func (a Address) Option(name string) (value string, ok bool) {
	words := strings.Fields(a.Options)
	k := slices.Index(words, name)
	switch {
	case k < 0:
		return "", false
	case k+1 < len(words):
		value = words[k+1] // of a flag it is the next word, which nobody asks for
	}
	return value, true
}

// Peer is the other end of a point-to-point address, with the prefix length of the network behind
// it; not valid: none.
func (a Address) Peer() netip.Prefix {
	v, _ := a.Option("peer")
	if p, err := netip.ParsePrefix(v); err == nil {
		return p
	}
	if p, err := netip.ParseAddr(v); err == nil {
		return netip.PrefixFrom(p, p.BitLen())
	}
	return netip.Prefix{}
}

func (a *Address) option(w, v syntax.Word) {
	a.Options = strings.TrimSpace(a.Options + " " + w.Text + " " + v.Text)
}

// prefix reads ADDR[/LEN], keeping the host bits; /32 without length.
func (d *decoder) prefix(w syntax.Word, kw string) (netip.Prefix, bool) {
	host, _, _ := strings.Cut(w.Text, "/")
	a, err := netip.ParseAddr(host)
	if err != nil || a.Zone() != "" || a.Is4In6() {
		d.badValue(reactionToAddress(host), w, kw, "use an address such as 192.168.2.240/24 or 2001:db8::240/64",
			fmt.Errorf("%q is not an IP address", lex.Shorten(host)))
		return netip.Prefix{}, false
	}
	return d.withLength(a, w, kw)
}

// withLength combines an address with the prefix length in w, if it has one.
func (d *decoder) withLength(a netip.Addr, w syntax.Word, kw string) (netip.Prefix, bool) {
	bits := int64(a.BitLen())
	if _, length, slash := strings.Cut(w.Text, "/"); slash {
		var err error
		if bits, err = lex.ParseInt(length, 0, bits); err != nil {
			d.bad(w, kw, fmt.Sprintf("use a prefix length from 0 to %d", a.BitLen()),
				fmt.Errorf("prefix length %w", err))
			return netip.Prefix{}, false
		}
	}
	return netip.PrefixFrom(a, int(bits)), true
}

// ifname refuses what Linux refuses. It also refuses a semicolon outside quotes, which is almost
// always a mistake.
func (d *decoder) ifname(w syntax.Word, kw string) bool {
	if lex.IsInterfaceName(w.Text) && (w.Quoted || !strings.Contains(w.Text, ";")) {
		return true
	}
	d.bad(w, kw, "an interface name has 1 to 15 bytes, without slashes or spaces",
		fmt.Errorf("%q is not a valid interface name", lex.Shorten(w.Text)))
	return false
}

// maxVIPs is what the count byte of an advert can hold (RFC 9568 5.2.5).
const maxVIPs = 255

func addressList(list func(*decoder) *[]Address, kw string) setter {
	return func(d *decoder, item *syntax.Stmt) {
		if a, ok := d.addressLine(item, kw); ok {
			l := list(d)
			*l = appendDoubling(*l, a)
		}
	}
}

// closeAddresses drops the lines of an instance that repeat an address on one interface, and those
// that an advert cannot carry. It needs the whole block, because "interface" may come last.
func (d *decoder) closeAddresses(i *Instance) {
	type place struct {
		addr netip.Addr
		dev  string
	}
	seen := make(map[place]Pos, len(i.VIPs)+len(i.ExcludedVIPs))
	repeats := func(a Address, kw string) bool {
		key := place{a.Prefix.Addr(), i.DevOf(a)}
		at, is := seen[key]
		switch {
		case !is:
			seen[key] = a.Pos
		case kw == "virtual_ipaddress":
			d.Add(Diagnostic{Severity: Warning, Code: "duplicate-address", Pos: a.Pos, Keyword: kw,
				Keepalived: diag.Obeys, Hint: "delete this line on all routers",
				Message: fmt.Sprintf("%s is already listed at %s; this line is ignored, but keepalived advertises "+
					"the address twice", key.addr, at)})
		default:
			d.Warnf(a.Pos, "duplicate-address", kw, "delete this line",
				"%s is already listed at %s; this line is ignored", key.addr, at)
		}
		return is
	}
	const kw = "virtual_ipaddress"
	lines := i.VIPs
	i.VIPs = nil
	for _, a := range lines {
		if repeats(a, kw) {
			continue
		}
		if len(i.VIPs) == maxVIPs {
			d.Errorf(a.Pos, "out-of-range", kw, "move the remaining addresses to virtual_ipaddress_excluded",
				"an advert carries at most %d addresses", maxVIPs)
		}
		if first := lines[0].Prefix.Addr(); first.Is4() != a.Prefix.Addr().Is4() {
			d.Skipf(a.Pos, "mixed-families", kw,
				"move it to virtual_ipaddress_excluded, or to a separate instance",
				"%s is not in the same address family as the first VIP (%s). An advert cannot mix "+
					"IPv4 and IPv6, so keepalived ignores this line", a.Prefix.Addr(), first)
			continue
		}
		i.VIPs = append(i.VIPs, a)
	}
	i.ExcludedVIPs = slices.DeleteFunc(i.ExcludedVIPs,
		func(a Address) bool { return repeats(a, "virtual_ipaddress_excluded") })
	if len(i.ExcludedVIPs) == 0 {
		i.ExcludedVIPs = nil
	}
}

// DevOf returns the interface that a VIP of the instance is configured on. For a VIP on the
// instance's virtual interface, that is the parent.
func (i *Instance) DevOf(a Address) string {
	if a.Dev == "" || i.UseVMAC != nil && a.Dev == i.UseVMAC.Name {
		return i.Interface.V
	}
	return a.Dev
}

// ScopedAddr identifies a VIP on a host. A link-local address is unique only on its link (RFC 4007
// 5), so fe80::1 on eth1 and fe80::1 on eth2 are two VIPs.
type ScopedAddr struct {
	Addr netip.Addr
	Link string // empty unless Addr is link-local
}

// ScopedOn returns the identity of an address on an interface.
func ScopedOn(a netip.Addr, dev string) ScopedAddr {
	if !a.IsLinkLocalUnicast() {
		dev = ""
	}
	return ScopedAddr{a, dev}
}

// Scoped returns the identity of a VIP of the instance.
func (i *Instance) Scoped(a Address) ScopedAddr { return ScopedOn(a.Prefix.Addr(), i.DevOf(a)) }

// What a reload must not touch: two lines that ask the kernel for the same, however they are
// written and whoever tracks it.

// SameAs says whether a and b are one address to the kernel.
func (a Address) SameAs(b Address) bool { return a.kernel() == b.kernel() }

func (a Address) kernel() Address {
	a.Pos, a.NoTrack, a.Scope = Pos{}, false, cmp.Or(a.Scope, "global")
	if group, ok := a.Option("track_group"); ok {
		a.Options = strings.TrimSpace(strings.Replace(a.Options, "track_group "+group, "", 1))
	}
	a.Options = strings.Join(strings.Fields(a.Options), " ")
	return a
}

// Subnets finds virtual addresses that lie in no network of the interface they go to: the
// director would own them, and no neighbour would ask it for them. on are the networks that
// each interface of this director has, by name; interfaces without one, or with none of the
// family, are not judged, nor are virtual addresses that bring a network of their own. It is a
// remark and no warning: an address that routers route to this director needs no network.
func Subnets(cfg *Config, on map[string][]netip.Prefix) Diagnostics {
	s := &diag.Sink{}
	for _, i := range cfg.Instances {
		if cfg.Cluster.Announces(i.Name) {
			continue // routers learn its VIPs by BGP
		}
		for _, a := range i.Addresses() {
			dev := a.Dev
			if dev == "" {
				dev = i.Interface.V
			}
			vip := a.Prefix.Addr()
			if a.Prefix.Bits() < vip.BitLen() || vip.IsLinkLocalUnicast() {
				continue // the kernel makes the route from its prefix
			}
			var have []string
			inside := false
			for _, p := range on[dev] {
				if p.Addr().Is4() != vip.Is4() || p.Addr().IsLinkLocalUnicast() {
					continue
				}
				if n := p.Masked().String(); !slices.Contains(have, n) {
					have = append(have, n)
				}
				inside = inside || p.Contains(vip)
			}
			if len(have) > 0 && !inside {
				s.Infof(a.Pos, "address-off-subnet", "virtual_ipaddress",
					fmt.Sprintf("use an address in %s, or name the correct interface with \"dev\". To add a new subnet, "+
						"write %s/LENGTH", strings.Join(have, " or "), vip),
					"vrrp_instance %s: %s is not in any subnet of %s (%s), so clients need a route to it "+
						"through this director", i.Name, vip, dev, strings.Join(have, ", "))
			}
		}
	}
	return s.Close()
}
