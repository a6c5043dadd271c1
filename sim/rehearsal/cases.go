package rehearsal

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/sim"
	"quorate/sim/internal/invariant"
	"quorate/sim/scenario"
	"quorate/vrrp"
)

// Case is a scenario made for an operator's own configuration. Judge says what came of it.
type Case struct {
	Name string
	Text string
	// Why, if not empty, says why it cannot be played; then there is no Text.
	Why string
	// Wrong, if not empty, is what is wrong without playing anything.
	Wrong string

	o       *operator
	phases  []phase
	untried int // further owners and interfaces
}

// phase is a fault and what follows until everything is repaired.
type phase struct {
	kind    kind
	did     string // to the owner, whose name replaces the %s
	text    string // directives
	vips    []netip.Addr
	states  []string // instances without a VIP
	victim  string   // their owner
	tracker string   // what is failing, as the case is called
	bound   time.Duration
	// worst is how long the others wait for adverts of the owner, advert how far apart those are:
	// a fault right behind one takes that much longer.
	worst, advert time.Duration
	// fast: the fault silences the owner's host, and an instance has fast takeover, which needs a cluster.
	fast bool
	// promotes: the database makes another director the primary.
	promotes bool
}

// kind says what must come of a phase.
type kind uint8

const (
	_       kind = iota
	begins       // nothing: who owns what
	moves        // the VIP goes to another director
	hangs        // it does, while the kernel of the old owner runs
	deaf         // the others do not hear its owner
	apart        // the same, but each client reaches one of them only
	returns      // everybody is gone for a moment
	serves       // it stays, and a real server is gone
	unheard      // no real server is left
)

// settle is how long directors have to agree on owners, and to go back to the better one.
const settle = time.Minute

// opening makes the world and gives every director its file. All start at the same instant, which
// is the hardest election: directors of equal priority become MASTER together. Where they need to
// ask each other they are a cluster.
func (o *operator) opening(cluster bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n%s\n\n", o.world, scenario.Rule)
	if cluster {
		b.WriteString(o.push())
	}
	late := time.Duration(0)
	for _, m := range o.nodes {
		if !cluster {
			b.WriteString(directive("conf " + m.name + "\n" + m.text))
		}
		late = max(late, m.conf.Global.StartupDelay.V, m.conf.Global.DelayAfterBoot.V)
	}
	return b.String() + directive(runs(settle+late)...)
}

func directive(lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "%s\n%s\n\n", line, scenario.Rule)
	}
	return b.String()
}

// runs lets time pass, in pieces that can be played in real time.
func runs(d time.Duration) (lines []string) {
	for ; d > 0; d -= 2 * time.Minute {
		lines = append(lines, "run "+min(d, 2*time.Minute).String())
	}
	return lines
}

// look plays the beginning, to learn who owns what when all is well.
func (o *operator) look() error {
	sc, err := scenario.Parse("start", o.opening(false))
	if err != nil {
		return err
	}
	s := &sim.Session{}
	if _, err := s.Play(sc, nil); err != nil {
		return err
	}
	for _, m := range o.nodes {
		m.status = map[string]node.InstanceStatus{}
		for _, st := range s.World().Host(m.name).Status() {
			m.status[st.Name] = st
		}
	}
	return nil
}

// masters are the directors that are MASTER of an instance when all is well.
func (o *operator) masters(instance string) (list []*member) {
	for _, m := range o.nodes {
		if m.status[instance].State == vrrp.Master.String() {
			list = append(list, m)
		}
	}
	return list
}

// flock are instances that one director owns.
type flock struct {
	owner     *member
	instances []*config.Instance
}

// flocks lists them, by owner and, if that is wanted, by interface. Instances that do not have
// exactly one owner are left out.
func (o *operator) flocks(only func(*member, *config.Instance) bool, apart bool) (list []*flock) {
	for _, m := range o.nodes {
		for _, i := range m.conf.Instances {
			if owners := o.masters(i.Name); len(owners) != 1 || owners[0] != m || !only(m, i) {
				continue
			}
			k := slices.IndexFunc(list, func(f *flock) bool {
				return f.owner == m && (!apart || f.instances[0].Interface.V == i.Interface.V)
			})
			if k < 0 {
				list = append(list, &flock{owner: m})
				k = len(list) - 1
			}
			list[k].instances = append(list[k].instances, i)
		}
	}
	return list
}

// maxPhases bounds how many owners or interfaces a case goes through.
const maxPhases = 16

// phase writes what is done to the owner of a flock. text has %s for it.
func (o *operator) phase(k kind, f *flock, did, text string) phase {
	p := phase{kind: k, did: did, victim: f.owner.name, bound: 10 * time.Second}
	for _, i := range f.instances {
		p.bound, p.advert = max(p.bound, invariant.MasterDown(i)+10*time.Second), max(p.advert, i.AdvertInt.V)
		for _, m := range o.nodes {
			if other := m.instance(i.Name); m != f.owner && other != nil {
				p.worst = max(p.worst, invariant.MasterDownAt(other, m.status[i.Name].Priority))
			}
		}
		vips := o.namedVIPs(i)
		if len(vips) == 0 {
			p.states = append(p.states, i.Name)
		}
		p.vips = append(p.vips, vips...)
	}
	p.bound = p.bound.Round(time.Second)
	who := f.owner.name
	if len(p.vips) > 0 {
		who = "@" + p.vips[0].String()
	}
	p.text = strings.ReplaceAll(text, "%s", who)
	return p
}

// silence marks a phase in which the owner's host stops answering. The advert phase has no effect on
// fast takeover, so there is no worst case to report.
func (p *phase) silence(f *flock) {
	fast := func(i *config.Instance) bool { return f.owner.conf.Timing(i).DeadInterval > 0 }
	if p.fast = slices.ContainsFunc(f.instances, fast); p.fast {
		p.did += " (fast takeover)"
	}
	if !slices.ContainsFunc(f.instances, func(i *config.Instance) bool { return !fast(i) }) {
		p.worst = 0
	}
}

// cases writes one scenario per fault.
func (o *operator) cases() (list []Case) {
	everything := func(*member, *config.Instance) bool { return true }
	add := func(name string, phases ...phase) {
		if len(phases) == 0 {
			list = append(list, Case{Name: name, o: o,
				Why: "this case needs a VIP with exactly one owner before the fault, and there is none"})
			return
		}
		list = append(list, o.scenario(name, phases))
	}
	each := func(name string, k kind, apart bool, did, text string) {
		var phases []phase
		for _, f := range o.flocks(everything, apart) {
			iface := f.instances[0].Interface.V
			p := o.phase(k, f, strings.ReplaceAll(did, "IFACE", iface),
				strings.ReplaceAll(text, "IFACE", iface))
			if name == "owner-crash" || name == "owner-link" || name == "partition" {
				p.silence(f)
				o.promote(&p, f)
			}
			phases = append(phases, p)
		}
		add(name, phases...)
	}
	all, good := &flock{owner: o.nodes[0]}, &flock{owner: o.nodes[0]}
	for _, m := range o.nodes {
		for _, i := range m.conf.Instances {
			if slices.ContainsFunc(all.instances, func(j *config.Instance) bool { return j.Name == i.Name }) {
				continue
			}
			all.instances = append(all.instances, i)
			if len(o.masters(i.Name)) == 1 {
				good.instances = append(good.instances, i)
			}
		}
	}
	add("start", o.phase(begins, all, "", ""))
	each("owner-crash", moves, false, "%s loses power", "crash %s")
	each("owner-stop", moves, false, "the daemon on %s is stopped", "stop %s")
	each("owner-link", moves, true, "IFACE on %s loses its link", "nic %s down IFACE")
	each("owner-hang", hangs, false, "the daemon on %s hangs", "pause %s")
	each("partition", apart, false, "%s is cut off from all other hosts", "split {%s}/{*}")
	each("deaf-backup", deaf, false, "adverts from %s are lost", "cut %s>* proto=vrrp")
	list = append(list, o.trackers()...)
	if o.unserved != "" {
		for _, name := range []string{"server-refuses", "server-hangs", "servers-gone"} {
			list = append(list, Case{Name: name, o: o, Why: o.unserved})
		}
	}
	if o.service != "" {
		f := &flock{owner: o.nodes[0]}
		for _, i := range f.owner.conf.Instances {
			if vip, _, _ := strings.Cut(o.service, ":"); i.Has(netip.MustParseAddr(vip)) {
				f.instances = append(f.instances, i)
			}
		}
		long := 10 * time.Second
		for _, v := range o.nodes[0].conf.VirtualServers {
			for _, r := range v.RealServers {
				for _, c := range r.Checks {
					long = max(long, invariant.CheckTime(c).Round(time.Second))
				}
			}
		}
		server := func(name string, k kind, did, text string) {
			p := o.phase(k, f, did, text)
			p.bound = max(p.bound, long)
			add(name, p)
		}
		server("server-refuses", serves, "a real server refuses connections", "server "+o.victim+" refuse")
		server("server-hangs", serves, "a real server hangs", "server "+o.victim+" hang")
		if slices.ContainsFunc(o.nodes[0].conf.VirtualServers,
			func(v *config.VirtualServer) bool { return v.SorryServer != nil }) {
			list = append(list,
				Case{Name: "servers-gone", o: o, Why: "sorry servers are not simulated"})
		} else {
			server("servers-gone", unheard, "all real servers lose power",
				"crash "+strings.Join(o.serverNames(), " "))
		}
	}
	if len(good.instances) == 0 {
		add("reboot-storm")
		return list
	}
	add("reboot-storm", o.phase(returns, good, "all directors lose power for 5 s", o.reboot("run 5s")))
	return list
}

// reboot takes the power of all directors away and gives it back, after what happens between.
func (o *operator) reboot(between ...string) string {
	all := strings.Join(o.names(), " ")
	lines := slices.Concat([]string{"crash " + all}, between, []string{"start " + all})
	return strings.TrimSuffix(directive(lines...), "\n"+scenario.Rule+"\n\n")
}

// trackers are the cases of scripts, processes and interfaces that instances track.
func (o *operator) trackers() (list []Case) {
	type tracker struct{ name, did, text string }
	var all []tracker
	tracks := func(m *member, i *config.Instance, t tracker) bool {
		_, name, _ := strings.Cut(t.name, "-")
		has := func(scripts, processes []config.Track, ifaces []config.Value[string]) bool {
			named := func(t config.Track) bool { return t.Name == name }
			return strings.HasPrefix(t.name, "script-") && slices.ContainsFunc(scripts, named) ||
				strings.HasPrefix(t.name, "process-") && slices.ContainsFunc(processes, named) ||
				strings.HasPrefix(t.name, "link-") && slices.ContainsFunc(ifaces,
					func(v config.Value[string]) bool { return v.V == name })
		}
		if has(i.TrackScripts, i.TrackProcesses, slices.Concat(i.TrackIfaces, tracked(i.WeightedIfaces))) {
			return true
		}
		return slices.ContainsFunc(m.conf.SyncGroups, func(g *config.SyncGroup) bool {
			return slices.ContainsFunc(g.Members,
				func(v config.Value[string]) bool { return v.V == i.Name }) && has(g.TrackScripts,
				g.TrackProcesses, tracked(g.TrackIfaces))
		})
	}
	note := func(t tracker) {
		if !slices.Contains(all, t) {
			all = append(all, t)
		}
	}
	for _, m := range o.nodes {
		for _, s := range m.conf.Scripts {
			note(tracker{"script-" + s.Name, path.Base(s.Name) + " fails on %s", "script %s " + s.Name +
				" exit=1"})
		}
		for _, p := range m.conf.TrackProcesses {
			note(tracker{"process-" + p.Name, p.Name + " exits on %s", "track %s " + p.Name + " count=0"})
		}
		for _, f := range m.conf.TrackFiles {
			if c := "file-" + f.Name; !slices.ContainsFunc(list,
				func(other Case) bool { return other.Name == c }) {
				list = append(list, Case{Name: c, o: o, Why: "the contents of the track_file " + f.File.V +
					` are unknown; to test a value, write a scenario with the "track" verb`})
			}
		}
		for _, i := range m.conf.Instances {
			for _, t := range slices.Concat(i.TrackIfaces, tracked(i.WeightedIfaces)) {
				if t.V != i.Interface.V {
					note(tracker{"link-" + t.V, t.V + " on %s loses its link", "nic %s down " + t.V})
				}
			}
		}
		for _, name := range m.gone {
			if c := "script-" + name; !slices.ContainsFunc(list,
				func(other Case) bool { return other.Name == c }) {
				list = append(list,
					Case{Name: c, o: o, Wrong: "track_script lists " + name + ", but no vrrp_script has " +
						"that name, so the entry has no effect"})
			}
		}
	}
	for _, t := range all {
		uses := false
		for _, m := range o.nodes {
			uses = uses || slices.ContainsFunc(m.conf.Instances,
				func(i *config.Instance) bool { return tracks(m, i, t) })
		}
		if !uses {
			what, name, _ := strings.Cut(t.name, "-")
			list = append(list, Case{Name: t.name, o: o, Wrong: fmt.Sprintf("no vrrp_instance tracks %s, "+
				"so its failure has no effect. Add %s to track_%s", name, name, what)})
			continue
		}
		if script, is := strings.CutPrefix(t.name, "script-"); is &&
			slices.ContainsFunc(o.nodes, func(m *member) bool { return m.conf.MarksPrimary(script) }) {
			list = append(list, o.switchover(t.name, script))
			continue
		}
		var phases []phase
		for _, f := range o.flocks(func(m *member, i *config.Instance) bool { return tracks(m, i, t) },
			false) {
			p := o.phase(moves, f, t.did, t.text)
			p.tracker, p.bound = t.name, p.bound+f.owner.detects(t.name)
			phases = append(phases, p)
		}
		if len(phases) == 0 {
			_, name, _ := strings.Cut(t.name, "-")
			list = append(list, Case{Name: t.name, o: o, Why: "every VIP that tracks " + name +
				" already has several owners, or none, before the fault"})
			continue
		}
		list = append(list, o.scenario(t.name, phases))
	}
	return list
}

// detects returns how long a director may take to notice that a tracker fails.
func (m *member) detects(tracker string) time.Duration {
	for _, s := range m.conf.Scripts {
		if "script-"+s.Name == tracker {
			return (time.Duration(s.Fall.V)*s.Interval.V + cmp.Or(s.Timeout.V, s.Interval.V)).Round(time.Second)
		}
	}
	return 0
}

// scenario writes a case with its phases.
func (o *operator) scenario(name string, phases []phase) Case {
	untried := max(0, len(phases)-maxPhases)
	phases = phases[:len(phases)-untried]
	var b strings.Builder
	asks := slices.ContainsFunc(phases, func(p phase) bool { return p.kind == deaf || p.fast })
	b.WriteString("# Generated from your configuration.\n" + o.opening(asks))
	every := ""
	if len(o.vips) > 4 {
		every = " every=100ms"
	}
	var asked []string // of many VIPs one of each instance, as they move together
	for _, v := range o.vips {
		if v.asked && !v.mute && (len(o.vips) <= 16 || !slices.Contains(asked, v.instance)) {
			b.WriteString(directive("load " + client + " " + v.addr.String() + every))
			asked = append(asked, v.instance)
		}
	}
	if o.service != "" {
		b.WriteString(directive("load " + caller + " " + o.service + " every=100ms"))
	}
	b.WriteString(directive("run 2s"))
	for i, p := range phases {
		if i > 0 { // as it was in the beginning
			b.WriteString(directive(o.reboot(), "run "+settle.String(), "mark"))
		}
		if p.text == "" {
			continue
		}
		count := ""
		if p.kind == serves || p.kind == unheard {
			count = directive("expect client=" + caller + " lost>=0")
		}
		b.WriteString(directive(p.text) + directive(runs(p.bound)...) + count)
		if count != "" {
			b.WriteString(directive("mark", "run 5s") + count)
		}
		b.WriteString(directive("recover") + directive(runs(p.bound+settle)...))
		if count != "" {
			b.WriteString(directive("mark", "run 5s") + count)
		}
	}
	b.WriteString(directive("show state", "check live"))
	return Case{Name: name, Text: b.String(), o: o, phases: phases, untried: untried}
}
