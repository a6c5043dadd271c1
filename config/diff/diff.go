package diff

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
)

// Change is one difference between two configurations of a director, in terms of what it runs.
type Change struct {
	Op   string `json:"op"`   // add, remove or change
	Kind string `json:"kind"` // instance, vip, service, server, check, script, group, global, setting ...
	// "vrrp_instance VI_1", "virtual_server 10.0.0.1 80, real_server 10.0.0.2 80"
	Object string `json:"object"`
	Field  string `json:"field,omitempty"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	Effect string `json:"effect,omitempty"` // what clients may notice; empty: nothing
}

// String is the change as one line.
func (c Change) String() string {
	s := fmt.Sprintf("%-6s %s", c.Op, c.Object)
	if c.Field != "" {
		s += fmt.Sprintf(": %s %s -> %s", c.Field, cmp.Or(c.From, "none"), cmp.Or(c.To, "none"))
	}
	if c.Effect != "" {
		s += "   (" + c.Effect + ")"
	}
	return s
}

// Of compares what a director runs now with what it would run. Where something is
// written makes no difference, nor does a default that is written out. Secrets are not in
// the result.
func Of(from, to *config.Config) []Change {
	d := &differ{owner: map[netip.Addr]string{}, active: to.Cluster.ActiveVIPs()}
	for _, i := range to.Instances {
		for _, a := range i.Addresses() {
			d.owner[zoned(i, a)] = "vrrp_instance " + i.Name
		}
	}
	d.fields("global", "global_defs", reflect.ValueOf(from.Global), reflect.ValueOf(to.Global), nil)
	d.fields("global", "cluster", reflect.ValueOf(from.Cluster), reflect.ValueOf(to.Cluster), nil,
		"BGP", "DeadInterval") // the latter is part of DeadIntervals
	d.bgp(from, to)
	match(from.Scripts, to.Scripts, func(s *config.Script) string { return "vrrp_script " + s.Name },
		d.script)
	match(from.SyncGroups, to.SyncGroups, func(g *config.SyncGroup) string { return "vrrp_sync_group " + g.Name },
		one[config.SyncGroup](d, "group", "its members change state together from now on",
			"its members change state independently from now on", ""))
	match(from.TrackFiles, to.TrackFiles, func(f *config.TrackFile) string { return "track_file " + f.Name },
		one[config.TrackFile](d, "tracker", "", "", ""))
	match(from.TrackProcesses, to.TrackProcesses,
		func(p *config.TrackProcess) string { return "vrrp_track_process " + p.Name },
		one[config.TrackProcess](d, "tracker", "", "", ""))
	match(from.BFDs, to.BFDs, func(b *config.BFD) string { return "bfd_instance " + b.Name },
		one[config.BFD](d, "tracker", "", "", ""))
	match(from.TrackGroups, to.TrackGroups, func(g *config.TrackGroup) string { return "track_group " + g.Name },
		one[config.TrackGroup](d, "group", "", "", ""))
	names := renamed(from.Instances, to.Instances)
	match(from.Instances, to.Instances, func(i *config.Instance) string {
		return "vrrp_instance " + cmp.Or(names[i.Name], i.Name)
	}, d.instance)
	match(from.ServerGroups, to.ServerGroups, func(g *config.ServerGroup) string {
		return "virtual_server_group " + g.Name
	}, one[config.ServerGroup](d, "group", "", "", "IPVS services are added or removed to match the group"))
	match(from.VirtualServers, to.VirtualServers, (*config.VirtualServer).Name, d.service)
	d.fields("static", "static addresses, routes and rules", reflect.ValueOf(static(from)),
		reflect.ValueOf(static(to)), nil)
	return append(d.list, settings(from, to)...)
}

type statics struct {
	StaticIpaddress []config.Address
	StaticRoutes    []config.Route
	StaticRules     []config.Rule
}

func static(c *config.Config) statics {
	return statics{c.StaticAddresses, c.StaticRoutes, c.StaticRules}
}

// match pairs objects by name, removed ones first, each in the order of its file.
func match[T any](from, to []*T, name func(*T) string, f func(name string, from, to *T)) {
	old, now := map[string]*T{}, map[string]*T{}
	for _, x := range to {
		now[name(x)] = x
	}
	for _, x := range from {
		old[name(x)] = x
		if now[name(x)] == nil {
			f(name(x), x, nil)
		}
	}
	for _, x := range to {
		f(name(x), old[name(x)], x)
	}
}

type differ struct {
	list   []Change
	owner  map[netip.Addr]string     // of each virtual IP afterwards
	active []netip.Addr              // the active-active VIPs afterwards
	names  map[reflect.Type][]string // see fieldNames
}

// gone says what becomes of an address that an instance loses.
func (d *differ) gone(a netip.Addr) string {
	if o := d.owner[a]; o != "" {
		return "the VIP moves to " + o + " and may be unreachable until that instance elects an owner"
	}
	if slices.Contains(d.active, a) {
		return "the VIP becomes active-active: clients reach it only through a router"
	}
	return "no director will answer for this VIP"
}

func (d *differ) add(c Change) { d.list = append(d.list, c) }

// one compares objects of which only the fields are of interest.
func one[T any](d *differ, kind, added, removed, changed string) func(string, *T, *T) {
	return func(name string, from, to *T) {
		switch {
		case from == nil:
			d.add(Change{Op: "add", Kind: kind, Object: name, Effect: added})
		case to == nil:
			d.add(Change{Op: "remove", Kind: kind, Object: name, Effect: removed})
		default:
			d.fields(kind, name, reflect.ValueOf(*from), reflect.ValueOf(*to),
				func(string) string { return changed })
		}
	}
}

// script compares a vrrp_script. A check's settings are compared one by one, which hides its secrets.
func (d *differ) script(name string, from, to *config.Script) {
	const changed = "its result is reset"
	if from == nil || to == nil {
		one[config.Script](d, "script", "", "it no longer runs", "")(name, from, to)
		return
	}
	effect := func(string) string { return changed }
	d.fields("script", name, reflect.ValueOf(*from), reflect.ValueOf(*to), effect, "Check")
	kind := func(k *config.Check) string {
		if k == nil {
			return ""
		}
		return k.Kind
	}
	if a, b := kind(from.Check), kind(to.Check); a != b {
		d.add(Change{Op: "change", Kind: "script", Object: name, Field: "check", From: a, To: b, Effect: changed})
	} else if a != "" {
		d.fields("script", name+", "+a, reflect.ValueOf(*from.Check), reflect.ValueOf(*to.Check), effect,
			"DelayLoop", "Primary")
	}
}

// fields compares two structs field by field. skip and what has a comparison of its own is left
// out.
func (d *differ) fields(kind, object string, from, to reflect.Value, effect func(field string) string,
	skip ...string) {
	t := from.Type()
	for i, name := range d.fieldNames(t) {
		// Nearly all fields are identical, which is much cheaper to find out than to compare the results of show.
		if name == "" || slices.Contains(skip, name) || config.Identical(from.Field(i), to.Field(i)) {
			continue
		}
		a, b := from.Field(i), to.Field(i)
		if format(name, a, false) == format(name, b, false) {
			continue
		}
		c := Change{Op: "change", Kind: kind, Object: object, Field: keywordOf(name), From: format(name, a, true),
			To: format(name, b, true)}
		if h, is := from.Field(i).Interface().(*config.AuthHMAC); is {
			c.From, c.To = h.Shown(), to.Field(i).Interface().(*config.AuthHMAC).Shown()
		}
		if effect != nil {
			c.Effect = effect(name)
		}
		d.add(c)
	}
}

// fieldKeywords are the fields whose keyword is not their name in another notation.
var fieldKeywords = map[string]string{
	"SMTPUser": "smtp_auth", "SMTPPassword": "smtp_auth", "VRID": "virtual_router_id", "LBAlgo": "lb_algo",
	"LBKind": "lb_kind", "Persistence": "persistence_timeout",
	"VIPs": "virtual_ipaddress", "ExcludedVIPs": "virtual_ipaddress_excluded", "TrackScripts": "track_script",
	"TrackIfaces": "track_interface", "WeightedIfaces": "track_interface", "TrackFiles": "track_file",
	"TrackProcesses": "track_process", "TrackServices": "track_service",
	"TrackBFDs": "track_bfd", "UnicastPeers": "unicast_peer", "NoPreempt": "nopreempt", "Notify": "notify",
	"SMTPAlert": "smtp_alert", "AuthHMAC": "auth_hmac",
	"Strict": "strict_mode", "ConnectIP": "connect_ip", "BindTo": "bindto", "Members": "group",
	"Headers": "http_header", "Webhooks": "webhook", "Proxy": "proxy_protocol", "Command": "script",
	"DeadIntervals": "dead_interval", "URLs": "url", "Codes": "status_code",
	"Communities": "community", "NextHops": "next_hop",
	"FifoStatesOnReload": "fifo_write_vrrp_states_on_reload", "DelayAfterBoot": "vrrp_delay_after_boot",
}

// keywordOf turns a field name into the keyword it was read from: AdvertInt is advert_int.
func keywordOf(field string) string {
	if kw := fieldKeywords[field]; kw != "" {
		return kw
	}
	var b strings.Builder
	for i := range len(field) {
		c := field[i]
		upper := c >= 'A' && c <= 'Z'
		if upper && i > 0 && (field[i-1] < 'A' || field[i-1] > 'Z' ||
			(i+1 < len(field) && field[i+1] >= 'a')) {
			b.WriteByte('_')
		}
		if upper {
			c += 'a' - 'A'
		}
		b.WriteByte(c)
	}
	return b.String()
}

// show is a value as text, without its secrets.
func show(v reflect.Value) string { return format("", v, true) }

// secretFields are masked as a whole.
var secretFields = []string{"AuthPass", "SMTPPassword", "Password", "Headers", "Webhooks"}

// format is the value of a field as text, without positions. Unless masked is set, two values are the same exactly when
// their texts are.
func format(field string, v reflect.Value, masked bool) string {
	if masked && slices.Contains(secretFields, field) && format(field, v, false) != "" {
		return config.Stars
	}
	switch x := v.Interface().(type) {
	case []string:
		if masked && field == "Process" {
			v = reflect.ValueOf(config.Command{Argv: x}.Masked().Argv)
		}
	case config.URL:
		if masked {
			x.Path.V = x.ShownPath()
			v = reflect.ValueOf(x)
		}
	case config.Pos:
		return ""
	case config.Address:
		out := x.Prefix.String()
		for _, o := range [][2]string{{" dev ", x.Dev}, {" label ", x.Label}, {" scope ", x.Scope},
			{" brd ", x.Broadcast}, {" ", x.Options}} {
			if o[1] != "" {
				out += o[0] + o[1]
			}
		}
		if x.NoTrack {
			out += " no_track"
		}
		if x.UseVMAC {
			out += " use_vmac"
		}
		return out
	case [2]int: // a range of status codes
		if x[0] == x[1] {
			return strconv.Itoa(x[0])
		}
		return fmt.Sprintf("%d-%d", x[0], x[1])
	case config.Route:
		return x.Text
	case config.Rule:
		return x.Text
	case config.Command:
		if !masked {
			return fmt.Sprintf("%q %q %q", x.Argv, x.User, x.Group)
		}
		x = x.Masked()
		return strings.TrimSpace(strings.Join(x.Argv, " ") + " " + x.User + " " + x.Group)
	case fmt.Stringer:
		return x.String()
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return ""
		}
		return format("", v.Elem(), masked)
	case reflect.Slice, reflect.Array:
		var parts []string
		for i := range v.Len() {
			parts = append(parts, format("", v.Index(i), masked))
		}
		return strings.Join(parts, ", ")
	case reflect.Struct:
		if val := v.FieldByName("V"); val.IsValid() {
			return format("", val, masked)
		}
		var parts []string
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "Pos" && v.Type().Field(i).IsExported() {
				if s := format(name, v.Field(i), masked); s != "" && s != "false" && s != "0" {
					parts = append(parts, keywordOf(name)+" "+s)
				}
			}
		}
		return strings.Join(parts, " ")
	}
	return fmt.Sprint(v.Interface())
}

// restarts are the fields that make another virtual router of an instance (node.Elector). foreign
// are those that the routers of one must have in common: members of the cluster accept the old and
// the new value while a push passes.
var (
	restarts = []string{"Interface", "UseVMAC", "Family"}
	foreign  = []string{"VRID", "Version", "AdvertInt", "AuthType", "AuthPass", "AuthHMAC", "UnicastPeers",
		"UnicastSrcIP",
		"McastDstIP"}
)

// renamed finds the instances that only have another name, by the old one.
func renamed(from, to []*config.Instance) map[string]string {
	has := func(list []*config.Instance, name string) bool {
		return slices.ContainsFunc(list, func(i *config.Instance) bool { return i.Name == name })
	}
	names := map[string]string{}
	for _, a := range from {
		for _, b := range to {
			if a.Interface.V == b.Interface.V && a.VRID.V == b.VRID.V && a.Version.V == b.Version.V &&
				a.Family.V == b.Family.V &&
				!has(to, a.Name) && !has(from, b.Name) {
				names[a.Name] = b.Name
			}
		}
	}
	return names
}

func (d *differ) instance(name string, from, to *config.Instance) {
	switch {
	case from == nil:
		d.add(Change{Op: "add", Kind: "instance", Object: name, To: show(reflect.ValueOf(to.VIPs)),
			Effect: "an election begins, and the winner will own " + show(reflect.ValueOf(to.VIPs))})
		return
	case to == nil:
		d.add(Change{Op: "remove", Kind: "instance", Object: name})
		for _, a := range from.Addresses() {
			d.add(Change{Op: "remove", Kind: "vip", Object: name + ", " + a.Prefix.Addr().String(),
				Effect: d.gone(zoned(from, a))})
		}
		return
	}
	if from.Name != to.Name {
		d.add(Change{Op: "change", Kind: "instance", Object: name, Field: "name", From: from.Name,
			To: to.Name, Effect: "the owner stays"})
	}
	d.fields("instance", name, reflect.ValueOf(*from), reflect.ValueOf(*to), func(field string) string {
		switch {
		case field == "VRID" && from.UseVMAC != nil && to.UseVMAC != nil:
			return "the virtual interface is recreated: the VIPs are briefly unavailable"
		case slices.Contains(restarts, field):
			return "the election restarts: the VIPs may have no owner for about " +
				fmt.Sprint(3*to.AdvertInt.V.Seconds()) + " s"
		case slices.Contains(foreign, field):
			return "causes no failover, but VRRP routers outside the cluster need the same change"
		case field == "Priority":
			if from.NoPreempt.V && to.NoPreempt.V {
				return "the new priority applies to the next election; the current owner keeps the VIPs " +
					"because of nopreempt"
			}
			return "the VIPs may move to another director"
		}
		return ""
	}, "VIPs", "ExcludedVIPs")
	d.vips(name, from, to)
}

func (d *differ) service(name string, from, to *config.VirtualServer) {
	switch {
	case from == to: // see config.Memo
		return
	case from == nil:
		d.add(Change{Op: "add", Kind: "service", Object: name,
			To: fmt.Sprintf("%d real servers", len(to.RealServers))})
		return
	case to == nil:
		d.add(Change{Op: "remove", Kind: "service", Object: name, Effect: "its connections break"})
		return
	}
	d.fields("service", name, reflect.ValueOf(from).Elem(), reflect.ValueOf(to).Elem(), func(field string) string {
		switch field {
		case "LBKind", "Tunnel":
			return "new connections use the new forwarding method; the real servers must be set up for it"
		case "LBAlgo", "Persistence", "PersistenceGranularity", "SchedFlags":
			return "changed in place, connections are kept"
		}
		return ""
	}, "RealServers", "Addr", "Port")
	match(from.RealServers, to.RealServers, func(r *config.RealServer) string {
		return name + ", real_server " + r.String()
	}, d.server)
}

func (d *differ) server(name string, from, to *config.RealServer) {
	switch {
	case from == nil:
		d.add(Change{Op: "add", Kind: "server", Object: name, To: fmt.Sprintf("weight %d", to.Weight.V)})
		return
	case to == nil:
		d.add(Change{Op: "remove", Kind: "server", Object: name, Effect: "its connections break"})
		return
	}
	d.fields("server", name, reflect.ValueOf(from).Elem(), reflect.ValueOf(to).Elem(), func(field string) string {
		if field == "Weight" {
			if to.Weight.V == 0 {
				return "it gets no new connections"
			}
			return "changed in place, connections are kept"
		}
		return ""
	}, "Checks", "Addr", "Port", "ConnectTimeout", "Retry", "DelayBeforeRetry", "DelayLoop", "Warmup",
		"Alpha", "VirtualHost")
	for i := range max(len(from.Checks), len(to.Checks)) {
		switch {
		case i >= len(from.Checks):
			d.add(Change{Op: "add", Kind: "check", Object: name + ", " + to.Checks[i].Kind})
		case i >= len(to.Checks):
			d.add(Change{Op: "remove", Kind: "check", Object: name + ", " + from.Checks[i].Kind})
		default:
			d.fields("check", name+", "+to.Checks[i].Kind, reflect.ValueOf(from.Checks[i]).Elem(),
				reflect.ValueOf(to.Checks[i]).Elem(), func(string) string { return "the check restarts" })
		}
	}
}

// settings compares what has no field of its own, as lines.
func settings(from, to *config.Config) (out []Change) {
	lines := func(list []config.Setting) []string {
		var l []string
		var walk func(prefix string, list []config.Setting)
		walk = func(prefix string, list []config.Setting) {
			for _, s := range list {
				text := strings.TrimSpace(s.Keyword + " " + strings.Join(s.Shown(), " "))
				if s.Owner != "" && prefix == "" && s.Block != "" {
					text = strings.SplitN(s.Block, ".", 2)[0] + " " + s.Owner + ", " + text
				}
				l = append(l, prefix+text)
				walk(prefix+text+", ", s.Items)
			}
		}
		walk("", list)
		return l
	}
	a, b := lines(from.Settings), lines(to.Settings)
	missing := func(op string, list, from []string) {
		from = slices.Sorted(slices.Values(from))
		for _, x := range list {
			if _, found := slices.BinarySearch(from, x); !found {
				out = append(out, Change{Op: op, Kind: "setting", Object: x})
			}
		}
	}
	missing("remove", a, b)
	missing("add", b, a)
	return out
}
