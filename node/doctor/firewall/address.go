package firewall

import (
	"net/netip"
	"strconv"
)

func (p *Packet) source() value {
	if p.stranger && p.Hook != Output {
		return unlisted
	}
	return address(p.Src)
}

func (p *Packet) destination() value {
	if p.stranger && p.Hook == Output {
		return unlisted
	}
	return address(p.Dst)
}

// sender compares a property of the source that is never known, such as its Ethernet address.
func (p *Packet) sender() value {
	if p.stranger && p.Hook != Output {
		return unlisted
	}
	return func(any) truth { return maybe }
}

// unlisted compares an address that no rule names.
func unlisted(w any) truth { return truthOf(isEverywhere(w)) }

// isEverywhere reports whether a rule's value is 0.0.0.0/0 or ::/0.
func isEverywhere(w any) bool {
	o, _ := w.(object)
	prefix, _ := o["prefix"].(object)
	return prefix["len"] == 0.0 || w == "0.0.0.0/0" || w == "::/0"
}

func address(a netip.Addr) value {
	return func(w any) truth {
		if isEverywhere(w) {
			return yes
		}
		if !a.IsValid() {
			return maybe
		}
		if o, found := w.(object); found {
			if e, found := o["elem"].(object); found { // with a comment or a time-out
				w = e["val"]
			}
		}
		switch w := w.(type) {
		case string:
			if p, err := netip.ParsePrefix(w); err == nil {
				return truthOf(p.Contains(a))
			}
			want, err := netip.ParseAddr(w)
			if err != nil {
				return maybe
			}
			return truthOf(want == a)
		case object:
			if p, found := w["prefix"].(object); found {
				n, _ := p["len"].(float64)
				return address(a)(word(p["addr"]) + "/" + strconv.Itoa(int(n)))
			}
			if r, found := w["range"].([]any); found && len(r) == 2 {
				from, err := netip.ParseAddr(word(r[0]))
				to, err2 := netip.ParseAddr(word(r[1]))
				if err == nil && err2 == nil {
					return truthOf(from.Compare(a) <= 0 && a.Compare(to) <= 0)
				}
			}
		}
		return maybe
	}
}
