package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim"
	"quorate/sim/scenario"
)

// Change is what a new configuration does to directors that run an old one.
type Change struct {
	Head  []string   `json:"head,omitempty"` // what must be known to read the rest
	VIPs  []Move     `json:"vips"`
	Cases []Contrast `json:"cases"`
}

// Move is what the step from the old configuration to the new one does to a VIP. An address that
// is new comes from nobody, one that goes has nobody afterwards.
type Move struct {
	VIP   string   `json:"vip"`
	From  []string `json:"from"`
	To    []string `json:"to"`
	GapMS int64    `json:"gap_ms"` // how long clients go without an answer
}

// Moves reports whether another director answers for the address afterwards.
func (m Move) Moves() bool { return !slices.Equal(m.From, m.To) }

// String tells it in a line.
func (m Move) String() string {
	text := ""
	switch from, to := strings.Join(m.From, " and "), strings.Join(m.To, " and "); {
	case len(m.To) > 1:
		text = m.VIP + " is owned by " + to
	case from == to && to == "":
		text = m.VIP + " has no owner before or after the push"
	case from == "":
		text = m.VIP + " is new, on " + to
	case to == "":
		text = m.VIP + " is removed from " + from
	case from == to:
		text = m.VIP + " stays on " + to
	default:
		text = m.VIP + " moves from " + from + " to " + to
	}
	if m.GapMS > 0 {
		text += fmt.Sprintf("; clients wait %d ms", m.GapMS)
	}
	return text
}

// Worse reports whether somebody should look before the new configuration goes live.
func (c *Change) Worse() bool {
	return slices.ContainsFunc(c.VIPs, func(m Move) bool { return len(m.To) > 1 }) ||
		slices.ContainsFunc(c.Cases, func(k Contrast) bool { return k.Than == "worse" })
}

// Contrast is one failure with the old configuration and with the new one.
type Contrast struct {
	Name string  `json:"name"`
	Was  Finding `json:"was,omitzero"` // without a Result: it could not happen
	Is   Finding `json:"is"`
	// Than is worse, better or same, or new for what failed and cannot be compared. Clients that
	// wait half a second longer count as well.
	Than string `json:"than"`
}

// Compare plays the step from one configuration to another, and every failure that [For] knows
// with both. nodes are the directors; none: those that the new files name. owners are the directors
// that have instances now, by instance; of the others the election decides.
func Compare(was, is []File, nodes []string, owners map[string]string) (*Change, error) {
	now, err := For(is, nodes, false)
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		nodes = now.names
	}
	c := &Change{Head: now.Head}
	var held []string
	if c.VIPs, held, err = step(was, is, nodes, owners, nil); err == nil && len(held) > 0 {
		c.Head = append(c.Head,
			fmt.Sprintf("The simulation starts from the current owner of %s. Because of a drain, a manual "+
				"failover or a fault, that owner is not the highest-priority director.", strings.Join(held, ", ")))
		c.VIPs, _, err = step(was, is, nodes, owners, held)
	}
	if err != nil {
		return nil, err
	}
	before := map[string]Finding{}
	if old, err := For(was, nodes, false); err == nil { // else there is nothing to be worse than
		for _, k := range old.Cases {
			if before[k.Name], err = k.play(); err != nil {
				return nil, err
			}
		}
	}
	for _, k := range now.Cases {
		f, err := k.play()
		if err != nil {
			return nil, err
		}
		c.Cases = append(c.Cases, Contrast{k.Name, before[k.Name], f, f.than(before[k.Name])})
	}
	return c, nil
}

// play is what the case comes to in virtual time.
func (c Case) play() (Finding, error) {
	if c.Text == "" {
		return c.Judge(sim.Timeline{}, nil), nil
	}
	t, err := playText(c.Name, c.Text)
	if err != nil && !errors.Is(err, scenario.ErrExpect) {
		return Finding{}, err
	}
	return c.Judge(t, err), nil
}

// playText plays a scenario. With scenario.ErrExpect the picture is that of one that has failed.
func playText(name, text string) (sim.Timeline, error) {
	sc, err := scenario.Parse(name, text)
	if err != nil {
		return sim.Timeline{}, err
	}
	s := &sim.Session{}
	if _, err = s.Play(sc, nil); err != nil && !errors.Is(err, scenario.ErrExpect) {
		return sim.Timeline{}, fmt.Errorf("%s: %w", name, err)
	}
	return s.Timeline(), err
}

// than compares with how the case went before.
func (f Finding) than(was Finding) string {
	switch {
	case was.Result == "skip" && f.Result == "fail":
		return "new"
	case was.Result == "" && f.Result != "fail", was.Result == "skip", f.Result == "skip":
		return "same"
	}
	rank := func(f Finding) int { return slices.Index([]string{"warn", "fail"}, f.Result) }
	const matters = 500 * time.Millisecond
	by := cmp.Compare(rank(f), rank(was))
	longer := f.wait - was.wait
	if !f.asked || !was.asked { // the owners tell what no client was there for
		longer = f.took - was.took
	}
	if by == 0 && was.Result != "" && max(longer, -longer) >= matters {
		by = cmp.Compare(longer, 0)
	}
	return []string{"better", "same", "worse"}[by+1]
}

// step plays a push of the new configuration to a cluster that runs the old one, with these owners.
// The instances in held stay with theirs whatever the priorities say; strayed are others that do
// not stay by themselves.
func step(was, is []File, nodes []string, owners map[string]string, held []string) (moves []Move,
	strayed []string, err error) {
	old, o := &operator{}, &operator{}
	if old.read(was, nodes) != nil {
		old = &operator{} // nothing runs yet
	}
	if err := o.read(is, nodes); err != nil {
		return nil, nil, err
	}
	for _, m := range o.nodes { // the network must have what either of them speaks of
		if i := slices.IndexFunc(old.nodes, func(b *member) bool { return b.name == m.name }); i >= 0 {
			m.was = old.nodes[i].conf
		}
	}
	o.findAddresses()
	if err := o.layOut(); err != nil {
		return nil, nil, err
	}
	var b strings.Builder
	b.WriteString(directive(o.world) + old.push() + directive(runs(settle)...))
	if lines := old.currentPrimaries(owners); lines != nil {
		b.WriteString(directive(lines...) + directive(runs(settle)...))
	}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		b.WriteString(directive("failover "+name+" "+owners[name]+" try", "run 5s"))
	}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		if !slices.Contains(held, name) {
			b.WriteString(directive("failover " + name + " undo try"))
		}
	}
	if len(owners) > 0 {
		b.WriteString(directive(runs(settle)...))
	}
	for _, v := range o.vips {
		if v.asked && len(o.vips) <= 64 {
			b.WriteString(directive("load " + client + " " + v.addr.String() + " every=50ms"))
		}
	}
	b.WriteString(directive("run 2s") + o.push() + directive(runs(settle)...))
	t, err := playText("push", b.String())
	if err != nil && !errors.Is(err, scenario.ErrExpect) {
		return nil, nil, err
	}
	begin := t.Faults[len(t.Faults)-1].At
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		if !slices.Contains(held, name) && !slices.Equal(t.Masters(name, begin-1), []string{owners[name]}) {
			strayed = append(strayed, name)
		}
	}
	for _, v := range o.vips {
		name := v.addr.String()
		m := Move{VIP: name, From: t.Owners(name, begin-1), To: t.Owners(name, t.End-1)}
		for _, s := range t.Clients {
			if s.VIP == name && len(m.From) > 0 && len(m.To) > 0 {
				m.GapMS = longest(s.Outages, begin, t.End).Milliseconds()
			}
		}
		moves = append(moves, m)
	}
	slices.SortFunc(moves, func(a, b Move) int {
		return netip.MustParseAddr(a.VIP).Compare(netip.MustParseAddr(b.VIP))
	})
	return moves, strayed, nil
}

// push writes the files of all directors as one that is pushed. An empty one is none.
func (o *operator) push() string {
	if !slices.ContainsFunc(o.nodes, func(m *member) bool { return strings.TrimSpace(m.text) != "" }) {
		return ""
	}
	var b strings.Builder
	b.WriteString("push\n")
	for _, m := range o.nodes {
		for line := range strings.Lines(m.text) {
			if strings.TrimSpace(line) != "" {
				fmt.Fprintf(&b, "@%s %s\n", m.name, strings.TrimRight(line, "\n"))
			}
		}
	}
	return b.String() + scenario.Rule + "\n\n"
}

// instances are those that the network is made for.
func (m *member) instances() []*config.Instance {
	if m.was == nil {
		return m.conf.Instances
	}
	return slices.Concat(m.conf.Instances, m.was.Instances)
}
