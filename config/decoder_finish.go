package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
)

// finish judges what needs the whole file.
func (d *decoder) finish() {
	for _, i := range d.cfg.Instances {
		d.finishInstance(i)
	}
	d.checkVRIDs()
	d.checkTracks()
	d.finishScripts()
	d.checkAddresses()
	d.checkStrict()
	d.checkPeers()
	d.checkServices()
	d.completeChecks()
	d.checkSyncDaemon()
	d.checkGroups()
	d.checkTrackers()
	d.checkTrackGroups()
	d.checkLinkDelays()
	d.checkIgnored()
	d.checkVMACs()
	d.checkBGP()
	d.checkDrains()
	d.chooseTimings()
}

// facts is what the checks of the whole file need about objects that Lint does not keep.
type facts struct {
	flows   []Value[bool]  // the flows lines of the services
	mixed   Pos            // the first real server behind a tunnel of the other family
	weights map[string]int // of scripts
	slow    bool           // the open virtual_server was told that its checks are slow
	// real servers of the open virtual_server without a check, and where the first of them is
	unchecked   int
	uncheckedAt Pos
	exposed     map[FileName]bool      // files whose permissions were looked at
	names       map[string]Pos         // "keyword name" of named blocks
	servers     map[netip.AddrPort]Pos // of the open virtual_server, when it has many
	seen        map[serviceKey]Pos
	named       map[string]Pos  // services by mark or group
	short       []string        // VirtualServer.Short of services that are not in the tree
	suspended   []string        // of those with ha_suspend
	kept        []movedService  // whose addresses are noted when they are asked for
	services    []addrFact      // addresses of services
	backends    [][]addrFact    // addresses of real servers, in pieces that are never moved
	groups      []Value[string] // virtual_server group NAME
	ignored     []ignoredLine   // see checkIgnored
	// what FILE_CHECK and BFD_CHECK refer to
	fileChecks, bfdChecks []Track
	rules4, rules6        int64 // rules without a preference
}

// completeChecks gives checks what the file says once for all, and may say below them: the SSL
// block and global_defs.
func (d *decoder) completeChecks() {
	for _, v := range d.fresh {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				inherit(&k.LogAllFailures, false, d.cfg.Global.LogAllFailures)
				switch {
				case k.Kind == "SSL_GET":
					k.HTTP.TLS = d.cfg.SSL
				case k.File != nil && !k.File.Weight.Set:
					for _, t := range d.cfg.TrackFiles {
						if t.Name == k.File.TrackFile.V && t.Weight.Set {
							k.File.Weight.V, k.File.Reverse = t.Weight.V, t.Reverse
						}
					}
				}
			}
		}
	}
}

// checkVMACs: of two virtual interfaces with one name the second gets the usual one (keepalived
// 2.2.7, measured).
func (d *decoder) checkVMACs() {
	seen := map[string]*Instance{}
	for _, i := range d.cfg.Instances {
		if i.UseVMAC == nil || i.UseVMAC.Name == "" {
			continue
		}
		if old := seen[i.UseVMAC.Name]; old != nil {
			d.Warnf(i.UseVMAC.Pos, "duplicate-name", "use_vmac", "choose another name, or omit the name",
				"vrrp_instance %s already uses the interface name %s, so this instance gets a default "+
					"name, as in keepalived",
				old.Name, i.UseVMAC.Name)
			i.UseVMAC.Name = ""
			continue
		}
		seen[i.UseVMAC.Name] = i
	}
}

// checkVRIDs: two virtual routers with one id on one network would answer each other.
func (d *decoder) checkVRIDs() {
	type key struct {
		iface   string
		id      int
		six     bool
		unicast bool // may share a number with a multicast router (keepalived 2.2.7, measured)
		src     netip.Addr
	}
	seen := map[key]*Instance{}
	for _, i := range d.cfg.Instances {
		if !i.VRID.Set || !i.Interface.Set {
			continue
		}
		k := key{i.Interface.V, i.VRID.V, i.Family.V == 6, len(i.UnicastPeers) > 0, i.UnicastSrcIP.V}
		if old := seen[k]; old != nil {
			d.Exitf(i.VRID.Pos, "duplicate-vrid", "virtual_router_id", "choose another number from 1 to 255",
				"virtual_router_id %d on %s is already used by vrrp_instance %s at %s", i.VRID.V,
				i.Interface.V, old.Name, old.VRID.Pos)
			continue
		}
		seen[k] = i
	}
}

// checkStrict warns about what strict mode does to clients, unless no_accept shows that this is intended.
func (d *decoder) checkStrict() {
	for kw, v := range map[string]Value[bool]{"vrrp_strict": d.cfg.Global.VRRPStrict,
		"vrrp_skip_check_adv_addr": d.cfg.Global.SkipCheckAdvAddr} {
		if v.Set && !v.V {
			hint := "delete this line on all routers"
			if kw == "vrrp_strict" {
				hint += ". Strict mode ignores authentication, so if an older keepalived runs the file, delete the " +
					"authentication blocks with it"
			}
			d.Warnf(v.Pos, "version-dependent", kw, hint,
				"quorate and keepalived 2.3 read this as off, but older keepalived ignores the argument and turns %s on", kw)
		}
	}
	mute := map[Pos][]*Instance{}
	for _, i := range d.cfg.Instances {
		if i.StrictDrops() {
			at := cmp.Or(i.AcceptIgnored.Pos, i.Strict.Pos, d.cfg.Global.VRRPStrict.Pos)
			mute[at] = append(mute[at], i)
		}
	}
	for at, list := range mute {
		var names []string
		for _, i := range list[:min(5, len(list))] {
			names = append(names, i.Name)
		}
		if more := len(list) - len(names); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		why := ""
		if list[0].AcceptIgnored.Set {
			why = ". VRRP version 2 ignores accept in strict mode, as in keepalived"
		}
		d.Warnf(at, "strict-mute", "vrrp_strict", list[0].StrictRemedy(),
			"in strict mode the owner drops all packets to the VIPs of %s, so clients cannot reach a "+
				"service on them%s", strings.Join(names, ", "), why)
	}
}

func (d *decoder) checkAddresses() {
	if len(d.cfg.Instances) < 2 {
		return
	}
	type listing struct {
		in *Instance
		at Pos
	}
	seen := map[ScopedAddr]listing{}
	for _, i := range d.cfg.Instances {
		for _, a := range i.Addresses() {
			// An instance may have an address on several interfaces.
			if owner, ok := seen[i.Scoped(a)]; ok && owner.in != i {
				d.Warnf(a.Pos, "duplicate-address", "virtual_ipaddress", "list the VIP in one instance only",
					"%s also belongs to vrrp_instance %s at %s", a.Prefix.Addr(), owner.in.Name, owner.at)
			} else {
				seen[i.Scoped(a)] = listing{i, a.Pos}
			}
		}
	}
}

// checkPeers finds a file in which one instance calls an address its own and another one calls it a
// peer: it was written for several directors, and each needs lines of its own.
func (d *decoder) checkPeers() {
	own := map[netip.Addr]*Instance{}
	for _, i := range d.cfg.Instances {
		if i.UnicastSrcIP.Set && own[i.UnicastSrcIP.V] == nil {
			own[i.UnicastSrcIP.V] = i
		}
	}
	for _, i := range d.cfg.Instances {
		for _, p := range i.UnicastPeers {
			if o := own[p.Addr]; o != nil && i.UnicastSrcIP.V != p.Addr {
				d.Warnf(p.Pos, "own-address", "unicast_peer",
					`set unicast_src_ip to this director's address, and list only the other directors in `+
						`unicast_peer. In a shared file, use "@NAME unicast_src_ip ADDRESS"`,
					"unicast_peer %s is also this director's unicast_src_ip in vrrp_instance %s (%s)",
					p.Addr, o.Name, o.UnicastSrcIP.Pos)
			}
		}
	}
}

// weights warns about tracking weights under nopreempt. A lower priority moves the VIP only if another
// director preempts, which nopreempt forbids.
func (d *decoder) weights(i *Instance) {
	d.eachWeighted(i, func(kw string, t Track) {
		switch {
		case i.Priority.V == 255:
			d.Warnf(t.Pos, "ignored", kw, "use a priority below 255",
				"the weight of %s has no effect: weights never change a priority of 255", t.Name)
		case i.NoPreempt.V:
			d.Warnf(t.Pos, "nopreempt-weight", kw,
				orFault(kw)+"remove nopreempt; to prevent a failback, give all directors the same priority",
				"the weight of %s cannot cause a failover: with nopreempt, the owner keeps the VIP when "+
					"its priority drops", t.Name)
		}
	})
}

// eachWeighted calls f for each tracker of an instance whose weight, on its line or of its own, is not 0.
func (d *decoder) eachWeighted(i *Instance, f func(kw string, t Track)) {
	if d.facts.weights == nil {
		d.facts.weights = trackerWeights(d.cfg)
	}
	for _, l := range []struct {
		kw   string
		list []Track
	}{{"track_script", i.TrackScripts}, {"track_interface", i.WeightedIfaces}, {"track_file", i.TrackFiles},
		{"track_process", i.TrackProcesses}, {"track_service", i.TrackServices}, {"track_bfd", i.TrackBFDs}} {
		for _, t := range l.list {
			if def(&t.Weight, d.facts.weights[l.kw+" "+t.Name]); t.Weight.V != 0 {
				f(l.kw, t)
			}
		}
	}
}

// trackerWeights returns the weight that each script, file and process has by itself, by track
// keyword and name.
func trackerWeights(cfg *Config) map[string]int {
	out := make(map[string]int, len(cfg.Scripts))
	for _, s := range cfg.Scripts {
		out["track_script "+s.Name] = s.Weight.V
	}
	for _, f := range cfg.TrackFiles {
		out["track_file "+f.Name] = f.Weight.V
	}
	for _, p := range cfg.TrackProcesses {
		out["track_process "+p.Name] = p.Weight.V
	}
	for _, b := range cfg.BFDs {
		out["track_bfd "+b.Name] = b.Weight.V
	}
	for _, i := range cfg.Instances {
		for _, t := range i.TrackServices {
			out["track_service "+t.Name] = ServiceWeight
		}
	}
	return out
}

// ServiceWeight is the weight of a track_service line that has none.
const ServiceWeight = -100

// checkSyncDaemon: the kernel hands over the connections of services, so that a sync daemon without
// them does nothing.
func (d *decoder) checkSyncDaemon() {
	judge := func(at Pos, kw string) {
		if len(d.facts.seen)+len(d.facts.named)+len(d.facts.kept) > 0 {
			if m := d.facts.mixed; m.Line > 0 {
				d.Errorf(m, "mixed-families", "real_server", "use an address of the same family, or delete "+kw,
					"this real server and its virtual_server mix IPv4 and IPv6, so %s (at %s) "+
						"cannot sync connections", kw, at)
			}
			return
		}
		d.Warnf(at, "ignored", kw, "delete it",
			"%s syncs the connections of virtual servers, but the file has no virtual_server", kw)
	}
	if daemon := d.cfg.Global.LVSSyncDaemon; daemon != nil {
		judge(daemon.Pos, "lvs_sync_daemon")
	}
	for _, i := range d.cfg.Instances {
		if f := i.LVSSyncInterface; f.Set {
			judge(f.Pos, "lvs_sync_daemon_interface")
		}
	}
}
