package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// Timing says how soon a backup takes over from an owner whose host has gone silent, and why.
type Timing struct {
	DeadInterval time.Duration `json:"dead_interval_ns"` // 0: VRRP's own timing
	Auto         bool          `json:"auto"`             // chosen by dead_interval auto, not by an explicit value
	Why          string        `json:"why"`              // a short phrase for people
}

// AutoFast reports whether dead_interval auto has chosen fast takeover.
func (t Timing) AutoFast() bool { return t.Auto && t.DeadInterval > 0 }

// String is "fast (0.3 s)" or "VRRP".
func (t Timing) String() string {
	if t.DeadInterval == 0 {
		return "VRRP"
	}
	return "fast (" + lex.FormatSeconds(t.DeadInterval) + " s)"
}

const (
	// DeadIntervalAuto is the default of dead_interval: fast takeover where a move is harmless.
	DeadIntervalAuto = "auto"

	autoDeadInterval = 300 * time.Millisecond
	minDeadInterval  = 100 * time.Millisecond
	maxDeadInterval  = 10 * time.Second
)

// Timing returns the takeover timing of an instance. Parse computes it, with the same result
// whether or not the virtual servers are kept (Options.NoServices, Options.Outline).
func (c *Config) Timing(i *Instance) Timing {
	if t, ok := c.timings[i.Name]; ok {
		return t
	}
	return Timing{Auto: true, Why: "not in a cluster"}
}

// setDeadInterval reads auto, 0 or SECONDS, followed by any number of instance names.
func setDeadInterval(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "time in seconds, or auto")
	if !ok {
		return
	}
	line := ForInstances{Value: w.Text, Names: syntax.Texts(s.Words[2:]), Pos: w.Pos}
	var explicit Value[time.Duration]
	if w.Text != DeadIntervalAuto {
		dur, err := lex.ParseSeconds(w.Text, 3, 0, maxDeadInterval)
		if err == nil && dur > 0 && dur < minDeadInterval {
			err = errors.New("is shorter than 0.1 s")
		}
		if err != nil {
			d.unusable(w, s.Keyword(), `use "auto", a number of seconds from 0.1 to 10, or 0 for standard VRRP `+
				`timing`, err)
			return
		}
		line.Value, explicit = lex.FormatSeconds(dur), Value[time.Duration]{V: dur, Set: true, Pos: w.Pos}
	}
	k := &d.cfg.Cluster
	k.DeadIntervals = append(k.DeadIntervals, line)
	if len(line.Names) == 0 {
		k.DeadInterval = explicit
	}
}

// explicitInterval returns the number that dead_interval gives an instance. It is not Set for auto.
func (c *Cluster) explicitInterval(instance string) Value[time.Duration] {
	line := lineFor(c.DeadIntervals, instance)
	if line == nil || line.Value == DeadIntervalAuto {
		return Value[time.Duration]{}
	}
	d, _ := lex.ParseSeconds(line.Value, 3, 0, maxDeadInterval) // validated by setDeadInterval
	return Value[time.Duration]{V: d, Set: true, Pos: line.Pos}
}

// moveUnit is a set of instances that move together: a sync group, or a single instance.
type moveUnit struct {
	group   *SyncGroup // nil for a single instance
	members []*Instance
}

func (c *Config) moveUnits() []moveUnit {
	single := make(map[string]*Instance, len(c.Instances))
	for _, i := range c.Instances {
		single[i.Name] = i
	}
	var units []moveUnit
	for _, g := range c.SyncGroups {
		u := moveUnit{group: g}
		for _, m := range g.Members {
			if i := single[m.V]; i != nil {
				u.members = append(u.members, i)
				delete(single, m.V)
			}
		}
		units = append(units, u)
	}
	for k, i := range c.Instances {
		if single[i.Name] != nil {
			units = append(units, moveUnit{members: c.Instances[k : k+1]})
		}
	}
	return units
}

// chooseTimings computes the timing of every instance. It needs their defaults and sync groups.
func (d *decoder) chooseTimings() {
	if len(d.cfg.Instances) == 0 {
		return
	}
	uses := d.vipUses()
	d.cfg.servers = d.uses.sample
	d.cfg.timings = make(map[string]Timing, len(d.cfg.Instances))
	for _, u := range d.cfg.moveUnits() {
		auto := Timing{DeadInterval: autoDeadInterval, Auto: true, Why: "virtual servers with connection sync"}
		if why := d.obstacle(u, uses); why != "" {
			auto = Timing{Auto: true, Why: why}
		}
		for _, i := range u.members {
			t := auto
			if interval := d.cfg.Cluster.explicitInterval(i.Name); interval.Set {
				t = d.explicitTiming(i, interval.V)
			}
			t.Why = strings.Clone(t.Why) // see package intern
			d.cfg.timings[strings.Clone(i.Name)] = t
		}
		d.checkTiming(u)
	}
	d.checkHeal()
}

const peerObstacle = `fast takeover is off because a "peer" line lists a router outside the cluster`

func (d *decoder) explicitTiming(i *Instance, dur time.Duration) Timing {
	setting := "dead_interval " + lex.FormatSeconds(dur)
	switch {
	case dur == 0:
		return Timing{Why: setting + " is set"}
	case len(d.cfg.Cluster.Peers) > 0:
		return Timing{Why: peerObstacle}
	case dur >= i.missedAdverts()+i.skew():
		return Timing{Why: setting + " is no faster than standard VRRP timing"}
	}
	return Timing{DeadInterval: dur, Why: setting + " is set"}
}

// missedAdverts is the part of the master-down interval that all directors have in common.
func (i *Instance) missedAdverts() time.Duration {
	return time.Duration(i.DownTimerAdverts.V) * i.AdvertInt.V
}

// skew is Skew_Time at the configured priority (RFC 3768 and RFC 9568, section 6.1).
func (i *Instance) skew() time.Duration {
	unit := time.Second
	if i.Version.V == 3 {
		unit = i.AdvertInt.V
	}
	return time.Duration(256-i.Priority.V) * unit / 256
}

// obstacle returns why dead_interval auto leaves a unit at VRRP's timing, or "" if a move is
// harmless.
func (d *decoder) obstacle(u moveUnit, uses vipUses) string {
	cfg := d.cfg
	if len(cfg.Cluster.Peers) > 0 {
		return peerObstacle
	}
	if why := uses.obstacle(u); why != "" {
		return why
	}
	for _, i := range u.members {
		why := cfg.instanceObstacle(i)
		if why != "" && len(u.members) > 1 {
			why += " (" + i.Name + " in sync group " + u.group.Name + ")"
		}
		if why != "" {
			return why
		}
	}
	switch g := u.group; {
	case g != nil && cmp.Or(g.NotifyMaster, g.NotifyBackup, g.NotifyFault, g.NotifyStop, g.Notify) != nil:
		return "sync group " + g.Name + " has a notify script"
	case cfg.Global.NotifyFifo.Path.V != "":
		return "notify_fifo is set"
	case cfg.Global.VRRPNotifyFifo.Path.V != "":
		return "vrrp_notify_fifo is set"
	case !cfg.Cluster.Shares():
		return `fast takeover needs connection sync, but "flows off" is set`
	case cfg.SyncDaemon() != nil:
		return "fast takeover needs quorate's own connection sync, which lvs_sync_daemon turns off"
	case d.facts.mixed != Pos{}:
		return "fast takeover needs connection sync, which is off because a service mixes IPv4 and IPv6"
	}
	return ""
}

func (c *Config) instanceObstacle(i *Instance) string {
	switch d := c.Cluster.explicitInterval(i.Name); {
	case cmp.Or(i.NotifyMaster, i.NotifyBackup, i.NotifyFault, i.NotifyStop, i.Notify, i.NotifyDeleted,
		i.NotifyMasterRxLowerPri) != nil:
		return "a notify script is set"
	case i.NoPreempt.V:
		return "nopreempt is set"
	case c.Cluster.Leases(i.Name):
		return "takeover quorum is set"
	case i.missedAdverts() <= autoDeadInterval:
		return fmt.Sprintf("advert_int %s already makes takeovers fast enough", lex.FormatSeconds(i.AdvertInt.V))
	case d.Set && d.V != autoDeadInterval:
		return "dead_interval " + lex.FormatSeconds(d.V) + " is set"
	}
	return ""
}

// checkTiming reports explicit intervals that are risky, or that split a sync group.
func (d *decoder) checkTiming(u moveUnit) {
	const keyword = "dead_interval"
	for _, i := range u.members {
		t := d.cfg.Timing(i)
		if t.Auto || t.DeadInterval == 0 {
			continue
		}
		if k := slices.IndexFunc(u.members, func(m *Instance) bool {
			return d.cfg.Timing(m).DeadInterval != t.DeadInterval
		}); k >= 0 {
			d.Warnf(d.cfg.Cluster.explicitInterval(i.Name).Pos, "group-timing", keyword,
				"give all instances of the sync group the same dead_interval",
				"the instances of sync group %s fail over together, but %s uses dead_interval %s and %s does not",
				u.group.Name, i.Name, lex.FormatSeconds(t.DeadInterval), u.members[k].Name)
			break
		}
	}
	d.adviseLowerPriority(u)
}

// adviseLowerPriority recommends notify_master_rx_lower_pri. With fast takeover a short pause can
// make a backup run notify_master and yield again, and the owner never left MASTER, so only this
// script can undo what the backup did.
func (d *decoder) adviseLowerPriority(u moveUnit) {
	covered := slices.ContainsFunc(u.members, func(i *Instance) bool { return i.NotifyMasterRxLowerPri != nil })
	for _, i := range u.members {
		if t := d.cfg.Timing(i); t.Auto || t.DeadInterval == 0 || i.NotifyMasterRxLowerPri != nil {
			continue
		}
		script := i.NotifyMaster
		if script == nil && u.group != nil && !covered {
			script, covered = u.group.NotifyMaster, true
		}
		if script != nil {
			d.Warnf(script.Pos, "notify-fast-takeover", "notify_master",
				"in vrrp_instance "+i.Name+", set notify_master_rx_lower_pri to the same command as "+
					"notify_master",
				"vrrp_instance %s: with dead_interval %s, a short stall of the owner can make a backup "+
					"take over briefly and run notify_master. The script's changes then stay in effect, "+
					"because the owner remains MASTER throughout and does not rerun its own notify_master",
				i.Name, lex.FormatSeconds(d.cfg.Timing(i).DeadInterval))
		}
	}
}

// serviceFacts is what the choice of a timing needs to know about virtual servers. It is collected
// in every mode of reading, including those that keep no VirtualServer.
type serviceFacts struct {
	addrs  []netip.Addr
	groups []string
	nat    []netip.Addr // real servers behind NAT, of services that are not in the tree
	fwmark bool
	sample []netip.Addr // see Config.SomeRealServers
}

// sampleSize bounds Config.SomeRealServers.
const sampleSize = 16

// SomeRealServers returns the lowest few real server addresses of the file, sorted, whether or not
// the virtual servers were kept. Fast takeover pings them to check that the network works.
func (c *Config) SomeRealServers() []netip.Addr { return c.servers }

// addSample keeps the lowest addresses, because an outline does not read services in file order.
func (f *serviceFacts) addSample(a netip.Addr) {
	if len(f.sample) == sampleSize && !a.Less(f.sample[sampleSize-1]) {
		return
	}
	if i, found := slices.BinarySearchFunc(f.sample, a, netip.Addr.Compare); !found && i < sampleSize {
		f.sample = slices.Insert(f.sample[:min(len(f.sample), sampleSize-1)], i, a)
	}
}

// add records a virtual server. kept says that it is in the tree.
func (f *serviceFacts) add(v *VirtualServer, kept bool) {
	switch {
	case v.FWMark.Set:
		f.fwmark = true
	case v.Group.Set:
		f.groups = append(f.groups, v.Group.V)
	default:
		f.addrs = append(f.addrs, v.Addr.V)
	}
	for _, r := range v.RealServers {
		f.addSample(r.Addr.V)
	}
	if !kept {
		f.nat = appendNAT(f.nat, v)
	}
}

func appendNAT(list []netip.Addr, v *VirtualServer) []netip.Addr {
	for _, r := range v.RealServers {
		if r.LBKind.V == "NAT" {
			list = append(list, r.Addr.V)
		}
	}
	return list
}

// vipUses says what the VIPs of a configuration are used for.
type vipUses struct {
	served map[netip.Addr]bool // by VIP: it carries a virtual server
	nat    func() []netip.Addr // real servers behind NAT, sorted
	fwmark bool
}

func (d *decoder) vipUses() vipUses {
	f := d.uses
	u := vipUses{served: map[netip.Addr]bool{}, fwmark: f.fwmark}
	var vips []netip.Addr
	for _, i := range d.cfg.Instances {
		for a := range i.eachAddress {
			vips = append(vips, a.Prefix.Addr())
		}
	}
	slices.SortFunc(vips, netip.Addr.Compare)
	mark := func(first, last netip.Addr) {
		k, _ := slices.BinarySearchFunc(vips, first, netip.Addr.Compare)
		for ; k < len(vips) && vips[k].Compare(last) <= 0; k++ {
			u.served[vips[k]] = true
		}
	}
	for _, a := range slices.Compact(f.addrs) {
		mark(a, a)
	}
	slices.Sort(f.groups)
	for _, g := range d.cfg.ServerGroups {
		if _, used := slices.BinarySearch(f.groups, g.Name); !used {
			continue
		}
		for _, e := range g.Entries {
			if e.First.IsValid() {
				mark(e.First, e.Last)
			} else {
				u.fwmark = true
			}
		}
	}
	u.nat = sync.OnceValue(func() []netip.Addr {
		list := f.nat
		for _, v := range d.cfg.VirtualServers {
			list = appendNAT(list, v)
		}
		slices.SortFunc(list, netip.Addr.Compare)
		return list
	})
	return u
}

// gateway reports whether a VIP is plausibly the default gateway of real servers behind NAT.
func (u vipUses) gateway(vip netip.Prefix) bool {
	if vip.IsSingleIP() {
		return false
	}
	servers := u.nat()
	k, _ := slices.BinarySearchFunc(servers, vip.Masked().Addr(), netip.Addr.Compare)
	return k < len(servers) && vip.Contains(servers[k])
}

// obstacle returns why the VIPs of a unit rule out automatic fast takeover, or "". Connections to a
// VIP without a virtual server end on the director itself, so a move breaks them.
func (u vipUses) obstacle(unit moveUnit) string {
	var vips []netip.Prefix
	for _, i := range unit.members {
		vips = slices.Grow(vips, len(i.VIPs)+len(i.ExcludedVIPs))
		for a := range i.eachAddress {
			vips = append(vips, a.Prefix)
		}
	}
	served := func(p netip.Prefix) bool { return u.served[p.Addr()] }
	why := "no VIP has a virtual server"
	if slices.ContainsFunc(vips, served) {
		k := slices.IndexFunc(vips, func(p netip.Prefix) bool { return !served(p) && !u.gateway(p) })
		if k < 0 {
			return ""
		}
		why = vips[k].Addr().String() + " has no virtual server"
	}
	if u.fwmark {
		why += "; to use fast takeover with fwmark services, set dead_interval 0.3"
	}
	return why
}

// scanService finds the addresses in a plain virtual_server block without parsing it. It returns false
// if the block needs the parser: a fwmark or group service, mixed address families, or unusual braces.
func scanService(block string) (k cachedService, ok bool) {
	type server struct {
		addr   netip.Addr
		method string
	}
	var (
		vip      netip.Addr
		method   string
		servers  = make([]server, 0, 32)
		depth    int
		inServer bool // the last statement at depth 1 was a real_server
		before   byte // the delimiter before the statement
	)
	for block != "" {
		end := 0
		for end < len(block) && block[end] != '\n' && block[end] != '{' && block[end] != '}' {
			end++
		}
		keyword, rest := lex.CutWord(block[:end])
		if keyword != "" && before == '}' {
			return k, false
		}
		if keyword != "" && depth == 1 {
			inServer = keyword == "real_server"
		}
		switch keyword {
		case lex.ServiceKeyword, "real_server", "sorry_server":
			word, _ := lex.CutWord(rest)
			addr, err := netip.ParseAddr(word)
			if depth == 0 {
				vip = addr
			}
			if err != nil || addr.Is4In6() || addr.Zone() != "" || addr.Is4() != vip.Is4() {
				return k, false
			}
			if depth == 1 && inServer {
				servers = append(servers, server{addr: addr})
			}
		case "lb_kind", "lvs_method":
			if word, _ := lex.CutWord(rest); depth == 1 {
				method = word
			} else if depth == 2 && inServer {
				servers[len(servers)-1].method = word
			}
		}
		if end == len(block) {
			break
		}
		switch before, block = block[end], block[end+1:]; before {
		case '{':
			depth++
		case '}':
			depth--
		}
	}
	k.key.addr, k.servers = vip, make([]netip.Addr, 0, len(servers))
	for _, s := range servers {
		k.addServer(s.addr, cmp.Or(s.method, method, "NAT"))
	}
	return k, true
}

// addOutline records a service that was not decoded.
func (f *serviceFacts) addOutline(k *cachedService) {
	f.addrs, f.nat = append(f.addrs, k.key.addr), append(f.nat, k.servers[:k.nat]...)
	for _, a := range k.servers {
		f.addSample(a)
	}
}
