package takeovercmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"quorate/vrrp"
)

// instance is a vrrp_instance that keepalived runs.
type instance struct {
	*router
	state    string
	master   netip.Addr // that a backup has heard
	priority int        // effective
	strict   bool
}

// block is an instance's part of keepalived.data: "KEY = VALUE" lines, some of which have indented lines
// below them.
type block struct {
	name   string
	values map[string]string
	lists  map[string][]string
	made   map[string]bool // the virtual interfaces that keepalived has made, for any instance
}

// parseDump reads the keepalived.data of keepalived 2.1 to 2.4.
func parseDump(text string) (list []*instance) {
	global, made := map[string]string{}, map[string]bool{}
	var blocks []*block
	var b *block
	heading := ""
	for line := range strings.Lines(text) {
		nested := strings.HasPrefix(line, "    ")
		key, value, _ := strings.Cut(strings.TrimLeft(strings.TrimSuffix(line, "\n"), " "), " = ")
		switch {
		case key == "VRRP Instance" && !nested:
			b = &block{name: value, values: map[string]string{}, lists: map[string][]string{}, made: made}
			blocks = append(blocks, b)
		case strings.HasPrefix(key, "------<"): // later sections have states and interfaces too
			b = nil
		case b == nil && strings.HasPrefix(key, "I/f created by keepalived"):
			made[global["Name"]] = true
		case b == nil:
			global[key] = value
		case nested:
			b.lists[heading] = append(b.lists[heading], strings.TrimSpace(line))
		default:
			heading, _, _ = strings.Cut(key, " (")        // "Virtual IP (2):"
			heading, _, _ = strings.Cut(heading, ", i/f") // "Use VMAC, i/f name vrrp.5, is_up = true, ..."
			heading = strings.TrimRight(heading, " :")
			b.values[heading] = value
		}
	}
	groups := map[string][]*router{}
	for _, b := range blocks {
		i := b.instance(global)
		if name := b.values["Sync group"]; name != "" {
			groups[name] = append(groups[name], i.router)
		}
		list = append(list, i)
	}
	for _, members := range groups {
		for _, r := range members {
			r.settings[setGroup] = groupText(members)
		}
	}
	return list
}

func (b *block) has(key string) bool { _, has := b.values[key]; return has }

func (b *block) number(key string) int {
	n, _ := strconv.Atoi(b.values[key])
	return n
}

// seconds converts a value such as "1 sec", "500 milli-sec" or "2.5 secs".
func (b *block) seconds(key string) string {
	number, unit, _ := strings.Cut(b.values[key], " ")
	n, _ := strconv.ParseFloat(number, 64)
	if unit == "milli-sec" {
		n /= 1000
	}
	return inSeconds(time.Duration(n * float64(time.Second)))
}

func (b *block) instance(global map[string]string) *instance {
	v := b.values
	// "eth0", or "vrrp.5, vmac on eth0, xmit base i/f"
	iface, fromBase := strings.CutSuffix(v["Interface"], ", xmit base i/f")
	base := iface[strings.LastIndexByte(iface, ' ')+1:]
	r := &router{name: b.name, iface: cmp.Or(v["Configured interface"], base), vrid: b.number("Virtual Router ID"),
		ipv6: b.has("Using Native IPv6"), source: leadingAddr(v["Using src_ip"])}
	r.settings = map[setting]string{setInterface: r.iface, setVRID: strconv.Itoa(r.vrid), setVersion: v["VRRP Version"],
		setInterval: b.seconds("Advert interval"), setPriority: v["Priority"], setGroup: none,
		setNoPreempt: onOff(v["Preempt"] == "disabled"), setPreemptDelay: b.seconds("Preempt delay"),
		setDownTimer: cmp.Or(v["Down timer adverts"], "3"), setAccept: onOff(v["Accept"] == "enabled"), setVMAC: "off"}
	b.addresses(r, base)
	if b.has("Use IPVLAN") {
		r.settings[setVMAC] = "use_ipvlan"
	} else if b.has("Use VMAC") {
		r.settings[setVMAC], r.settings[setXmitBase] = "on", onOff(fromBase)
		if mac := b.item("Use VMAC", "MAC = "); mac != "" {
			r.settings[setVMAC] = b.virtualMAC(mac)
		}
	}
	b.authentication(r)
	b.transport(r, global)
	i := &instance{router: r, priority: b.number("Effective priority"),
		strict: b.has("Enforcing strict VRRP compliance")}
	i.state, _, _ = strings.Cut(v["State"], " ")
	if a := leadingAddr(v["Master router"]); !a.IsUnspecified() {
		i.master = a
	}
	if i.strict { // it may be "vrrp_strict off" that has cleared these
		delete(r.settings, setPreemptDelay)
		delete(r.settings, setDownTimer)
	}
	return i
}

// item returns the rest of the line below a heading that begins with prefix, or "".
func (b *block) item(heading, prefix string) string {
	for _, line := range b.lists[heading] {
		if rest, found := strings.CutPrefix(line, prefix); found {
			return rest
		}
	}
	return ""
}

func (b *block) virtualMAC(text string) string {
	mac, endsWithVRID := strings.CutSuffix(text, " (using VRID)")
	if endsWithVRID {
		mac = fmt.Sprintf("%.15s%02x", mac, b.number("Virtual Router ID"))
	}
	return vmacText(mac)
}

// addresses reads lines such as "192.0.2.1/24 dev vrrp.5@eth0 scope global set".
func (b *block) addresses(r *router, base string) {
	own, _, _ := strings.Cut(b.values["Interface"], ",")
	for s, heading := range map[setting]string{setVIPs: "Virtual IP", setExcluded: "Virtual IP Excluded"} {
		var texts []string
		for _, line := range b.lists[heading] {
			a := leadingAddr(line)
			if !a.IsValid() {
				continue
			}
			first, rest, _ := strings.Cut(line, " ")
			vip, err := netip.ParsePrefix(first)
			if err != nil {
				vip = netip.PrefixFrom(a, a.BitLen())
			}
			_, place, _ := strings.Cut(rest, "dev ")
			place, _, _ = strings.Cut(place, " ")
			dev, parent, _ := strings.Cut(place, "@")
			if parent != "" && b.made[dev] {
				dev = parent
			}
			r.vips, texts = append(r.vips, a), append(texts, vipText(vip, dev, r.iface, base, own))
		}
		r.settings[s] = listed(texts)
	}
}

func (b *block) authentication(r *router) {
	const extension = "Authentication extension"
	kinds := map[string]string{"SIMPLE_PASSWORD": "PASS", "IPSEC_AH": "AH"}
	r.settings[setAuthType], r.settings[setHMAC] = cmp.Or(kinds[b.values["Authentication type"]], none), none
	if password, shown := b.values["Password"]; shown && password != "********" {
		r.settings[setPassword] = passwordText(password)
	}
	if b.has(extension) {
		var keys, active, window int
		_, _ = fmt.Sscanf(b.item(extension, "Keys = "), "%d, active key id = %d", &keys, &active)
		_, _ = fmt.Sscanf(b.item(extension, "Anti replay = time, window = "), "%d", &window) // absent with monotonic
		r.settings[setHMAC] = hmacText(keys, active, b.item(extension, "Mode = "), time.Duration(window)*time.Second)
	}
}

func (b *block) transport(r *router, global map[string]string) {
	r.settings[setSource] = defaultSource
	if strings.HasSuffix(b.values["Using src_ip"], "(from configuration)") && !b.has("Use IPVLAN") {
		r.settings[setSource] = r.source.String()
	}
	r.settings[setV2Checksum] = onOff(b.values["VRRPv3 uses VRRPv2 checksum"] == "enabled")
	var peers []string
	for _, line := range b.lists["Unicast Peer"] {
		var minTTL, maxTTL int
		if _, limits, _ := strings.Cut(line, " "); leadingAddr(line).IsValid() {
			_, _ = fmt.Sscanf(limits, "min_ttl %d max_ttl %d", &minTTL, &maxTTL) // absent before 2.1.0
			peers = append(peers, peerText(leadingAddr(line), minTTL, maxTTL))
		}
	}
	if r.settings[setPeers] = listed(peers); len(peers) > 0 {
		r.settings[setCheckSource] = onOff(b.has("Check unicast src : yes"))
		r.settings[setTTL] = cmp.Or(b.values["Unicast TTL"], strconv.Itoa(vrrp.TTL))
		if r.ipv6 && !b.has("Unicast TTL") {
			r.settings[setTTL] = defaultHopLimit
		}
		modes := map[string]string{"config": "on", "never": "never"}
		r.settings[setOldChecksum] = cmp.Or(modes[b.values["Unicast checksum compatibility"]], "off")
		return
	}
	group := leadingAddr(global["VRRP IPv4 mcast group"])
	if r.ipv6 {
		group = leadingAddr(global["VRRP IPv6 mcast group"])
	}
	for key := range b.values {
		if rest, is := strings.CutPrefix(key, "Multicast address "); is {
			group = cmp.Or(leadingAddr(rest), group)
		}
	}
	r.settings[setMulticast] = cmp.Or(group, vrrp.Group(r.ipv6)).String()
}

// leadingAddr returns the address at the start of a text such as "192.0.2.1/24 dev eth0".
func leadingAddr(text string) netip.Addr {
	if end := strings.IndexAny(text, "/, "); end >= 0 {
		text = text[:end]
	}
	a, _ := netip.ParseAddr(text)
	return a
}
