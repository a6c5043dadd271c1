package top

import (
	"context"
	"reflect"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"

	"quorate/api"
	"quorate/api/live"
	"quorate/api/overview"
	"quorate/api/why"
)

// Run shows the cluster until somebody leaves or ctx ends.
func Run(ctx context.Context, c *api.Client, role api.Role, colour bool, opts ...tea.ProgramOption) error {
	feed := live.New(c, time.Now)
	defer feed.Close()
	defer feed.Join()()
	_, err := tea.NewProgram(newModel(ctx, c, feed, role, colour),
		append(opts, tea.WithContext(ctx))...).Run()
	return err
}

// model is what bubbletea keeps: the last answer, where the reader is, and what he is asked.
type model struct {
	ctx    context.Context
	client *api.Client
	feed   *live.Feed
	may    bool // change what runs
	colour bool

	view  live.View
	page  *overview.Page
	now   time.Time
	rows  []row
	at    int // the row that keys are about
	wide  int
	high  int
	match string
	typed *string // what is being typed: match or the reason of an order; nil: keys are commands
	asked *asked
	story []string // covers the rest until a key
}

// asked is an order that waits for a yes.
type asked struct {
	live.Order
	lines []string
	done  bool
}

// Messages.
type (
	news     live.View
	answered struct {
		asked
		err error
	}
	told struct {
		name  string
		story *why.Story
		err   error
	}
)

func newModel(ctx context.Context, c *api.Client, feed *live.Feed, role api.Role, colour bool) *model {
	return &model{ctx: ctx, client: c, feed: feed, may: role.May(api.Operator), colour: colour, wide: 100,
		high: 30,
		page: &overview.Page{}}
}

func (m *model) Init() tea.Cmd { return func() tea.Msg { return news(m.feed.First(m.ctx)) } }

// next waits for the next answer. Without one the age of the last one changes.
func (m *model) next() tea.Msg {
	select {
	case <-m.view.Next:
	case <-m.ctx.Done():
	case <-time.After(live.Stale):
	}
	return news(m.feed.View())
}

func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.wide, m.high = msg.Width, msg.Height
		m.draw() // rows are wrapped to the width
	case news:
		m.take(live.View(msg), time.Now())
		return m, m.next
	case answered:
		m.asked, m.typed = &msg.asked, nil
		if msg.err != nil {
			e := api.AsError(msg.err)
			m.asked.done, m.asked.lines = true, append(m.asked.lines, "! "+e.Message, e.Hint)
		} else if !msg.done && m.asked.Reasoned() {
			m.typed = &m.asked.Why
		}
		clean(reflect.ValueOf(m.asked.lines))
	case told:
		clean(reflect.ValueOf(msg.story))
		m.story = storyLines(msg)
	case tea.KeyPressMsg:
		return m, m.key(msg.String(), msg.Text)
	}
	m.draw()
	return m, nil
}

func (m *model) take(v live.View, now time.Time) {
	m.view, m.now = v, now
	if v.Status != nil {
		v.Match = m.match
		m.page = overview.New(v.Input)
		clean(reflect.ValueOf(m.page))
	}
	m.draw()
}

// key does what a key is for.
func (m *model) key(key, text string) tea.Cmd {
	if key == "ctrl+c" {
		return tea.Quit
	}
	if m.story != nil {
		m.story = nil
		return nil
	}
	if m.typed != nil {
		switch {
		case key == "enter" && m.asked != nil:
			return m.do(*m.asked)
		case key == "enter":
			m.typed = nil
		case key == "esc":
			if m.asked == nil {
				*m.typed = ""
			}
			m.typed, m.asked = nil, nil
		case key == "backspace":
			r := []rune(*m.typed)
			*m.typed = string(r[:max(0, len(r)-1)])
		case text != "" && len(*m.typed) < 200:
			*m.typed += text
		}
		m.take(m.view, m.now)
		return nil
	}
	if m.asked != nil {
		a := *m.asked
		if m.asked = nil; key == "y" && !a.done {
			return m.do(a)
		}
		return nil
	}
	switch key {
	case "q":
		return tea.Quit
	case "up", "k":
		m.move(-1)
	case "down", "j":
		m.move(1)
	case "tab":
		m.section("")
	case "v", "s", "n":
		m.section(map[string]string{"v": "addresses", "s": "services", "n": "directors"}[key])
	case "/":
		m.typed = &m.match
	case "enter", "d", "f", "u":
		if m.at < len(m.rows) {
			return m.act(key, m.rows[m.at])
		}
	}
	return nil
}

// move goes to another row that keys can be about.
func (m *model) move(by int) {
	for k := m.at + by; k >= 0 && k < len(m.rows); k += by {
		if m.rows[k].is() {
			m.at = k
			return
		}
	}
}

// section goes to the first row of one, or of the one that comes next.
func (m *model) section(name string) {
	here := ""
	if m.at < len(m.rows) {
		here = m.rows[m.at].section
	}
	for n := range m.rows {
		k := (m.at + 1 + n) % len(m.rows)
		if r := m.rows[k]; r.is() && (r.section == name || name == "" && r.section != here) {
			for k > 0 && m.rows[k-1].is() && m.rows[k-1].section == r.section {
				k--
			}
			m.at = k
			return
		}
	}
}

// act begins what a key means for a row.
func (m *model) act(key string, r row) tea.Cmd {
	o, why := r.order, r.why
	switch {
	case key == "d" && r.director != "":
		o = live.Order{Verb: "drain", Arg: r.director}
	case key == "u" && r.director != "":
		o = live.Order{Verb: "undrain", Arg: r.director}
	case key == "f" && r.section == "addresses":
		o = live.Order{Verb: "failover", Arg: r.why}
	case key != "enter":
		return nil
	case why != "":
		return func() tea.Msg {
			ctx, cancel := context.WithTimeout(m.ctx, 10*time.Second)
			defer cancel()
			s, _, err := live.Why(ctx, m.client, why, time.Now().Add(-30*24*time.Hour), 10*time.Second)
			return told{why, s, err}
		}
	}
	if !o.Known() || !m.may {
		return nil
	}
	return func() tea.Msg {
		ctx, cancel := context.WithTimeout(m.ctx, 10*time.Second)
		defer cancel()
		lines, err := o.Foresee(ctx, m.client)
		return answered{asked{Order: o, lines: lines}, err}
	}
}

func (m *model) do(a asked) tea.Cmd {
	a.Why = strings.TrimSpace(a.Why)
	return func() tea.Msg {
		ctx, cancel := context.WithTimeout(m.ctx, live.Limit)
		defer cancel()
		lines, err := a.Do(ctx, m.client)
		m.feed.Ask()
		if err == nil {
			lines = append(lines, a.Said())
		}
		return answered{asked{Order: a.Order, lines: lines, done: true}, err}
	}
}
