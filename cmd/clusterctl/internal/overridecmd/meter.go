package overridecmd

import (
	"io"
	"time"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/internal/rules/finishing"
)

const (
	// linesEvery is the shortest time between two lines in a file.
	linesEvery = 3 * time.Second
	// stallsAfter is when a count that does not fall gets idleHint.
	stallsAfter = 10 * time.Second
	idleHint    = "keep-alive clients do not leave by themselves. nginx closes their connections after " +
		"keepalive_time and keepalive_timeout. With HAProxy, run systemctl reload haproxy on "
)

// meter shows how the connections of a drained director fall: in one line on a terminal, and otherwise in a
// line for each change.
type meter struct {
	w     io.Writer
	width int // of the terminal; 0 for a file

	drawn   string    // on the terminal's last line
	began   time.Time // of the wait
	shown   int       // the count in the last line of a file
	shownAt time.Time
	count   int
	fellAt  time.Time
	hinted  bool
}

func newMeter(c *cli.Session) *meter {
	if c.Output != "table" {
		return &meter{w: io.Discard}
	}
	return &meter{w: c.Err, width: c.ErrWidth}
}

// update takes what the wait is for, and the director's progress, which is not active while it is unknown.
func (m *meter) update(text string, p finishing.Progress, now time.Time) {
	if m.began.IsZero() {
		m.began = now
	}
	if p.Connections == 0 && m.fellAt.IsZero() && now.Sub(m.began) < linesEvery {
		return // the director is about to see the move, or to report the end
	}
	count := -1
	if p.Active() {
		count = p.Connections
		if count < m.count || m.fellAt.IsZero() {
			m.fellAt = now
		}
		m.count = count
	}
	if count > 0 && !m.hinted && now.Sub(m.fellAt) >= stallsAfter {
		m.hinted = true
		m.say(idleHint + p.Node)
	}
	switch text = console.Clean(text); {
	case m.width > 0:
		m.draw(text)
	case m.shownAt.IsZero() || count != m.shown && now.Sub(m.shownAt) >= linesEvery:
		m.shown, m.shownAt = count, now
		m.say(text)
	}
}

// draw replaces the terminal's last line. A line that wraps could not be replaced.
func (m *meter) draw(text string) {
	if letters := []rune(text); len(letters) >= m.width {
		text = string(letters[:m.width-1])
	}
	if text != m.drawn {
		m.drawn = text
		console.Say(console.Verbatim(m.w), "\r\x1b[K%s", text)
	}
}

func (m *meter) clear() {
	if m.drawn != "" {
		m.draw("")
	}
}

// say prints a line that stays.
func (m *meter) say(line string) {
	m.clear()
	console.Say(m.w, "%s\n", console.Clean(line))
}
