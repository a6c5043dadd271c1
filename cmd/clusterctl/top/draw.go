package top

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/live"
	"quorate/api/overview"
	"quorate/internal/program/console"
)

// row is a line of the screen, and what keys do there.
type row struct {
	text     string
	section  string
	why      string // enter tells the story of this
	director string // d drains it
	order    live.Order
}

// is says whether keys can be about the row.
func (r row) is() bool { return r.why != "" || r.director != "" || r.order.Verb != "" }

// ink paints text, if the terminal has colours.
func (m *model) ink(colour, text string) string {
	if !m.colour {
		return text
	}
	return lipgloss.NewStyle().Foreground(lipgloss.Color(colour)).Render(text)
}

// The same colours as everywhere: docs/simulator.md, package web.
var directors = [...]string{"#6c9be0", "#b98ad6", "#4cc0b0", "#e0a15a", "#9cbf4f", "#e08aae", "#9aabbd",
	"#d08a62", "#aaaaaa"}

const (
	good = "2"
	warn = "3"
	bad  = "1"
	dim  = "8"
)

func tone(v health.Verdict) (sign, colour string) {
	switch v {
	case health.Healthy:
		return "●", good
	case health.Degraded:
		return "▲", warn
	}
	return "■", bad
}

func (m *model) name(n overview.Name) string { return m.ink(directors[n.Colour], n.Name) }

func (m *model) names(list []overview.Name) string {
	var out []string
	for _, n := range list {
		out = append(out, m.name(n))
	}
	return strings.Join(out, " ")
}

// draw makes the rows of what is known.
func (m *model) draw() {
	m.rows = nil
	m.drawTodos()
	m.drawAddresses()
	m.drawRoutes()
	m.drawServices()
	m.drawDirectors()
	m.drawEvents()
	if m.at = min(m.at, max(0, len(m.rows)-1)); len(m.rows) > 0 && !m.rows[m.at].is() {
		m.move(1)
	}
}

func (m *model) add(r row) { m.rows = append(m.rows, r) }

// head begins a section that has n rows.
func (m *model) head(title string, n int) {
	if n > 0 {
		m.add(row{})
		m.add(row{text: m.ink(dim, title)})
	}
}

// more ends a section of which n rows have no room.
func (m *model) more(n int) {
	if n > 0 {
		m.add(row{text: m.ink(dim, fmt.Sprintf("and %d more: press / to search", n))})
	}
}

func (m *model) drawTodos() {
	m.head("WHAT TO DO", len(m.page.Todos))
	for _, t := range m.page.Todos {
		sign, colour := tone(t.Verdict)
		lines := console.Wrap(m.ink(colour, sign)+" "+t.Text, m.wide-2)
		r := row{text: lines[0], section: "todos"}
		if c := t.Command; c != nil && c.Changes() {
			r.order = live.Order{Verb: c.Verb, Arg: c.Arg}
		} else if c != nil {
			r.why = c.Arg
		}
		m.add(r)
		for _, l := range lines[1:] {
			m.add(row{text: l})
		}
		if t.Todo != "" {
			for _, l := range console.Wrap("  -> "+t.Todo, m.wide-2) {
				m.add(row{text: m.ink(dim, l)})
			}
		}
	}
}

func (m *model) drawAddresses() {
	m.head("VIPS, LAST HOUR", len(m.page.Addresses))
	for _, a := range m.page.Addresses {
		owner := m.names(a.Owners)
		switch {
		case a.Trouble && len(a.Owners) == 0:
			owner = m.ink(bad, "■ no owner")
		case a.Trouble:
			owner = m.ink(bad, "■ two ") + owner
		case owner == "":
			owner = a.Owner
		}
		why := a.Moved
		if a.Why != "" {
			why += ": " + a.Why
		}
		vip := strings.Join(a.VIPs[:min(len(a.VIPs), 1)], "")
		if n := len(a.VIPs) - 1 + a.More; n > 0 {
			vip += fmt.Sprintf(" +%d", n)
		}
		m.add(row{section: "addresses", why: a.Instance, text: column(vip, 20) + column(a.Instance, 12) +
			column(owner, 14) + m.lane(a.Lane, 24) + "  " + why})
	}
	m.more(m.page.MoreAddresses)
}

func (m *model) drawRoutes() {
	m.head("BGP", len(m.page.Routes)+len(m.page.Neighbors))
	for _, r := range m.page.Routes {
		text := column(r.VIP, max(20, len(r.VIP)+1))
		if r.Trouble {
			text += m.ink(bad, "■ no route  ")
		}
		for _, d := range r.Directors {
			text += m.name(d.Name) + " " + d.Text + "  "
		}
		m.add(row{section: "routes", why: r.VIP, text: text})
	}
	m.more(m.page.MoreRoutes)
	for _, n := range m.page.Neighbors {
		text := fmt.Sprintf("router %s  %d/%d sessions up", n.Addr, len(n.Up), len(n.Up)+len(n.Down))
		if len(n.Down) > 0 {
			text += m.ink(warn, "  ▲ down: "+strings.Join(n.Down, " "))
		}
		m.add(row{text: text})
	}
}

func (m *model) drawServices() {
	m.head("SERVICES", len(m.page.Services))
	for _, s := range m.page.Services {
		say := ""
		for _, r := range s.Servers {
			switch r.State {
			case "down":
				say += m.ink(bad, "✕ ") + r.Name + " " + r.Text + "  "
			case "ordered":
				say += m.ink(warn, "◐ ") + r.Name + " " + r.Text + "  "
			}
		}
		rate := "-"
		if s.Measured {
			rate = overview.Count(s.Rate) + "/s"
		}
		m.add(row{section: "services", why: s.Name,
			text: column(s.Name, 28) + column(fmt.Sprintf("%d/%d up", s.Up, s.Total), 9) +
				column(m.name(s.On), 6) + column(rate, 10) + say})
	}
	m.more(m.page.MoreServices)
}

func (m *model) drawDirectors() {
	m.head("DIRECTORS", len(m.page.Directors))
	for _, d := range m.page.Directors {
		state, colour := d.State, good
		if d.State != "ready" {
			state, colour = "▲ "+d.State, warn
		}
		say := []string{d.Role, cmp.Or(d.Runs, fmt.Sprintf("generation %d", d.Generation))}
		if len(d.Addresses) > 0 {
			say = append([]string{strings.Join(d.Addresses, " ")}, say...)
		}
		if d.State == "unreachable" {
			say = []string{d.Error}
		}
		if d.Drained != "" {
			say = append([]string{"◐ " + d.Drained}, say...)
		}
		if d.Finishing != "" {
			say = append([]string{d.Finishing}, say...)
		}
		m.add(row{section: "directors", director: d.Name.Name,
			text: column(m.name(d.Name), 12) + column(m.ink(colour, state), 14) + strings.Join(say, " · ")})
	}
}

func (m *model) drawEvents() {
	m.head("EVENTS", len(m.page.Events))
	for _, e := range m.page.Events {
		sign := "  "
		if e.Warn {
			sign = m.ink(warn, "▲ ")
		}
		m.add(row{section: "events", text: m.ink(dim, e.Time.UTC().Format("15:04:05")) + " " +
			column(m.names(e.On), 9) + sign + strings.TrimSpace(e.Subject+" "+e.Text)})
	}
}

// column fills or cuts a text, and leaves a blank behind it.
func column(s string, wide int) string {
	s = ansi.Truncate(s, wide-1, "…")
	return s + strings.Repeat(" ", max(1, wide-ansi.StringWidth(s)))
}

// lane draws who had an address. Without colours the last letter of a director's name stands for
// it.
func (m *model) lane(spans []overview.Span, wide int) string {
	if len(spans) == 0 {
		return strings.Repeat(" ", wide)
	}
	begin, end := spans[0].From, spans[len(spans)-1].To
	step := end.Sub(begin) / time.Duration(wide)
	var b strings.Builder
	for k := range wide {
		from := begin.Add(time.Duration(k) * step)
		to := from.Add(step)
		cell := m.ink(dim, "·")
		for _, s := range spans {
			if !s.From.Before(to) || !s.To.After(from) {
				continue
			}
			if s.Gap() { // however short, it shows
				cell = m.ink(bad, "!")
				break
			}
			if len(s.Owners) > 1 {
				cell = m.ink(bad, "2")
				break
			}
			if len(s.Owners) == 1 {
				cell = m.ink(directors[s.Owners[0].Colour], "▇")
				if !m.colour {
					cell = s.Owners[0].Name[len(s.Owners[0].Name)-1:]
				}
			}
		}
		b.WriteString(cell)
	}
	return b.String()
}

// View implements tea.Model.
func (m *model) View() tea.View {
	v := tea.NewView(strings.Join(m.screen(), "\n"))
	v.AltScreen = true
	v.WindowTitle = m.page.Cluster + ": " + string(m.page.Verdict)
	return v
}

// screen is what fits, with the row that keys are about.
func (m *model) screen() []string {
	p := m.page
	sign, colour := tone(p.Verdict)
	if m.old() { // it may be otherwise by now
		sign, colour = "was", dim
	}
	top := []string{p.Cluster + "  " + m.ink(colour, sign+" "+string(p.Verdict)) + "  " + p.Summary,
		m.ink(dim, m.seen())}
	if p.Verdict == "" {
		top = []string{"no director has answered yet", m.ink(dim, m.seen())}
	}
	bottom := []string{m.ink(dim, "↑↓ tab: move  enter: why  /: find  q: quit")}
	if m.may {
		bottom[0] = m.ink(dim,
			"↑↓ tab: move  enter: why  f: failover  d: drain  u: undrain  /: find  q: quit")
	}
	if m.typed == &m.match {
		bottom = []string{"find: " + m.match + "_"}
	}
	if a := m.asked; a != nil {
		bottom = []string{"", a.Title()}
		for _, l := range a.lines {
			if l != "" {
				bottom = append(bottom, "  "+l)
			}
		}
		switch {
		case a.done:
			bottom = append(bottom, m.ink(dim, "press any key"))
		case m.typed != nil:
			bottom = append(bottom, "reason: "+a.Why+"_   "+m.ink(dim, "enter: yes   esc: no   "+a.Line()))
		default:
			bottom = append(bottom, m.ink(dim, "y: run "+a.Line()+"   other keys: cancel"))
		}
	}
	body := make([]string, 0, len(m.rows))
	for k, r := range m.rows {
		mark := "  "
		if k == m.at && r.is() {
			mark = "> "
		}
		body = append(body, mark+r.text)
	}
	if m.story != nil {
		body = m.wrap(m.story)
	}
	top, bottom = m.wrap(top), m.wrap(bottom)
	room := max(1, m.high-len(top)-len(bottom))
	from := 0
	if m.story == nil && m.at >= room-2 {
		from = min(m.at-room/2, max(0, len(body)-room))
	}
	body = body[from:min(len(body), from+room)]
	for len(body) < room {
		body = append(body, "")
	}
	all := append(append(top, body...), bottom...)
	for k, l := range all {
		all[k] = ansi.Truncate(l, m.wide, "…")
	}
	return all[:min(len(all), m.high)]
}

// wrap breaks lines between words to fit the screen.
func (m *model) wrap(lines []string) (out []string) {
	for _, l := range lines {
		out = append(out, console.Wrap(l, m.wide)...)
	}
	return out
}

// old says whether nobody has answered for a while.
func (m *model) old() bool {
	return m.view.Err != nil && (m.view.At.IsZero() || m.now.Sub(m.view.At) > live.Stale)
}

// seen says from where the picture is, and how old.
func (m *model) seen() string {
	if m.old() {
		text := "NOT LIVE: " + console.Clean(api.AsError(m.view.Err).Message)
		if !m.view.At.IsZero() {
			text = fmt.Sprintf("%s old. ", api.Ago(m.now.Sub(m.view.At))) + text
		}
		return text
	}
	if m.page.Verdict == "" { // the first answer is on its way
		return ""
	}
	if m.page.Standalone {
		return "seen from " + m.page.From + " · live · standalone"
	}
	quorum := "quorum"
	if !m.page.Quorum {
		quorum = "▲ NO QUORUM: read-only"
	}
	return fmt.Sprintf("seen from %s · live · %d of %d directors ready · %s", m.page.From, m.page.Ready,
		len(m.page.Directors), quorum)
}

// storyLines tells why something moved.
func storyLines(t told) []string {
	if t.err != nil {
		e := api.AsError(t.err)
		return []string{"", t.name, "! " + e.Message, e.Hint, "", "press any key"}
	}
	s := t.story
	if s.Route != nil {
		out := []string{"", t.name, s.Route.Reasons(), ""}
		for _, e := range s.Changes {
			out = append(out, strings.Join([]string{e.Time.UTC().Format("15:04:05"), e.Node, e.Instance, e.Detail}, " "))
		}
		return append(out, "", "press any key")
	}
	out := []string{"", t.name, "because  " + s.Because, "when     " +
		s.Transition.Time.UTC().Format("2006-01-02 15:04:05 UTC")}
	if s.From != "" {
		out = append(out, "from     "+s.From)
	}
	out = append(out, fmt.Sprintf("seen by  %s: %s %s", s.Transition.Node, s.Transition.Reason,
		s.Transition.Detail))
	if len(s.RuledOut) > 0 {
		out = append(out, "ruled out: "+strings.Join(s.RuledOut, ", "))
	}
	out = append(out, "")
	for _, e := range s.Before {
		out = append(out, fmt.Sprintf("%s %s %s %s %s", e.Time.UTC().Format("15:04:05.000"), e.Node,
			e.Instance, e.Event, e.Detail))
	}
	return append(out, "", "press any key")
}
