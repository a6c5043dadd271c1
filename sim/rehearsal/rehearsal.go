package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/sim"
)

// File is a keepalived.conf of an operator, as [For] takes it.
type File struct {
	Node   string // the director that has it; empty: every one
	Path   string // what Source calls it
	Source config.Source
}

// Plan is what can happen to the directors of an operator's files, a scenario each.
type Plan struct {
	Cases []Case
	Head  []string // what must be known to read the results, a sentence each
	names []string // of the directors
}

// operator writes scenarios for the files of one.
type operator struct {
	same     bool // one file was played for all directors, and nothing in it tells them apart
	nodes    []*member
	segments []*segment
	vips     []*ownVIP
	servers  []netip.Addr
	service  string // ADDRESS:PORT that a client can connect to; empty: none
	victim   string // one of its real servers
	unserved string // why there is none, if there are services
	checked  bool   // the real server that fails has a check
	only     bool   // and the service has no other real server
	connects bool   // and all of its checks are TCP_CHECKs
	world    string
	head     []string
}

// member is a director.
type member struct {
	name string
	text string // its file, without conditions, variables and includes
	conf *config.Config
	was  *config.Config        // what it ran before, see Compare; else nil
	left []config.Diagnostic   // errors of the file that do not keep it from being played
	gone []string              // scripts that are tracked and not defined
	own  map[string]netip.Addr // addresses that the files say it has, by interface
	addr netip.Addr            // the first that adverts come from
	// status is what its instances come to when all is well.
	status map[string]node.InstanceStatus
}

func (m *member) instance(name string) *config.Instance {
	i := slices.IndexFunc(m.conf.Instances, func(i *config.Instance) bool { return i.Name == name })
	if i < 0 {
		return nil
	}
	return m.conf.Instances[i]
}

// For writes the scenarios that an operator wants to see before a configuration goes live:
// for each thing that can happen to the owner of a VIP, whoever that is, who takes over and how
// long a client goes without. One file is for all directors, which are nodes, or those that its
// @NAME lines name, or as many as its addresses say; several are for one each. Interfaces, subnets
// and addresses are those of the files. The last parameter is ignored: every backend runs the same
// scenarios.
func For(files []File, nodes []string, _ bool) (*Plan, error) {
	o := &operator{}
	if err := o.read(files, nodes); err != nil {
		return nil, err
	}
	o.findAddresses()
	if err := o.layOut(); err != nil {
		return nil, err
	}
	if err := o.look(); err != nil {
		return nil, err
	}
	return &Plan{Cases: o.cases(), Head: o.head, names: o.names()}, nil
}

func (o *operator) say(format string, args ...any) {
	o.head = append(o.head, fmt.Sprintf(format, args...))
}

// read makes the directors of files and names.
func (o *operator) read(files []File, nodes []string) error {
	if len(files) > 1 || files[0].Node != "" {
		for _, f := range files {
			if err := o.add(f, f.Node); err != nil {
				return err
			}
		}
		if len(files) > 1 {
			o.compare("")
			return nil
		}
	} else {
		f := files[0]
		if len(nodes) == 0 {
			_, _, nodes = config.LintTree(f.Path, f.Source, config.Options{})
		}
		for _, n := range nodes {
			if err := o.add(f, n); err != nil {
				return err
			}
		}
	}
	if len(o.nodes) == 0 {
		if err := o.add(files[0], "d1"); err != nil {
			return err
		}
	}
	if len(o.nodes) == 1 {
		other := "d2"
		if o.nodes[0].name != "d1" {
			other = o.nodes[0].name + "-peer"
		}
		if err := o.add(files[0], other); err != nil {
			return err
		}
	}
	o.compare(files[0].Path)
	return nil
}

// add reads a file as a director does.
func (o *operator) add(f File, node string) error {
	m := &member{name: node, own: map[string]netip.Addr{}}
	_, found := config.Parse(f.Path, f.Source, config.Options{ConfigID: node})
	if unread := config.Unread(found); unread != nil {
		return refusal(node, unread)
	}
	text, _ := config.Print(f.Path, f.Source, config.Options{ConfigID: node},
		config.PrintOptions{ShowSecrets: true})
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, d := range found {
		if d.Code == "unknown-script" && d.Name != "" {
			m.gone = append(m.gone, d.Name)
		}
	}
	for {
		m.text = strings.Join(lines, "\n")
		var bad *sim.ConfError
		conf, err := sim.ReadConf(node, m.text, true)
		switch {
		case err != nil && !errors.As(err, &bad) && found.Count(config.Error) > 0:
			return refusal(node, found)
		case err != nil && !errors.As(err, &bad):
			return fmt.Errorf("%s: %w", f.Path, err)
		}
		if bad == nil {
			m.conf = conf
			o.refused(f.Path, found)
			break
		}
		d := bad.Diagnostics[0]
		if !leavable(d, lines) {
			return refusal(node, found)
		}
		lines = without(lines, int(d.Line)-1)
		m.left = append(m.left, d)
	}
	o.nodes = append(o.nodes, m)
	return o.omitBGP(f.Path, m.conf)
}

// omitBGP says that the cases have no router. It returns an error if that leaves nothing to simulate.
func (o *operator) omitBGP(path string, c *config.Config) error {
	const remedy = `To simulate BGP, copy the built-in scenario "active-active" or "bgp-owner" and put ` +
		`your configuration into the copy (see docs/reference/scenarios.md)`
	const note = "BGP sessions, routes and active_active VIPs are not covered by these cases. " + remedy + "."
	if len(c.Instances) == 0 {
		return fmt.Errorf("%s: all VIPs are active_active, and the failure simulations cover "+
			"only VRRP. %s", path, remedy)
	}
	if c.Cluster.BGP != nil && !slices.Contains(o.head, note) {
		o.say(note)
	}
	return nil
}

// refusal has the errors for which a file cannot be played.
func refusal(node string, found config.Diagnostics) error {
	return &sim.ConfError{Node: node, Diagnostics: slices.DeleteFunc(found,
		func(d config.Diagnostic) bool { return d.Severity != config.Error })}
}

// refused says that the daemon does not take a file that the simulator plays.
func (o *operator) refused(path string, found config.Diagnostics) {
	var about []string
	for _, d := range found {
		if d.Severity == config.Error && !slices.Contains(about, d.Keyword) {
			about = append(about, d.Keyword)
		}
	}
	if len(about) == 0 {
		return
	}
	text := fmt.Sprintf(`clusterd would reject %s because of errors in its settings (keywords: %s). The `+
		`file is simulated anyway. For details, run "clusterctl check".`,
		path, listed(about))
	if !slices.Contains(o.head, text) {
		o.say("%s", text)
	}
}

// leavable reports whether elections are the same without the statement that an error is about:
// keepalived ignores it, or it belongs to a virtual_server.
func leavable(d config.Diagnostic, lines []string) bool {
	if d.Line < 1 || int(d.Line) > len(lines) {
		return false
	}
	if d.Code == "unknown-keyword" || d.Keyword == "state" {
		return true
	}
	top := d.Line - 1
	for top > 0 && strings.HasPrefix(lines[top], " ") {
		top--
	}
	return strings.HasPrefix(lines[top], "virtual_server")
}

// without takes out the statement that begins in a line, with its block.
func without(lines []string, at int) []string {
	end := at + 1
	if strings.HasSuffix(lines[at], "{") {
		indent := lines[at][:len(lines[at])-len(strings.TrimLeft(lines[at], " "))]
		for end < len(lines) && lines[end] != indent+"}" {
			end++
		}
		end++
	}
	return slices.Delete(slices.Clone(lines), at, min(end, len(lines)))
}

// compare says when the files of all directors are the same, and makes those of the others out of
// one that has its director's own address.
func (o *operator) compare(path string) {
	first := o.nodes[0]
	same := !slices.ContainsFunc(o.nodes, func(m *member) bool { return m.text != first.text })
	if !same {
		return
	}
	o.same = path != ""
	if o.same && o.mirror() {
		return
	}
	master := ""
	if slices.ContainsFunc(first.conf.Instances,
		func(i *config.Instance) bool { return strings.EqualFold(i.State.V, "MASTER") }) {
		master = " They all start as MASTER."
	}
	remedy := ""
	if o.same {
		remedy = " If each director has its own file, pass them all: --conf d1=FILE --conf d2=FILE."
	}
	o.say("All directors read the same file, so their priorities are equal and none is preferred.%s%s",
		master, remedy)
}

// mirror takes a file with unicast_peer for that of the first director. The others have the same
// one with the addresses exchanged.
func (o *operator) mirror() bool {
	first := o.nodes[0]
	taken := addressesIn(first.text)
	sole := false               // an address of its own, and no peer is named
	var pairs [][2][]netip.Addr // own address and peers, of each instance
	most := 0
	for _, i := range first.conf.Instances {
		if i.McastSrcIP.V.IsValid() && len(i.UnicastPeers) == 0 {
			pairs, sole = append(pairs,
				[2][]netip.Addr{{i.McastSrcIP.V}, {free(netOf(i.McastSrcIP.V), 1, taken)}}), true
		}
		if len(i.UnicastPeers) == 0 {
			continue
		}
		var peers []netip.Addr
		own := cmp.Or(i.UnicastSrcIP.V, i.McastSrcIP.V)
		for _, p := range i.UnicastPeers {
			if p.Addr != own && !slices.Contains(peers, p.Addr) {
				peers = append(peers, p.Addr)
			}
		}
		if len(peers) == 0 {
			continue
		}
		if !own.IsValid() {
			own = free(netOf(peers[0]), 1, taken)
		}
		first.own[i.Interface.V] = own
		pairs, most = append(pairs, [2][]netip.Addr{{own}, peers}), max(most, len(peers))
	}
	if sole {
		most = max(most, 1)
	}
	if most == 0 {
		return false
	}
	for len(o.nodes) <= most {
		m := *first
		m.name = fmt.Sprintf("d%d", len(o.nodes)+1)
		o.nodes = append(o.nodes, &m)
	}
	o.nodes = o.nodes[:most+1]
	for k, m := range o.nodes[1:] {
		swap := map[netip.Addr]netip.Addr{}
		for _, p := range pairs {
			if k < len(p[1]) {
				swap[p[0][0]], swap[p[1][k]] = p[1][k], p[0][0]
			}
		}
		m.own = map[string]netip.Addr{}
		m.text = exchange(first.text, swap)
		if conf, err := sim.ReadConf(m.name, m.text, true); err == nil {
			m.conf = conf
		}
	}
	o.say("The file is written for the director at %v. The simulator derives the other directors' files "+
		"by swapping the unicast addresses. To use their real files, pass --conf "+
		"d1=FILE --conf d2=FILE.", pairs[0][0][0])
	return true
}

// findAddresses finds the addresses that directors have: those they send from, and those where
// their peers look for them.
func (o *operator) findAddresses() {
	for _, m := range o.nodes {
		for _, i := range m.conf.Instances {
			if own := cmp.Or(i.UnicastSrcIP.V, i.McastSrcIP.V); own.IsValid() {
				m.own[i.Interface.V] = own
				continue
			}
			if len(i.UnicastPeers) == 0 || m.own[i.Interface.V].IsValid() {
				continue
			}
			var left []netip.Addr
			for _, other := range o.nodes {
				if t := other.instance(i.Name); other != m && t != nil {
					for _, p := range t.UnicastPeers {
						if !slices.Contains(left, p.Addr) && !slices.ContainsFunc(i.UnicastPeers,
							func(q config.Peer) bool { return q.Addr == p.Addr }) {
							left = append(left, p.Addr)
						}
					}
				}
			}
			if len(left) == 1 {
				m.own[i.Interface.V] = left[0]
			}
		}
	}
}

// longest is the longest of spans within a time.
func longest(spans []sim.Span, from, to time.Duration) (d time.Duration) {
	for _, s := range spans {
		d = max(d, min(s.To, to)-max(s.From, from))
	}
	return d
}

// listed names some of many.
func listed(names []string) string {
	if len(names) > 2 {
		return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
	}
	return strings.Join(names, " and ")
}

// short is a duration to a tenth of a second.
func short(d time.Duration) string {
	return fmt.Sprintf("%.1fs", d.Round(100*time.Millisecond).Seconds())
}
