package takeovercmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/vrrp"
)

// setting is something in which two daemons must agree, because the other routers see it or it can move a
// VIP.
type setting string

const (
	setInterface    setting = "interface"
	setVRID         setting = "virtual_router_id"
	setVersion      setting = "version"
	setInterval     setting = "advert_int"
	setPriority     setting = "priority"
	setNoPreempt    setting = "nopreempt"
	setPreemptDelay setting = "preempt_delay"
	setDownTimer    setting = "down_timer_adverts"
	setGroup        setting = "vrrp_sync_group"
	setVIPs         setting = "virtual_ipaddress"
	setExcluded     setting = "virtual_ipaddress_excluded"
	setAccept       setting = "accept"
	setAuthType     setting = "auth_type"
	setPassword     setting = "auth_pass"
	setHMAC         setting = "auth_hmac"
	setHMACKey      setting = "auth_hmac key"
	setPeers        setting = "unicast_peer"
	setCheckSource  setting = "check_unicast_src"
	setTTL          setting = "unicast_ttl"
	setOldChecksum  setting = "old_unicast_checksum"
	setV2Checksum   setting = "v3_checksum_as_v2"
	setSource       setting = "source address"
	setMulticast    setting = "multicast group"
	setVMAC         setting = "use_vmac"
	setXmitBase     setting = "vmac_xmit_base"
)

const (
	none            = "none"
	defaultSource   = "that of the interface"
	defaultHopLimit = "not set"
)

// router is a vrrp_instance as one daemon runs it.
type router struct {
	name, iface string
	vrid        int
	ipv6        bool
	vips        []netip.Addr // with the excluded ones
	// settings lacks those that do not apply or are unknown. Only setPassword is secret.
	settings map[setting]string
	source   netip.Addr       // the address that it sends from, if known
	cfg      *config.Instance // nil if only a dump is known
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func listed(items []string) string {
	return cmp.Or(strings.Join(slices.Compact(slices.Sorted(slices.Values(items))), ", "), none)
}

func inSeconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'g', 6, 64) }

// vipText names an interface only if it is not the instance's.
func vipText(vip netip.Prefix, dev string, own ...string) string {
	if dev == "" || slices.Contains(own, dev) {
		return vip.String()
	}
	return vip.String() + " dev " + dev
}

func peerText(peer netip.Addr, minTTL, maxTTL int) string {
	if minTTL == 0 && cmp.Or(maxTTL, vrrp.TTL) == vrrp.TTL {
		return peer.String()
	}
	return fmt.Sprintf("%s min_ttl %d max_ttl %d", peer, minTTL, cmp.Or(maxTTL, vrrp.TTL))
}

func hmacText(keys, active int, mode string, window time.Duration) string {
	replay := "anti_replay monotonic"
	if window > 0 {
		replay = "time_window " + inSeconds(window)
	}
	return fmt.Sprintf("%d keys, active_key %d, mode %s, %s", keys, active, mode, replay)
}

// groupText describes a sync group by its members, whose names may differ between the daemons.
func groupText(members []*router) string {
	var list []string
	for _, r := range members {
		list = append(list, fmt.Sprintf("VRID %d on %s", r.vrid, r.iface))
	}
	if len(list) < 2 {
		return none
	}
	return listed(list)
}

// routersOf describes the instances of a configuration.
func routersOf(cfg *config.Config) (list []*router) {
	byName, vmacs := map[string]*router{}, node.VirtualInterfaces(cfg)
	for _, c := range cfg.Instances {
		r := &router{name: c.Name, iface: c.Interface.V, vrid: c.VRID.V, cfg: c,
			ipv6: len(c.VIPs) > 0 && c.VIPs[0].Prefix.Addr().Is6()}
		r.settings = map[setting]string{setInterface: r.iface, setVRID: strconv.Itoa(r.vrid),
			setVersion: strconv.Itoa(c.Version.V), setInterval: inSeconds(c.AdvertInt.V),
			setPriority: strconv.Itoa(c.Priority.V), setNoPreempt: onOff(c.NoPreempt.V),
			setPreemptDelay: inSeconds(c.PreemptDelay.V), setDownTimer: strconv.Itoa(cmp.Or(c.DownTimerAdverts.V, 3)),
			setGroup: none, setAccept: onOff(c.Accept.V || c.Priority.V == vrrp.PriorityOwner)}
		r.setAddresses(vmacs)
		r.setAuthentication()
		r.setTransport(&cfg.Global)
		list, byName[c.Name] = append(list, r), r
	}
	for _, g := range cfg.SyncGroups {
		var members []*router
		for _, m := range g.Members {
			if r := byName[m.V]; r != nil {
				members = append(members, r)
			}
		}
		for _, r := range members {
			r.settings[setGroup] = groupText(members)
		}
	}
	return list
}

func (r *router) setAddresses(vmacs []node.VMAC) {
	c := r.cfg
	for s, addresses := range map[setting][]config.Address{setVIPs: c.VIPs, setExcluded: c.ExcludedVIPs} {
		var texts []string
		for _, a := range addresses {
			r.vips = append(r.vips, a.Prefix.Addr())
			texts = append(texts, vipText(a.Prefix, baseInterface(a.Dev, vmacs), r.iface))
		}
		r.settings[s] = listed(texts)
	}
	r.settings[setVMAC] = "off"
	switch v := c.UseVMAC; {
	case v == nil:
	case v.IPVLAN != "":
		r.settings[setVMAC] = "use_ipvlan"
	default:
		at := slices.IndexFunc(vmacs, func(v node.VMAC) bool { return v.Instance == c.Name })
		r.settings[setVMAC] = vmacText(node.MAC(vmacs[at].MAC))
		if len(c.UnicastPeers) == 0 { // keepalived turns it on for unicast
			r.settings[setXmitBase] = onOff(c.VMACXmitBase.V)
		}
	}
}

// vmacText hides the standard addresses, which follow from the VRID.
func vmacText(mac string) string {
	if strings.HasPrefix(mac, "00:00:5e:00:0") {
		return "on"
	}
	return mac
}

func baseInterface(dev string, vmacs []node.VMAC) string {
	if at := slices.IndexFunc(vmacs, func(v node.VMAC) bool { return v.Name == dev }); at >= 0 {
		return vmacs[at].Parent
	}
	return dev
}

func (r *router) setAuthentication() {
	c := r.cfg
	r.settings[setAuthType], r.settings[setHMAC] = cmp.Or(c.AuthType.V, none), none
	if c.AuthType.V != "" {
		r.settings[setPassword] = passwordText(c.AuthPass.V)
	}
	if h := c.AuthHMAC; h != nil && h.Cluster {
		r.settings[setHMAC] = "sign_adverts"
	} else if h != nil {
		r.settings[setHMAC] = hmacText(len(h.Keys), h.ActiveKey.V, h.Mode.V, h.TimeWindow.V)
	}
}

func passwordText(password string) string { return fmt.Sprint(vrrp.Password(password)) }

func (r *router) setTransport(g *config.Global) {
	c := r.cfg
	r.settings[setSource] = defaultSource
	if source, _ := node.SourceLine(c); source.Set {
		r.source, r.settings[setSource] = source.V, source.V.String()
	}
	if c.Version.V == 3 && !r.ipv6 {
		r.settings[setV2Checksum] = onOff(c.V3ChecksumAsV2.V)
	}
	var peers []string
	for _, p := range c.UnicastPeers {
		peers = append(peers, peerText(p.Addr, p.MinTTL.V, p.MaxTTL.V))
	}
	if r.settings[setPeers] = listed(peers); len(peers) == 0 {
		group := g.McastGroup4.V
		if r.ipv6 {
			group = g.McastGroup6.V
		}
		r.settings[setMulticast] = cmp.Or(c.McastDstIP.V, group, vrrp.Group(r.ipv6)).String()
		return
	}
	r.settings[setCheckSource] = onOff(c.CheckUnicastSrc.V)
	r.settings[setTTL] = strconv.Itoa(cmp.Or(c.UnicastTTL.V, vrrp.TTL))
	if r.ipv6 && !c.UnicastTTL.Set {
		r.settings[setTTL] = defaultHopLimit
	}
	if c.Version.V == 3 && !r.ipv6 {
		r.settings[setOldChecksum] = cmp.Or(c.OldUnicastChecksum.V, "off")
	}
}
