package rehearsal

import (
	"fmt"
	"slices"
	"strings"

	"quorate/config"
	"quorate/sim/scenario"
)

// promote adds to a phase what the database does when it loses its primary, if a VIP of the flock follows that.
func (o *operator) promote(p *phase, f *flock) {
	var scripts []string
	for _, i := range f.instances {
		if script := f.owner.status[i.Name].Follows; script != "" && !slices.Contains(scripts, script) {
			scripts = append(scripts, script)
		}
	}
	for _, script := range scripts {
		at := slices.IndexFunc(o.nodes, func(m *member) bool { return m != f.owner && m.conf.MarksPrimary(script) })
		if at < 0 {
			continue
		}
		lines := o.makePrimary(script, o.nodes[at].name)
		p.text = strings.TrimSuffix(directive(p.text)+directive(lines...), "\n"+scenario.Rule+"\n\n")
		if promotes := " and the database promotes " + o.nodes[at].name; !strings.HasSuffix(p.did, promotes) {
			p.did += promotes
		}
		p.promotes = true
	}
}

// makePrimary returns the directives that let a script pass on one director only.
func (o *operator) makePrimary(script, name string) (lines []string) {
	for _, m := range o.nodes {
		if m.name != name && m.conf.MarksPrimary(script) {
			lines = append(lines, fmt.Sprintf("script %s %s exit=1", m.name, script))
		}
	}
	return append(lines, fmt.Sprintf("script %s %s exit=0", name, script))
}

// switchover returns the case in which the primary that a script marks changes.
func (o *operator) switchover(name, script string) Case {
	var phases []phase
	follows := func(m *member, i *config.Instance) bool { return m.status[i.Name].Follows == script }
	for _, f := range o.flocks(follows, false) {
		p := o.phase(moves, f, "%s is demoted", "script "+f.owner.name+" "+script+" exit=1")
		p.tracker, p.bound = name, p.bound+f.owner.detects(name)
		o.promote(&p, f)
		phases = append(phases, p)
	}
	if len(phases) == 0 {
		return Case{Name: name, o: o, Why: "no VIP with exactly one owner follows the primary that " + script + " marks"}
	}
	return o.scenario(name, phases)
}

// ruledOut returns the "primary" script that keeps a VIP off all other directors throughout a phase, or "".
func (o *operator) ruledOut(p phase, f lot) (script string) {
	instance := o.instanceOf(f.name)
	for _, m := range o.nodes {
		if st, runs := m.status[instance]; runs && !slices.Contains(f.before, m.name) {
			if script = st.Standby; script == "" || p.promotes {
				return ""
			}
		}
	}
	return script
}

// currentPrimaries returns the directives that make the given owners, by instance, the primaries.
func (o *operator) currentPrimaries(owners map[string]string) (lines []string) {
	if len(owners) == 0 || !slices.ContainsFunc(o.nodes, func(m *member) bool {
		return slices.ContainsFunc(m.conf.Scripts, func(s *config.Script) bool { return s.Primary.V })
	}) {
		return nil
	}
	o.findAddresses()
	if o.layOut() != nil || o.look() != nil {
		return nil // the election decides
	}
	for _, m := range o.nodes {
		for _, i := range m.conf.Instances {
			if script := m.status[i.Name].Follows; script != "" && owners[i.Name] == m.name {
				lines = append(lines, o.makePrimary(script, m.name)...)
			}
		}
	}
	return lines
}
