package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
)

// finish judges what needs the whole file.
func (c *ctx) finish() {
	for _, i := range c.cfg.Instances {
		c.finishInstance(i)
	}
	c.checkVRIDs()
	c.checkTracks()
	c.checkAddresses()
	c.checkStrict()
	c.checkPeers()
	c.checkServices()
	c.completeChecks()
	c.checkSyncDaemon()
	c.checkGroups()
	c.checkTrackers()
	c.checkTrackGroups()
	c.checkLinkDelays()
	c.checkVMACs()
	c.chooseTimings()
}

// completeChecks gives checks what the file says once for all, and may say below them: the SSL
// block and global_defs.
func (c *ctx) completeChecks() {
	for _, v := range c.fresh {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				inherit(&k.LogAllFailures, false, c.cfg.Global.LogAllFailures)
				switch {
				case k.Kind == "SSL_GET":
					k.HTTP.TLS = c.cfg.SSL
				case k.File != nil && !k.File.Weight.Set:
					for _, t := range c.cfg.TrackFiles {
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
func (c *ctx) checkVMACs() {
	seen := map[string]*Instance{}
	for _, i := range c.cfg.Instances {
		if i.UseVMAC == nil || i.UseVMAC.Name == "" {
			continue
		}
		if old := seen[i.UseVMAC.Name]; old != nil {
			c.warnf(i.UseVMAC.Pos, "duplicate-name", "use_vmac", "choose another name, or omit the name",
				"vrrp_instance %s already has a virtual interface %s; this name is ignored, as in keepalived", old.Name, i.UseVMAC.Name)
			i.UseVMAC.Name = ""
			continue
		}
		seen[i.UseVMAC.Name] = i
	}
}

// checkVRIDs: two virtual routers with one id on one network would answer each other.
func (c *ctx) checkVRIDs() {
	type key struct {
		iface   string
		id      int
		six     bool
		unicast bool // may share a number with a multicast router (keepalived 2.2.7, measured)
		src     netip.Addr
	}
	seen := map[key]*Instance{}
	for _, i := range c.cfg.Instances {
		if !i.VRID.Set || !i.Interface.Set {
			continue
		}
		k := key{i.Interface.V, i.VRID.V, i.Family.V == 6, len(i.UnicastPeers) > 0, i.UnicastSrcIP.V}
		if old := seen[k]; old != nil {
			c.errorf(i.VRID.Pos, "duplicate-vrid", "virtual_router_id", "choose another number from 1 to 255",
				"virtual_router_id %d on %s is already used by vrrp_instance %s at %s", i.VRID.V,
				i.Interface.V, old.Name, old.VRID.Pos)
			continue
		}
		seen[k] = i
	}
}

func (c *ctx) checkTracks() {
	index := map[string]int{}
	names := make([]string, 0, len(c.cfg.Scripts))
	for k, s := range c.cfg.Scripts {
		index[s.Name] = k
		names = append(names, s.Name)
	}
	used := map[string]bool{}
	resolve := func(owner string, list []Track) []Track {
		mine := map[string]bool{}
		kept := list[:0]
		for _, t := range list {
			k, ok := index[t.Name]
			if !ok {
				hint := "define it above: vrrp_script " + t.Name + " { script \"...\" }"
				if n, ok := nearest(t.Name, names); ok {
					hint = "did you mean " + n + "?"
				}
				c.warnf(t.Pos, "unknown-script", "track_script", hint,
					"there is no vrrp_script %q: %s does not track it, as in keepalived, so a failure does not move the VIPs", shorten(t.Name), owner)
				continue
			}
			if mine[t.Name] {
				c.warnf(t.Pos, "duplicate-name", "track_script", "delete this line; it is ignored",
					"%s tracks %q twice; this line is ignored", owner, t.Name)
				continue
			}
			mine[t.Name], used[t.Name] = true, true
			if s := c.cfg.Scripts[k]; s.Pos.File == t.Pos.File && s.Pos.Line > t.Pos.Line {
				c.warnf(t.Pos, "defined-later", "track_script", "move the vrrp_script above its first use",
					"vrrp_script %q is defined below, at %s; keepalived would not find it", t.Name, s.Pos)
			}
			kept = append(kept, t)
		}
		return kept
	}
	for _, i := range c.cfg.Instances {
		i.TrackScripts = resolve("vrrp_instance "+i.Name, i.TrackScripts)
	}
	for _, g := range c.cfg.SyncGroups {
		g.TrackScripts = resolve("vrrp_sync_group "+g.Name, g.TrackScripts)
	}
	for _, s := range c.cfg.Scripts {
		if !used[s.Name] && len(c.cfg.Instances) > 0 {
			c.infof(s.Pos, "unused-script", "vrrp_script",
				"add it to the track_script block of the vrrp_instance that depends on it",
				"vrrp_script %q is not tracked by any instance and does not run", s.Name)
		}
	}
}

// checkStrict tells those who copied the line what it does to clients. Who says no_accept knows.
func (c *ctx) checkStrict() {
	mute := map[Pos][]string{}
	for _, i := range c.cfg.Instances {
		if i.Strict.V && !i.Accept.V && !i.Accept.Set && len(i.VIPs)+len(i.ExcludedVIPs) > 0 {
			at := cmp.Or(i.Strict.Pos, c.cfg.Global.VRRPStrict.Pos)
			mute[at] = append(mute[at], i.Name)
		}
	}
	for at, names := range mute {
		if more := len(names) - 5; more > 0 {
			names = append(names[:5], fmt.Sprintf("and %d more", more))
		}
		c.warnf(at, "strict-mute", "vrrp_strict",
			"delete vrrp_strict; if the VIP is a gateway address that only forwards packets, add no_accept "+
				"to the vrrp_instance",
			"in strict mode the owner drops all packets to its VIPs, so clients cannot reach a service on them (%s)",
			strings.Join(names, ", "))
	}
}

func (c *ctx) checkAddresses() {
	seen := map[netip.Addr]string{}
	for _, i := range c.cfg.Instances {
		for _, list := range [][]Address{i.VIPs, i.ExcludedVIPs} {
			for _, a := range list {
				if owner, ok := seen[a.Prefix.Addr()]; ok {
					c.warnf(a.Pos, "duplicate-address", "virtual_ipaddress",
						"list the VIP in one instance only", "%s also belongs to %s", a.Prefix.Addr(), owner)
					continue
				}
				seen[a.Prefix.Addr()] = fmt.Sprintf("vrrp_instance %s at %s", i.Name, a.Pos)
			}
		}
	}
}
