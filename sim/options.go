package sim

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/internal/timeline"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// Options describe a world.
type Options struct {
	scenario.World
	// Programs are directors that behave as another program does, see keepalived.go: Keepalived or
	// FRR by name.
	Programs map[string]string
	// NewMachine makes the machine that a director's process runs: node.NewElector.
	NewMachine func() Machine
}

// OptionsOf are the options that a directive asks for, with further directors that run something
// else.
func OptionsOf(c scenario.World, programs map[string]string) (Options, error) {
	opt := Options{World: c, Programs: map[string]string{}}
	for _, name := range slices.Concat(c.Keepalived, c.FRR) {
		if opt.Programs[name] = Keepalived; slices.Contains(c.FRR, name) {
			opt.Programs[name] = FRR
		}
		if slices.Contains(c.Keepalived, name) && slices.Contains(c.FRR, name) {
			return opt, fmt.Errorf("%s is listed in both keepalived= and frr=: remove it from one list", name)
		}
	}
	maps.Copy(opt.Programs, programs)
	return opt, nil
}

// Limits on the size of a world.
const (
	maxNodes   = 199
	maxClients = 50
	MaxServers = 30
	MaxLANs    = 64
)

// New builds a world in which every host is up and no director runs yet.
func New(opt Options) (*World, error) {
	opt.LANs = cmp.Or(opt.LANs, len(opt.Ifaces), 1)
	opt.Delay = cmp.Or(opt.Delay, wire.Range{Min: 50 * time.Microsecond, Max: 500 * time.Microsecond})
	if !opt.Net.IsValid() {
		opt.Net = netip.MustParsePrefix("10.0.0.0/24")
	}
	if opt.NewMachine == nil {
		opt.NewMachine = func() Machine { return node.NewElector() }
	}
	for _, name := range slices.Sorted(maps.Keys(opt.Programs)) {
		program := opt.Programs[name]
		if !slices.Contains(opt.Nodes, name) {
			return nil, fmt.Errorf("cannot run %s on %q: the directors are %s",
				program, name, strings.Join(opt.Nodes, ", "))
		}
		if program != Keepalived && program != FRR {
			return nil, fmt.Errorf("%s cannot run the program %q: expected %s or %s",
				name, program, Keepalived, FRR)
		}
	}
	for i, net := range opt.Nets {
		if net.Bits() != 24 || !net.Addr().Is4() {
			return nil, fmt.Errorf("net %v: expected an IPv4 /24 network", net)
		}
		if slices.Contains(opt.Nets[:i], net) {
			return nil, fmt.Errorf("net %v is used twice: each segment needs its own network", net)
		}
	}
	for i, net := range opt.Nets6 {
		if net.Bits() != 64 || !net.Addr().Is6() || net.Masked() != net {
			return nil, fmt.Errorf("nets6 %v: expected an IPv6 /64 network", net)
		}
		if slices.Contains(opt.Nets6[:i], net) {
			return nil, fmt.Errorf("nets6 %v is used twice: each segment needs its own network", net)
		}
	}
	var real []string
	var where []netip.Addr
	for _, word := range opt.Real {
		name, addr, err := realServer(word)
		if err != nil {
			return nil, err
		}
		real, where = append(real, name), append(where, addr)
	}
	switch names := slices.Concat(opt.Nodes, opt.Clients, real); {
	case len(opt.Nodes) == 0:
		return nil, fmt.Errorf("the \"world\" line needs at least one director in nodes=")
	case len(opt.Nodes) > maxNodes || len(opt.Clients) > maxClients:
		return nil, fmt.Errorf("the scenario has %d nodes and %d clients; the limits are %d nodes and %d clients",
			len(opt.Nodes), len(opt.Clients),
			maxNodes, maxClients)
	case opt.First < 0 || len(opt.Nodes)+opt.First > maxNodes:
		return nil, fmt.Errorf("first=%d is out of range for %d nodes: expected 0 to %d", opt.First, len(opt.Nodes),
			maxNodes-len(opt.Nodes))
	case len(real) > MaxServers:
		return nil, fmt.Errorf("%d real servers: expected at most %d", len(real), MaxServers)
	case opt.LANs < 1 || opt.LANs > MaxLANs:
		return nil, fmt.Errorf("%d lans: expected 1 to %d", opt.LANs, MaxLANs)
	case opt.Net.Bits() != 24 || !opt.Net.Addr().Is4():
		return nil, fmt.Errorf("net %v: expected an IPv4 /24", opt.Net)
	case len(opt.Nets) > 0 && len(opt.Nets) != opt.LANs || len(opt.Ifaces) > 0 && len(opt.Ifaces) != opt.LANs:
		return nil, fmt.Errorf("nets= and ifaces= need one entry per network segment (segments: %[3]d, "+
			"entries in nets=: %[1]d, entries in ifaces=: %[2]d)",
			len(opt.Nets),
			len(opt.Ifaces), opt.LANs)
	case len(opt.Nets6) > 0 && len(opt.Nets6) != opt.LANs:
		return nil, fmt.Errorf("nets6= must have one entry per network segment (segments: %[2]d, entries: %[1]d)",
			len(opt.Nets6), opt.LANs)
	default:
		slices.Sort(names)
		if d := slices.Compact(slices.Clone(names)); len(d) != len(names) {
			return nil, fmt.Errorf("duplicate host name in %v", names)
		}
	}
	w := &World{opt: opt, chance: wire.NewStream(opt.Seed, "world"), spread: map[string]time.Duration{}}
	w.sched = sched.New(opt.Seed, opt.Shuffle, func(text string) { w.note("", EventViolation, text) })
	w.log, w.history = journal.New(w.sched), timeline.NewRecorder(w.sched.Now)
	w.net = kernel.NewNetwork(opt.Seed, w.sched, w.log, func() { w.check.Look() })
	for i := range opt.LANs {
		w.net.LANs = append(w.net.LANs, wire.NewLAN(fmt.Sprintf("lan%d", i), opt.Seed, opt.Delay))
	}
	for i, number := range numbers(opt.Nodes, maxNodes-opt.First) {
		w.addHost(opt.Nodes[i], w.interfaces(opt.Nodes[i], byte(opt.First+number)), true, false)
	}
	for i, number := range numbers(opt.Clients, maxClients) {
		w.addHost(opt.Clients[i], w.interfaces(opt.Clients[i], byte(200+number)), false, false)
	}
	for i, number := range numbers(real, MaxServers) {
		if err := w.addServer(real[i], byte(220+number), where[i]); err != nil {
			return nil, err
		}
	}
	var views []*invariant.Host
	for _, h := range w.hosts {
		views = append(views, h.d.view)
	}
	w.check = invariant.New(worldView{w}, views)
	return w, w.checkAddrs()
}

// numbers are what addresses are made of: the digits at the end of each name, so that a capture
// reads itself, or, if a name has none or two have the same, the order.
func numbers(names []string, most int) []int {
	list := make([]int, len(names))
	for i, name := range names {
		n, err := strconv.Atoi(name[len(strings.TrimRight(name, "0123456789")):])
		if err != nil || n < 1 || n > most || slices.Contains(list[:i], n) {
			for k := range list {
				list[k] = k + 1
			}
			return list
		}
		list[i] = n
	}
	return list
}

// realServer is a host of the option Real: NAME or NAME@ADDRESS.
func realServer(word string) (name string, addr netip.Addr, err error) {
	name, text, given := strings.Cut(word, "@")
	if !given {
		return name, addr, nil
	}
	if addr, err = scenario.ParseAddr(text); err != nil {
		return "", addr, fmt.Errorf("real server %s: %w", name, err)
	}
	return name, addr, nil
}

// cardName is what a card of Options.Ifaces is called on a host: "eth0/d2:ens3" is ens3 on d2 and
// eth0 elsewhere.
func cardName(text, host string) string {
	names := strings.Split(text, "/")
	for _, n := range names[1:] {
		if own, ok := strings.CutPrefix(n, host+":"); ok {
			return own
		}
	}
	return names[0]
}

// checkAddrs reports an entry of Options.Addrs that no card has taken, and an address that two
// hosts have.
func (w *World) checkAddrs() error {
	for _, text := range w.opt.Addrs {
		word := strings.Split(text, "/")
		if len(word) != 3 {
			return fmt.Errorf("addrs %q: expected HOST/INTERFACE/ADDRESS, such as d1/eth0/10.0.0.7", text)
		}
		a, err := scenario.ParseAddr(word[2])
		if err != nil {
			return fmt.Errorf("addrs %q: %w", text, err)
		}
		h := w.Host(word[0])
		if h == nil || h.k.NIC(word[1]) == nil || !h.k.NIC(word[1]).Has(a) {
			return fmt.Errorf("addrs %q: there is no host %s with an interface %s", text, word[0], word[1])
		}
	}
	owner := map[netip.Addr]string{}
	for _, h := range w.hosts {
		for _, n := range h.k.NICs() {
			for _, p := range n.Own() {
				if other := owner[p.Addr()]; other != "" && other != h.Name {
					return fmt.Errorf("%s and %s both have the address %v", other, h.Name, p.Addr())
				}
				owner[p.Addr()] = h.Name
			}
		}
	}
	return nil
}

// near lists the addresses that other hosts have on a card's segment and that no net of the card
// has.
func (w *World) near(h *Host, n *kernel.NIC) (list []netip.Prefix) {
	for _, other := range w.hosts {
		if other == h {
			continue
		}
		for _, p := range other.k.NICs()[n.Segment].More {
			if !n.Source(p.Addr()).IsValid() {
				list = append(list, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
			}
		}
	}
	return list
}

// interfaces returns a host's NICs. number is the last byte of its addresses.
func (w *World) interfaces(host string, number byte) (list []kernel.Interface) {
	for i := range w.net.LANs {
		n := kernel.Interface{Name: fmt.Sprintf("eth%d", i), MAC: wire.MAC{2, 0, 0, 0, byte(i), number}}
		net := w.opt.Net.Addr().As4()
		net[2] += byte(i)
		if len(w.opt.Nets) > 0 {
			net = w.opt.Nets[i].Masked().Addr().As4()
		}
		net[3] = number
		n.Base = netip.PrefixFrom(netip.AddrFrom4(net), 24)
		if len(w.opt.Ifaces) > 0 {
			n.Name = cardName(w.opt.Ifaces[i], host)
		}
		if len(w.opt.Nets6) > 0 {
			six := w.opt.Nets6[i].Addr().As16()
			six[15] = number
			n.IPv6 = netip.PrefixFrom(netip.AddrFrom16(six), 64)
		}
		for _, text := range w.opt.Addrs {
			own, ok := strings.CutPrefix(text, host+"/"+n.Name+"/")
			switch a, err := netip.ParseAddr(own); {
			case !ok || err != nil: // reported by checkAddrs
			case n.Base.Contains(a):
				n.Base = netip.PrefixFrom(a, n.Base.Bits())
			case n.IPv6.Contains(a):
				n.IPv6 = netip.PrefixFrom(a, n.IPv6.Bits())
			case a.Is4():
				n.More = append(n.More, netip.PrefixFrom(a, 24))
			default:
				n.More = append(n.More, netip.PrefixFrom(a, 64))
			}
		}
		list = append(list, n)
	}
	return list
}

// addServer adds a real server. at, if valid, replaces its default address.
func (w *World) addServer(name string, number byte, at netip.Addr) error {
	nics, found := w.interfaces(name, number), !at.IsValid()
	for i := range nics {
		n := &nics[i]
		if n.Base.Contains(at) {
			n.Base, found = netip.PrefixFrom(at, n.Base.Bits()), true
		}
		for _, other := range w.hosts {
			if other.k.Local(n.Base.Addr()) {
				return fmt.Errorf("%s and %s both have the address %v: choose another with real=(%s@ADDRESS)",
					other.Name, name, n.Base.Addr(), name)
			}
		}
	}
	if !found {
		return fmt.Errorf("real server %s: %v is not in any of the simulated networks", name, at)
	}
	w.addHost(name, nics, false, true)
	return nil
}

// ConfError says what is wrong in the configuration that a directive has as input. Lines count from
// the first line of the input.
type ConfError struct {
	Node        string
	Diagnostics []config.Diagnostic // errors only, at least one
}

func (e *ConfError) Error() string {
	var all []string
	for _, due := range e.Diagnostics {
		text := fmt.Sprintf("line %d of the configuration, column %d: %s: %s",
			due.Line, due.Column, due.Keyword, due.Message)
		if due.Hint != "" {
			text += " (" + due.Hint + ")"
		}
		all = append(all, text)
	}
	return fmt.Sprintf("%s is not valid on %s: %s", ConfName, e.Node, strings.Join(all, "; "))
}

// InputAt is where the input is wrong: an unknown keyword first, since what is missing is missing
// because of it.
func (e *ConfError) InputAt() (line, column int) {
	i := slices.IndexFunc(e.Diagnostics, func(due config.Diagnostic) bool {
		return due.Code == "unknown-keyword"
	})
	due := e.Diagnostics[max(i, 0)]
	return int(due.Line), int(due.Column)
}

// ConfName is what a scenario's configuration is called in diagnostics.
const ConfName = "keepalived.conf"

func (w *World) readConf(node, input string) (*config.Config, error) {
	return ReadConf(node, input, len(w.opt.Nets6) > 0)
}

// rendered reads a configuration for several directors.
func (s *Session) rendered(c scenario.Conf) ([]*Host, []*config.Config, error) {
	hosts, err := s.hosts(c.Nodes)
	if err != nil {
		return nil, nil, err
	}
	confs := make([]*config.Config, len(hosts))
	for i, h := range hosts {
		if !h.director {
			return nil, nil, fmt.Errorf("%s is not a director", h.Name)
		}
		if confs[i], err = s.w.readConf(h.Name, c.Text); err != nil {
			return nil, nil, err
		}
	}
	return hosts, confs, nil
}

// ReadConf reads a configuration as a node does; v6 says whether its world has IPv6.
func ReadConf(node, input string, v6 bool) (*config.Config, error) {
	c, diags := config.Parse(ConfName, config.Files{ConfName: input}, config.Options{ConfigID: node})
	bad := &ConfError{Node: node}
	for _, due := range diags {
		if due.Severity == config.Error {
			bad.Diagnostics = append(bad.Diagnostics, due)
		}
	}
	switch {
	case len(bad.Diagnostics) > 0:
		return nil, bad
	case len(c.Instances)+len(c.Cluster.ActiveVIPs()) == 0:
		return nil, fmt.Errorf("there is no vrrp_instance for %s, so there is no VIP to simulate", node)
	}
	unsupported := func(d config.Diagnostic) error {
		d.Severity = config.Error
		return &ConfError{Node: node, Diagnostics: []config.Diagnostic{d}}
	}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			if a.Prefix.Addr().Is6() && !v6 {
				return nil, unsupported(config.Diagnostic{Pos: a.Pos, Keyword: "virtual_ipaddress",
					Message: fmt.Sprintf("%v: the simulated network has no IPv6", a.Prefix),
					Hint:    "add nets6=(2001:db8::/64) to the scenario's \"world\" line"})
			}
		}
	}
	for _, v := range c.VirtualServers {
		if v.Addr.V.Is6() {
			return nil, unsupported(config.Diagnostic{Pos: v.Addr.Pos, Keyword: "virtual_server",
				Message: fmt.Sprintf("%v: the simulator balances IPv4 only", v.Addr.V)})
		}
	}
	return c, nil
}
