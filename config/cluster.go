package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
	"quorate/internal/base/textfile"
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
	// PathChecks is path_checks: probe the virtual servers, and run doctor's data-path checks; on.
	PathChecks Value[bool]
	// Heal are the heal lines: on or off. See Config.Heals.
	Heal []ForInstances `json:",omitzero"`
	// ReleaseClients are the release_clients lines: on or off. See ReleasesClients.
	ReleaseClients []ForInstances `json:",omitzero"`
	// DrainConnections are the drain_connections lines: a number of seconds. See DrainTime.
	DrainConnections []ForInstances `json:",omitzero"`
	// Probes are the services that vip_probe lines name.
	Probes []Value[netip.AddrPort]
	// BGP is the bgp block, or nil.
	BGP *BGP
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

// ReleasesClients reports whether a move ends the TCP connections to an instance's VIPs at once. By default it does
// only if the instance follows a primary. Other connections may survive if the VIP soon returns.
func (c *Cluster) ReleasesClients(instance string, followsPrimary bool) bool {
	if l := lineFor(c.ReleaseClients, instance); l != nil {
		return l.Value == "on"
	}
	return followsPrimary
}

// FlowsWait is the default of flows_wait.
const FlowsWait = 30 * time.Second

// SyncWait returns flows_wait or its default.
func (c *Cluster) SyncWait() time.Duration {
	if c.FlowsWait.Set {
		return c.FlowsWait.V
	}
	return FlowsWait
}

// Shares says whether the directors are to share their connections.
func (c *Cluster) Shares() bool { return c.Flows.V || !c.Flows.Set }

// NewFeature names something in the configuration that needs version 7 of the store's rules, because
// older releases would refuse or misread it. It returns "" if there is nothing of the kind.
func (c *Config) NewFeature() string {
	switch {
	case slices.ContainsFunc(c.VirtualServers, func(v *VirtualServer) bool { return v.Flows.Set }):
		return `"flows" in a virtual_server`
	case c.Global.NotifyInOrder.Set:
		return "notify_in_order"
	}
	return cmp.Or(c.newScriptFeature(), c.Cluster.BGP.newFeature())
}

func clusterRules() []rule {
	const G = "cluster"
	return []rule{
		{block: "", keyword: G, open: func(*decoder, *syntax.Stmt) bool { return true },
			note: oursBlock(G)},
		{block: G, keyword: "flows", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Cluster.Flows })},
		{block: G, keyword: "flows_wait", args: 1, set: duration(0, 0, time.Hour, func(d *decoder) *Value[time.Duration] { return &d.cfg.Cluster.FlowsWait })},
		{block: G, keyword: "dead_interval", args: anyWords, set: setDeadInterval},
		{block: G, keyword: "takeover", args: anyWords, set: forInstances(
			func(d *decoder) *[]ForInstances { return &d.cfg.Cluster.Takeover }, TakeoverVRRP, TakeoverWitness,
			TakeoverQuorum)},
		{block: G, keyword: "without_quorum", args: anyWords, set: forInstances(
			func(d *decoder) *[]ForInstances { return &d.cfg.Cluster.WithoutQuorum }, WithoutQuorumVRRP,
			WithoutQuorumHold, WithoutQuorumRelease)},
		{block: G, keyword: "peer", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "IP address"); ok {
				if a, ok := d.ip(w, s.Keyword()); ok {
					d.cfg.Cluster.Peers = append(d.cfg.Cluster.Peers, a)
				}
			}
		}},
		{block: G, keyword: "fence", args: anyWords, set: forInstances(
			func(d *decoder) *[]ForInstances { return &d.cfg.Cluster.Fence }, "on", "off")},
		{block: G, keyword: "sign_adverts", args: 1,
			set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Cluster.SignAdverts })},
		{block: G, keyword: "mail", args: 1,
			set: choice(func(d *decoder) *Value[string] { return &d.cfg.Cluster.Mail }, "once", MailEach)},
		webhookRule(G),
		{block: G, keyword: "path_checks", args: 1,
			set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Cluster.PathChecks })},
		{block: G, keyword: "heal", args: anyWords, set: forInstances(
			func(d *decoder) *[]ForInstances { return &d.cfg.Cluster.Heal }, "on", "off")},
		{block: G, keyword: "release_clients", args: anyWords, set: forInstances(
			func(d *decoder) *[]ForInstances { return &d.cfg.Cluster.ReleaseClients }, "on", "off")},
		{block: G, keyword: "drain_connections", args: anyWords, set: addDrainTime},
		{block: G, keyword: "vip_probe", args: 2, set: addProbe},
	}
}

// ChecksPath reports whether the directors watch the data path of the virtual servers.
func (c *Cluster) ChecksPath() bool { return c.PathChecks.V || !c.PathChecks.Set }

func addProbe(d *decoder, s *syntax.Stmt) {
	vip, ok := d.arg(s, 1, "IP address")
	if !ok {
		return
	}
	addr, ok := d.ip(vip, s.Keyword())
	if !ok {
		return
	}
	if w, ok := d.arg(s, 2, "port"); ok {
		if port, ok := d.port(w, s.Keyword(), 1); ok {
			d.cfg.Cluster.Probes = append(d.cfg.Cluster.Probes,
				Value[netip.AddrPort]{V: netip.AddrPortFrom(addr, uint16(port)), Set: true, Pos: vip.Pos})
		}
	}
}

// checkProbes warns of vip_probe lines whose address is not a VIP.
func (d *decoder) checkProbes() {
	if len(d.cfg.Cluster.Probes) == 0 {
		return
	}
	vips := map[netip.Addr]bool{}
	for _, i := range d.cfg.Instances {
		for _, a := range i.Addresses() {
			vips[a.Prefix.Addr()] = true
		}
	}
	for _, p := range d.cfg.Cluster.Probes {
		if !vips[p.V.Addr()] {
			d.Warnf(p.Pos, "ignored", "vip_probe", "use an address from a virtual_ipaddress block",
				"vip_probe has no effect, because %v is not a VIP of any vrrp_instance", p.V.Addr())
		}
	}
}

// forInstances takes one of the values, and names of instances behind it.
func forInstances(list func(*decoder) *[]ForInstances, values ...string) setter {
	return func(d *decoder, s *syntax.Stmt) {
		w, ok := d.arg(s, 1, "value")
		if !ok || !d.oneOf(w, s.Keyword(), values...) {
			return
		}
		l := list(d)
		*l = append(*l, ForInstances{Value: w.Text, Names: syntax.Texts(s.Words[2:]), Pos: w.Pos})
	}
}

// lists are the lines that may name instances, by their keyword.
func (c *Cluster) lists() []clusterList {
	return []clusterList{{"takeover", c.Takeover}, {"without_quorum", c.WithoutQuorum}, {"fence", c.Fence},
		{"dead_interval", c.DeadIntervals}, {"heal", c.Heal}, {"release_clients", c.ReleaseClients},
		{"drain_connections", c.DrainConnections}}
}

type clusterList struct {
	keyword string
	lines   []ForInstances
}

// checkNames finds names in the block cluster that none of the instances has. That is an error only
// where it is known what other directors have: who runs a file already goes on with it.
func checkNames(s *diag.Sink, severity Severity, c *Cluster, instances []string) {
	checkAnnouncedNames(s, severity, c.BGP, instances)
	for _, list := range c.lists() {
		for _, l := range list.lines {
			for _, n := range l.Names {
				if slices.Contains(instances, n) {
					continue
				}
				hint := didYouMean(n, instances, "use the name of a vrrp_instance")
				s.Add(Diagnostic{Severity: severity, Code: "unknown-instance", Pos: l.Pos,
					Keyword: list.keyword,
					Hint:    hint, Message: fmt.Sprintf("%s %s: there is no vrrp_instance %q", list.keyword,
						l.Value, lex.Shorten(n))})
			}
		}
	}
}

// checkCluster warns of settings that take each other's effect away.
func (d *decoder) checkCluster() {
	k := &d.cfg.Cluster
	ignored := func(at Pos, keyword, hint, why string) { d.Warnf(at, "ignored", keyword, hint, "%s", why) }
	checkNames(d.Sink, Warning, k, instanceNames(d.cfg))
	for _, list := range k.lists() {
		d.checkRepeated(list)
	}
	d.checkLeases()
	d.checkProbes()
	for _, l := range k.WithoutQuorum {
		if !slices.ContainsFunc(d.cfg.Instances, func(i *Instance) bool {
			return k.Leases(i.Name) && (len(l.Names) == 0 || slices.Contains(l.Names, i.Name))
		}) {
			ignored(l.Pos, "without_quorum", `use "takeover quorum", or delete the without_quorum line`,
				"without_quorum has no effect on instances that do not use \"takeover quorum\"")
		}
	}
	if k.FlowsWait.Set && !k.Shares() {
		ignored(k.FlowsWait.Pos, "flows_wait", "delete either flows_wait or \"flows off\"",
			"flows_wait has no effect with \"flows off\", which disables connection sync")
	}
	for _, flows := range d.facts.flows {
		switch {
		case flows.V && !k.Shares():
			ignored(flows.Pos, "flows", `delete "flows off" from the cluster block, and put it into the other services`,
				`"flows on" has no effect, because the cluster block turns off all connection sync`)
		case d.cfg.SyncDaemon() != nil:
			ignored(flows.Pos, "flows", "delete either flows or lvs_sync_daemon",
				"flows has no effect with lvs_sync_daemon, which syncs all services")
		}
	}
	if len(k.Peers) > 0 {
		if k.SignAdverts.V {
			ignored(k.SignAdverts.Pos, "sign_adverts",
				"delete sign_adverts, or add an auth_hmac block with a key that all routers share",
				`adverts are not signed, because the router in the "peer" line does not have the `+
					`cluster's signing keys`)
		}
		for _, l := range k.DeadIntervals {
			if l.Value != DeadIntervalAuto && l.Value != "0" {
				ignored(l.Pos, "dead_interval", "delete dead_interval, or delete the \"peer\" line once "+
					"that router is gone",
					`dead_interval has no effect, because the router in the "peer" line does not `+
						`support fast takeover`)
			}
		}
	}
}

// checkRepeated finds lines of which another one takes the place.
func (d *decoder) checkRepeated(list clusterList) {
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
					what += " for " + lex.Shorten(n)
				}
				d.Warnf(l.Pos, "duplicate-keyword", list.keyword, "set it only once",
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
func (d *decoder) checkLeases() {
	at := slices.IndexFunc(d.cfg.Cluster.Takeover,
		func(l ForInstances) bool { return l.Value == TakeoverQuorum })
	if at < 0 {
		return
	}
	pos := d.cfg.Cluster.Takeover[at].Pos
	const code = "two-owners"
	if len(d.cfg.Cluster.Peers) > 0 {
		d.Warnf(pos, code, "takeover", "use \"takeover quorum\" only in a cluster that has no \"peer\" line",
			"\"takeover quorum\" cannot prevent split brain here: the non-member routers listed with "+
				"\"peer\" can take over without asking the cluster")
	}
	for _, i := range d.cfg.Instances {
		if !d.cfg.Cluster.Leases(i.Name) {
			continue
		}
		if i.Priority.V == 255 {
			d.Warnf(i.Priority.Pos, code, "priority", "use a priority of at most 254",
				`vrrp_instance %s: "takeover quorum" cannot prevent split brain, because a director with `+
					`priority 255 takes the VIPs without asking the cluster`, i.Name)
		}
		if !d.cfg.Cluster.Fences(i.Name) {
			d.Warnf(pos, code, "takeover", "delete \"fence off\"",
				`vrrp_instance %s: with "fence off", a hung director keeps answering for its VIPs after `+
					`another director takes over`, i.Name)
		}
	}
}

// Webhook is a webhook line of the cluster block: an HTTP endpoint that is notified of problems.
type Webhook struct {
	Kind string // one of WebhookKinds
	// URL often has a password in it, and Secret is one: to sign with, or the routing key of
	// PagerDuty.
	URL, Secret string
	// File has both, a line each, on every director.
	File     string
	Severity string // the least that is told: info, warning or critical
	Pos      Pos
}

// Severities, from the least.
const (
	SeverityInfo     = "info"
	SeverityWarning  = "warning"
	SeverityCritical = "critical"
)

// MailEach of the keyword mail: each director writes by itself, as keepalived does.
const MailEach = "each"

func webhookRule(block string) rule {
	return rule{block: block, keyword: "webhook", args: anyWords, set: setWebhook}
}

// setWebhook reads KIND URL [secret SECRET] [severity LEAST].
func setWebhook(d *decoder, s *syntax.Stmt) {
	d.secret(s)
	kind, ok := d.arg(s, 1, "receiver type")
	if !ok || !d.oneOf(kind, s.Keyword(), schema.WebhookKinds...) {
		return
	}
	to, ok := d.arg(s, 2, "a URL or file:/PATH")
	if !ok {
		return
	}
	h := Webhook{Kind: kind.Text, Severity: SeverityWarning, Pos: s.Pos}
	if isMask(to.Text) {
		d.masked(to.Pos, s.Keyword())
		return
	}
	if path, is := strings.CutPrefix(to.Text, keyFile); is {
		if h.File = path; !strings.HasPrefix(path, "/") {
			d.Errorf(to.Pos, "bad-value", s.Keyword(), "use an absolute path",
				`the path after "file:" is not absolute`)
			return
		}
	} else if err := CheckWebhookURL(to.Text); err != nil {
		d.Errorf(to.Pos, "bad-value", s.Keyword(), "use a URL that begins with https://, or file:/PATH",
			"this URL cannot be used: %v", err)
		return
	} else {
		h.URL = to.Text
	}
	for k := 3; k < len(s.Words); k += 2 {
		if !d.oneOf(s.Words[k], s.Keyword(), "secret", "severity") {
			return
		}
		v, ok := d.arg(s, k+1, "value for its last option")
		switch {
		case !ok:
			return
		case s.Words[k].Text == "secret":
			if h.Secret = v.Text; isMask(v.Text) {
				d.masked(v.Pos, s.Keyword())
				return
			}
		case !d.oneOf(v, s.Keyword(), SeverityInfo, SeverityWarning, SeverityCritical):
			return
		default:
			h.Severity = v.Text
		}
	}
	if h.Kind == "pagerduty" && h.Secret == "" && h.File == "" {
		d.Errorf(s.Pos, "missing-value", s.Keyword(),
			"add: secret KEY, with the integration key of the PagerDuty service",
			"PagerDuty requires an integration key (routing key)")
		return
	}
	d.cfg.Cluster.Webhooks = append(d.cfg.Cluster.Webhooks, h)
}

// CheckWebhookURL says why nothing could be sent to a URL. The error does not tell it.
func CheckWebhookURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return errors.New("it is not a URL")
	case u.Scheme != "https" && u.Scheme != "http":
		return errors.New("it does not begin with https://")
	case u.Hostname() == "":
		return errors.New("it has no host name")
	}
	return nil
}

// WithFile is the webhook with what its file has: the URL in the first line, and a secret in the
// second if one is needed.
func (h Webhook) WithFile(text string) (Webhook, error) {
	text, _ = textfile.Decode(text)
	lines := strings.Fields(text)
	if len(lines) == 0 || len(lines) > 2 {
		return h, fmt.Errorf("%s must have a URL on line 1, an optional secret on line 2, and nothing else",
			h.File)
	}
	if err := CheckWebhookURL(lines[0]); err != nil {
		return h, fmt.Errorf("%s: the URL in this file cannot be used: %w", h.File, err)
	}
	if h.URL = lines[0]; len(lines) > 1 {
		h.Secret = lines[1]
	}
	if h.Kind == "pagerduty" && h.Secret == "" {
		return h, fmt.Errorf("%s has no PagerDuty integration key (routing key) on its second line", h.File)
	}
	return h, nil
}

// Host is whom the webhook asks, which may be shown.
func (h Webhook) Host() string {
	u, err := url.Parse(h.URL)
	if err != nil || h.URL == "" {
		return h.File
	}
	return u.Host
}

// Wants says whether a severity is to be told.
func (h Webhook) Wants(severity string) bool {
	all := []string{SeverityInfo, SeverityWarning, SeverityCritical}
	return slices.Index(all, severity) >= slices.Index(all, h.Severity)
}
