package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Cluster is the block cluster, of ours: what the directors of a cluster do together.
type Cluster struct {
	// flows: they share their LVS connections, so that these survive the loss of a director; on
	Flows Value[bool]
	// flows_wait: so long a director that has just started, or was cut off, leaves addresses to a
	// living owner while it lacks connections; FlowsWait
	FlowsWait Value[time.Duration]
	// peer: other routers of the group, a keepalived for instance. Nobody else may take part
	Peers []netip.Addr
	// DeadIntervals are the dead_interval lines: auto, or seconds. See Config.Timing.
	DeadIntervals []ForInstances
	// DeadInterval is the number in the dead_interval line that names no instance. The timing of an
	// instance depends on more than that: use Config.Timing.
	DeadInterval Value[time.Duration]
	// takeover: what a backup does that hears its owner no more; each line for the instances that
	// it names, the one without a name for all others
	Takeover []ForInstances
	// without_quorum: what becomes of instances that need a lease when nobody can give one
	WithoutQuorum []ForInstances
	// fence off: the kernel goes on to answer for virtual addresses when this daemon dies
	Fence []ForInstances
	// sign_adverts: adverts are signed as with auth_hmac, with keys that the directors share and
	// replace by themselves; off
	SignAdverts Value[bool]
	// mail: once per cluster, or MailEach; once
	Mail     Value[string]
	Webhooks []Webhook
}

// ForInstances is a line of the block cluster: a value, and the vrrp_instance blocks that it is
// for.
type ForInstances struct {
	Value string
	Names []string // none: all
	Pos   Pos
}

// Values of takeover.
const (
	TakeoverVRRP    = "vrrp"    // it takes over, as in plain VRRP
	TakeoverWitness = "witness" // unless other directors hear the owner
	TakeoverQuorum  = "quorum"  // only with a lease, which the store gives to one director at a time
)

// Values of without_quorum.
const (
	WithoutQuorumVRRP    = "vrrp"    // as in plain VRRP
	WithoutQuorumHold    = "hold"    // the owner keeps the addresses, and nobody takes them over
	WithoutQuorumRelease = "release" // nobody has them
)

// lineFor returns the last line that names an instance, else the last one that names none, else
// nil.
func lineFor(list []ForInstances, instance string) (general *ForInstances) {
	for k := range slices.Backward(list) {
		if l := &list[k]; slices.Contains(l.Names, instance) {
			return l
		} else if len(l.Names) == 0 {
			general = cmp.Or(general, l)
		}
	}
	return general
}

// valueFor returns what the last line for an instance says, or the default.
func valueFor(list []ForInstances, instance, def string) string {
	if l := lineFor(list, instance); l != nil {
		return l.Value
	}
	return def
}

// Asks says whether an instance asks other directors before it takes over.
func (c *Cluster) Asks(instance string) bool {
	return valueFor(c.Takeover, instance, TakeoverWitness) != TakeoverVRRP
}

// Leases says whether an instance may own its addresses only with a lease.
func (c *Cluster) Leases(instance string) bool {
	return valueFor(c.Takeover, instance, TakeoverWitness) == TakeoverQuorum
}

// LeaseLost is what an instance does when nobody gives leases, one of without_quorum.
func (c *Cluster) LeaseLost(instance string) string {
	return valueFor(c.WithoutQuorum, instance, WithoutQuorumVRRP)
}

// Fences says whether the host answers for the addresses of an instance only while it lives.
func (c *Cluster) Fences(instance string) bool { return valueFor(c.Fence, instance, "on") != "off" }

// DeadAfter is the interval of an instance that qualifies for fast takeover and has no
// dead_interval line of its own. Use Config.Timing for a given instance.
func (c *Cluster) DeadAfter() time.Duration {
	switch {
	case len(c.Peers) > 0:
		return 0
	case !c.DeadInterval.Set:
		return autoDeadInterval
	}
	return c.DeadInterval.V
}

// FlowsWait is the default of flows_wait.
const FlowsWait = 30 * time.Second

// Shares says whether the directors are to share their connections.
func (c *Cluster) Shares() bool { return c.Flows.V || !c.Flows.Set }

func clusterRules() []rule {
	const G = "cluster"
	return []rule{
		{block: "", keyword: G, open: func(*ctx, *stmt) bool { return true }, note: ours(G)},
		{block: G, keyword: "flows", args: 1, set: boolean(func(c *ctx) *Value[bool] { return &c.cfg.Cluster.Flows })},
		{block: G, keyword: "flows_wait", args: 1, set: duration(0, 0, time.Hour,
			func(c *ctx) *Value[time.Duration] { return &c.cfg.Cluster.FlowsWait })},
		{block: G, keyword: "dead_interval", args: anyWords, set: setDeadInterval},
		{block: G, keyword: "takeover", args: anyWords, set: forInstances(
			func(c *ctx) *[]ForInstances { return &c.cfg.Cluster.Takeover }, TakeoverVRRP, TakeoverWitness,
			TakeoverQuorum)},
		{block: G, keyword: "without_quorum", args: anyWords, set: forInstances(
			func(c *ctx) *[]ForInstances { return &c.cfg.Cluster.WithoutQuorum }, WithoutQuorumVRRP,
			WithoutQuorumHold, WithoutQuorumRelease)},
		{block: G, keyword: "peer", args: 1, set: func(c *ctx, s *stmt) {
			if w, ok := c.arg(s, 1, "IP address"); ok {
				if a, ok := c.ip(w, s.keyword()); ok {
					c.cfg.Cluster.Peers = append(c.cfg.Cluster.Peers, a)
				}
			}
		}},
		{block: G, keyword: "fence", args: anyWords, set: forInstances(
			func(c *ctx) *[]ForInstances { return &c.cfg.Cluster.Fence }, "on", "off")},
		{block: G, keyword: "sign_adverts", args: 1,
			set: boolean(func(c *ctx) *Value[bool] { return &c.cfg.Cluster.SignAdverts })},
		{block: G, keyword: "mail", args: 1,
			set: choice(func(c *ctx) *Value[string] { return &c.cfg.Cluster.Mail }, "once", MailEach)},
		webhookRule(G),
	}
}

// forInstances takes one of the values, and names of instances behind it.
func forInstances(list func(*ctx) *[]ForInstances, values ...string) setter {
	return func(c *ctx, s *stmt) {
		w, ok := c.arg(s, 1, "value")
		if !ok || !c.oneOf(w, s.keyword(), values...) {
			return
		}
		l := list(c)
		*l = append(*l, ForInstances{Value: w.text, Names: texts(s.words[2:]), Pos: w.pos})
	}
}

// lists are the lines that may name instances, by their keyword.
func (c *Cluster) lists() []clusterList {
	return []clusterList{{"takeover", c.Takeover}, {"without_quorum", c.WithoutQuorum}, {"fence", c.Fence},
		{"dead_interval", c.DeadIntervals}}
}

type clusterList struct {
	keyword string
	lines   []ForInstances
}

// checkNames finds names in the block cluster that none of the instances has. That is an error only
// where it is known what other directors have: who runs a file already goes on with it.
func (s *sink) checkNames(severity Severity, c *Cluster, instances []string) {
	for _, list := range c.lists() {
		for _, l := range list.lines {
			for _, n := range l.Names {
				if slices.Contains(instances, n) {
					continue
				}
				hint := "write the name of a vrrp_instance"
				if near, ok := nearest(n, instances); ok {
					hint = "did you mean " + near + "?"
				}
				s.add(Diagnostic{Severity: severity, Code: "unknown-instance", Pos: l.Pos,
					Keyword: list.keyword,
					Hint:    hint, Message: fmt.Sprintf("%s %s: there is no vrrp_instance %q", list.keyword,
						l.Value, shorten(n))})
			}
		}
	}
}

// aboutNames says whether a finding is one of checkNames.
func (d Diagnostic) aboutNames() bool {
	return d.Code == "unknown-instance" && slices.ContainsFunc(new(Cluster).lists(),
		func(l clusterList) bool { return l.keyword == d.Keyword })
}

// Alike makes errors of what is one when all directors read the same.
func (ds Diagnostics) Alike() {
	for k := range ds {
		if ds[k].aboutNames() {
			ds[k].Severity = Error
		}
	}
}

// checkCluster warns of settings that take each other's effect away.
func (c *ctx) checkCluster() {
	k := &c.cfg.Cluster
	ignored := func(at Pos, keyword, hint, why string) { c.warnf(at, "ignored", keyword, hint, "%s", why) }
	c.checkNames(Warning, k, instanceNames(c.cfg))
	for _, list := range k.lists() {
		c.checkRepeated(list)
	}
	c.checkLeases()
	for _, l := range k.WithoutQuorum {
		if !slices.ContainsFunc(c.cfg.Instances, func(i *Instance) bool {
			return k.Leases(i.Name) && (len(l.Names) == 0 || slices.Contains(l.Names, i.Name))
		}) {
			ignored(l.Pos, "without_quorum", "write \"takeover quorum\", or delete the without_quorum line",
				"without_quorum has no effect on instances that do not use \"takeover quorum\"")
		}
	}
	if k.FlowsWait.Set && !k.Shares() {
		ignored(k.FlowsWait.Pos, "flows_wait", "delete either flows_wait or \"flows off\"",
			"flows_wait has no effect with \"flows off\", which disables connection sync")
	}
	if len(k.Peers) > 0 {
		if k.SignAdverts.V {
			ignored(k.SignAdverts.Pos, "sign_adverts",
				"delete sign_adverts, or add an auth_hmac block with a key that all routers share",
				"a router listed in a \"peer\" line does not have the cluster's keys, so adverts are not "+
					"signed")
		}
		for _, l := range k.DeadIntervals {
			if l.Value != DeadIntervalAuto && l.Value != "0" {
				ignored(l.Pos, "dead_interval", "delete dead_interval, or delete the \"peer\" line once "+
					"that router is gone",
					"dead_interval has no effect with a peer router: that router detects a failure only by "+
						"missed adverts")
			}
		}
	}
}

// checkRepeated finds lines of which another one takes the place.
func (c *ctx) checkRepeated(list clusterList) {
	last := map[string]Pos{} // by instance, empty: all others
	for _, l := range list.lines {
		names := l.Names
		if len(names) == 0 {
			names = []string{""}
		}
		for _, n := range names {
			if old, is := last[n]; is {
				what := list.keyword
				if n != "" {
					what += " for " + shorten(n)
				}
				c.warnf(l.Pos, "duplicate-keyword", list.keyword, "set it only once",
					"%s is already set at %s; this line replaces it", what, old)
			}
			last[n] = l.Pos
		}
	}
}

func instanceNames(c *Config) (names []string) {
	for _, i := range c.Instances {
		names = append(names, i.Name)
	}
	return names
}

// checkLeases warns of what has two owners in spite of takeover quorum.
func (c *ctx) checkLeases() {
	at := slices.IndexFunc(c.cfg.Cluster.Takeover,
		func(l ForInstances) bool { return l.Value == TakeoverQuorum })
	if at < 0 {
		return
	}
	pos := c.cfg.Cluster.Takeover[at].Pos
	const code = "two-owners"
	if len(c.cfg.Cluster.Peers) > 0 {
		c.warnf(pos, code, "takeover", "use \"takeover quorum\" only in a cluster that has no \"peer\" line",
			"a peer router does not take a lease, so it can become a second owner")
	}
	for _, i := range c.cfg.Instances {
		if !c.cfg.Cluster.Leases(i.Name) {
			continue
		}
		if i.Priority.V == 255 {
			c.warnf(i.Priority.Pos, code, "priority", "use a priority of at most 254",
				"%s: an address owner (priority 255) holds its VIPs without a lease, so \"takeover "+
					"quorum\" cannot prevent a second owner", i.Name)
		}
		if !c.cfg.Cluster.Fences(i.Name) {
			c.warnf(pos, code, "takeover", "delete \"fence off\"",
				"%s: with \"fence off\", a hung director keeps answering for its VIPs after its lease "+
					"expires", i.Name)
		}
	}
}
