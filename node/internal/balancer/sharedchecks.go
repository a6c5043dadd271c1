package balancer

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/event"
)

// SharedFrom is how many members it takes to share checks: two that disagree have no majority.
const SharedFrom = 3

const (
	checksTopic   = "checks/" // and the number of a page
	minBeat       = 250 * time.Millisecond
	maxBeat       = 2500 * time.Millisecond
	beatsKept     = 3 // results count for so many beats
	publishPause  = 50 * time.Millisecond
	answers       = "answers" // all that another director says of a server that is up
	beatsPerDelay = 12        // so that a dead director's share is taken over within a delay_loop
)

// sharing is what a Services needs to judge checks together with other directors (shared_checks).
type sharing struct {
	members event.Members
	on      bool
	judges  int
	beat    time.Duration
	due     time.Duration            // of the next beat
	pause   time.Duration            // a change is published from then on
	heard   map[string]time.Duration // until when each of the others counts as alive
	garbled map[string]bool          // members whose pages cannot be read
	list    []*check                 // those that are shared, in the order of the file
	changed []bool                   // pages of list
	byID    map[uint64]*check
	hasty   []hasty
	lost    int // own checks that fail while the others' succeed
	since   time.Duration
}

// hasty is a member whose results change sooner than checks can.
type hasty struct {
	member      string
	times       int
	since, last time.Duration
}

const (
	hastyTimes = 10 // before it is told
	hastyKeep  = time.Minute
	minHold    = time.Second // at least, between two changes of what a member says about a check
)

// shared is a check that several directors judge.
type shared struct {
	panel   *checker.Panel
	id      uint64
	page    int
	verdict checker.Opinion // as last followed
	said    bool            // this director has a result of its own, which is own
	own     checker.Opinion
	detail  string // of the last attempt
	alone   bool   // it fails here, and the verdict is up, since
	since   time.Duration
	lost    bool // see sharing.lost
}

// opinion is what counts of a check.
func (c *check) opinion() checker.Opinion {
	if c.shared != nil {
		return c.shared.verdict
	}
	return c.m.Opinion()
}

// known reports whether opinion says something about the server, and is not only where the check
// began. What the worker before this one has found out does.
func (c *check) known() bool {
	return c.down || c.m.Ran() || c.shared != nil && len(c.shared.panel.Reports()) > 0
}

// share brings the panels in line with the configuration and the members. It reports whether every
// check may be judged in another way now.
func (s *Services) share() bool {
	h, judges, was := &s.sharing, 0, s.sharing.on
	if s.global != nil {
		judges = s.global.SharedChecks.V
	}
	h.on = judges > 0 && len(h.members.Names) >= SharedFrom
	again := h.judges != judges
	h.list, h.byID, h.lost, h.judges, h.beat = nil, map[uint64]*check{}, 0, judges, maxBeat
	if h.on && !was {
		h.due, h.heard = s.now, map[string]time.Duration{}
		for _, name := range h.members.Names {
			if name != h.members.Self { // who has had no time to speak yet is waited for
				h.heard[name] = s.now + beatsKept*maxBeat
			}
		}
	}
	if !h.on && !was {
		return false
	}
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, c := range r.checks {
				if c.cfg.Told() { // a file or a BFD session says something about this director
					continue
				}
				if !h.on || again {
					s.unshare(c)
				}
				if h.on {
					s.shareCheck(c, judges)
				}
			}
		}
	}
	h.beat = max(h.beat, minBeat)
	h.changed = make([]bool, (len(h.list)+checker.PageResults-1)/checker.PageResults)
	return again || h.on != was
}

// alive is how many directors take part.
func (h *sharing) alive(now time.Duration) checker.Alive {
	n := checker.Alive(1)
	for _, until := range h.heard {
		if until >= now {
			n++
		}
	}
	return n
}

// SharedID is what directors call a check when they tell each other of it. An edited one is
// another check.
func SharedID(id event.ProbeID, c *config.Check) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(string(id) + "\x00" + c.Question())) // never fails
	return sum.Sum64()
}

// patience is how long a check may take to find out that its server has failed.
func patience(c *config.Check) time.Duration {
	return c.DelayLoop.V + time.Duration(c.Retry.V+1)*(c.ConnectTimeout.V+c.DelayBeforeRetry.V)
}

func (s *Services) shareCheck(c *check, judges int) {
	h := &s.sharing
	if c.shared == nil {
		c.shared = &shared{id: SharedID(c.id(), c.cfg), verdict: c.m.Opinion(),
			panel: checker.NewPanel(s.now, checker.PanelConfig{Self: h.members.Self,
				Subject: c.service.name + " > " + c.service.servers[c.server].name(), Judges: judges,
				Alive:    h.alive(s.now),
				Patience: patience(c.cfg), Verdict: c.m.Opinion(), Hold: max(minHold, c.cfg.DelayLoop.V/2)})}
	}
	c.shared.page = len(h.list) / checker.PageResults
	if c.shared.lost {
		h.lost++
	}
	h.list = append(h.list, c)
	h.byID[c.shared.id] = c
	h.beat = min(h.beat, c.cfg.DelayLoop.V/beatsPerDelay)
}

// unshare has this director check for itself again, from what was known last.
func (s *Services) unshare(c *check) {
	if c.shared == nil {
		return
	}
	if was := c.shared.verdict; was != c.m.Opinion() {
		c.m.Step(s.now, checker.Pause{})
		c.m.Step(s.now, checker.Resume{Opinion: was})
		if c.rests {
			c.m.Step(s.now, checker.Pause{})
		}
	}
	c.shared = nil
}

// joined takes note of the members.
func (s *Services) joined(ev event.Members) {
	h := &s.sharing
	if h.members.Self == ev.Self && slices.Equal(h.members.Names, ev.Names) {
		return
	}
	for _, name := range h.members.Names {
		if !slices.Contains(ev.Names, name) {
			delete(h.heard, name)
			for _, c := range h.list {
				c.shared.panel.Step(s.now, checker.Withdraw{Member: name})
			}
		}
	}
	h.members = ev
	s.share()
	s.followAll(s.services...)
}

// rest has a check pause or go on, and reports whether it pauses: while its service is suspended
// here, and while enough other directors make it.
func (s *Services) rest(c *check) bool {
	rests := !c.cfg.Told() && (c.service.paused || c.shared != nil && !c.shared.panel.Probes())
	if rests == c.rests {
		return rests
	}
	c.rests = rests
	switch {
	case rests:
		c.m.Step(s.now, checker.Pause{})
	case c.shared != nil:
		// Those of a dead director begin one after the other, the last one within a delay_loop of
		// its death.
		within := max(0, c.cfg.DelayLoop.V-beatsKept*s.sharing.beat) / 2
		c.m.Step(s.now, checker.Resume{Opinion: c.shared.verdict,
			Offset: time.Duration(c.shared.id>>32) * (within >> 20) >> 12})
	default:
		c.m.Step(s.now, checker.Start{})
	}
	return rests
}

// testify tells the panel what this director's own check has found out.
func (s *Services) testify(c *check) {
	k := c.shared
	fresh := c.m.Fresh() && c.skipped == nil // who cannot make the check leaves it to the others
	switch o := c.m.Opinion(); {
	case fresh && (!k.said || k.own != o):
		k.said, k.own = true, o
		k.panel.Step(s.now, checker.Report{Member: s.sharing.members.Self, Opinion: o, Detail: k.detail})
		s.sharing.changed[k.page] = true
		if r := c.service.servers[c.server]; o.Up && r.detail == answers {
			r.detail = k.detail
		}
	case !fresh && k.said:
		k.said = false
		k.panel.Step(s.now, checker.Withdraw{Member: s.sharing.members.Self})
	}
	s.ruled(c)
}

// ruled acts on what the panel says now.
func (s *Services) ruled(c *check) {
	k, v, r := c.shared, c.service, c.service.servers[c.server]
	if was := c.rests; s.rest(c) != was {
		s.follow(c) // comes back here
		return
	}
	o := k.panel.Opinion()
	if o != k.verdict {
		en := event.Entry{Instance: v.name, Event: event.EventCheckWeight, To: "up"}
		switch {
		case o.Up && !k.verdict.Up:
			en.Event = event.EventCheckUp
		case !o.Up:
			en.Event, en.To, en.Warn = event.EventCheckDown, "down", true
		}
		k.verdict = o
		why := cmp.Or(k.panel.Tipped().Detail, map[bool]string{true: answers, false: "fails"}[o.Up])
		r.explain(c, why, o.Up)
		en.Detail = fmt.Sprintf("%s: %s %s%s", r.name(), about(c.cfg), why, k.behind(s.sharing.members.Self))
		s.report(en)
		v.pool.Step(s.now, checker.Finding{Server: int(c.server), Check: int(c.place), Opinion: o})
		s.pooled(v, checkWords(c.cfg, o.Up))
		s.noteDown(c)
	}
	s.overruled(c)
}

// overruled notes a check that goes on failing here and not on most of the directors: then the way
// from here to the server is broken, and not the server. Of a server that has failed the others
// know after a delay_loop.
func (s *Services) overruled(c *check) {
	k, h := c.shared, &s.sharing
	if !k.said || k.own.Up || !k.verdict.Up || !slices.ContainsFunc(k.panel.Reports(),
		func(r checker.Report) bool { return r.Up }) {
		if k.lost {
			h.lost--
		}
		k.lost, k.alone = false, false
		return
	}
	if !k.alone {
		k.alone, k.since = true, s.now
	}
	if k.lost || s.now-k.since < c.cfg.DelayLoop.V+c.cfg.ConnectTimeout.V {
		return
	}
	k.lost = true
	if h.lost++; h.lost == 1 {
		h.since = s.now
	}
	s.report(event.Entry{Instance: c.service.name, Event: event.EventCheckOverruled, Warn: true,
		Detail: fmt.Sprintf("%s stays in service: %s %s here%s",
			c.service.servers[c.server].name(), about(c.cfg), k.detail, k.behind(h.members.Self))})
}

// split says who of the directors says what, unless all of them agree and this one is among them.
func (k *shared) split(self string) string {
	var names [2][]string
	here := false
	for _, r := range k.panel.Reports() {
		here = here || r.Member == self
		if r.Up {
			names[0] = append(names[0], r.Member)
		} else {
			names[1] = append(names[1], r.Member)
		}
	}
	var parts []string
	for i, word := range []string{"up", "down"} {
		if slices.Sort(names[i]); len(names[i]) > 0 {
			parts = append(parts, word+" on "+strings.Join(names[i], " "))
		}
	}
	if len(parts) == 0 || len(parts) == 1 && here {
		return ""
	}
	return strings.Join(parts, ", ")
}

// behind puts it behind a sentence.
func (k *shared) behind(self string) string {
	if says := k.split(self); says != "" {
		return " (" + says + ")"
	}
	return ""
}

// split is the same of the first check that there is something to say of.
func (r *server) split(self string) (says string) {
	for _, c := range r.checks {
		if says == "" && c.shared != nil {
			says = c.shared.split(self)
		}
	}
	return says
}

// published takes the results of another director.
func (s *Services) published(ev event.Published) {
	h := &s.sharing
	if !h.on || !strings.HasPrefix(ev.Topic, checksTopic) || ev.Member == h.members.Self ||
		!slices.Contains(h.members.Names, ev.Member) {
		return
	}
	page, err := checker.DecodePage(ev.Data)
	if err != nil {
		if !h.garbled[ev.Member] {
			h.garbled[ev.Member] = true
			s.report(event.Entry{Event: event.EventCheckUnreadable, Warn: true,
				Detail: fmt.Sprintf("ignoring check results from %s: %v", ev.Member, err)})
		}
		return
	}
	delete(h.garbled, ev.Member)
	h.heard[ev.Member] = s.now + page.Keep
	for _, r := range page.Results {
		c := h.byID[r.Check]
		if c == nil {
			continue // another generation, or a service that this director has not
		}
		switch sv := c.service.servers[c.server]; {
		case sv.detail == NotChecked && r.Up:
			sv.detail = answers
		case sv.detail == wasDown && c.down && !r.Up:
			sv.detail = cmp.Or(r.Detail, "fails")
		}
		before := c.shared.panel.Hasty()
		c.shared.panel.Step(s.now, checker.Report{Member: ev.Member, Opinion: r.Opinion, Detail: r.Detail,
			Keep: max(page.Keep, time.Millisecond)})
		if c.shared.panel.Hasty() > before {
			h.hurried(ev.Member, s.now)
		}
		s.ruled(c)
	}
}

// hurried counts a result that changed too soon.
func (h *sharing) hurried(member string, now time.Duration) {
	h.hasty = slices.DeleteFunc(h.hasty, func(x hasty) bool { return now-x.last > hastyKeep })
	at := slices.IndexFunc(h.hasty, func(x hasty) bool { return x.member == member })
	if at < 0 {
		at, h.hasty = len(h.hasty), append(h.hasty, hasty{member: member, since: now})
	}
	h.hasty[at].times++
	h.hasty[at].last = now
}

// publish lets old results go, and tells the others what this director has found out: all of it
// now and then, and changes soon.
func (s *Services) publish() {
	h := &s.sharing
	if !h.on {
		return
	}
	all := s.now >= h.due
	if all {
		h.due = s.now + h.beat
		alive := h.alive(s.now)
		for _, c := range h.list {
			c.shared.panel.Step(s.now, alive)
			s.ruled(c)
		}
	} else if s.now < h.pause || !slices.Contains(h.changed, true) {
		return
	}
	for n, changed := range h.changed {
		if !all && !changed {
			continue
		}
		h.changed[n] = false
		page := checker.Page{Keep: beatsKept * h.beat}
		for _, c := range h.list[n*checker.PageResults : min(len(h.list), (n+1)*checker.PageResults)] {
			if k := c.shared; k.said {
				r := checker.PageResult{Check: k.id, Opinion: k.own}
				if !k.own.Up {
					r.Detail = k.detail
				}
				page.Results = append(page.Results, r)
			}
		}
		if len(page.Results) > 0 || all && n == 0 { // one that has nothing to say is alive
			h.pause = s.now + publishPause
			s.emit(event.Publish{Topic: fmt.Sprint(checksTopic, n), Data: page.Encode()})
		}
	}
}

// beatDue is when publish has something to do.
func (s *Services) beatDue() (time.Duration, bool) {
	h := &s.sharing
	if h.on && slices.Contains(h.changed, true) {
		return min(h.due, h.pause), true
	}
	return h.due, h.on
}
