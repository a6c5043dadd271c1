package balancer

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker"
	"quorate/node/internal/event"
)

const (
	checksTopic   = "checks/" // followed by the page number
	minBeat       = 250 * time.Millisecond
	maxBeat       = 2500 * time.Millisecond
	beatsValid    = 3  // lifetime of a published result
	beatsPerDelay = 12 // so a dead director's checks are taken over within a delay_loop
	publishGap    = 50 * time.Millisecond

	peerFlapLimit  = 10 // premature changes until a peer is reported
	peerFlapWindow = time.Minute
)

// peers exchanges check results with the other directors.
type peers struct {
	members    event.Members
	wantJudges int // shared_checks in the configuration
	judges     int // in the existing panels
	enabled    bool

	checks      []*check // the shared ones, in file order
	byID        map[uint64]*check
	pageChanged []bool // for each checker.PageResults of checks

	beat      time.Duration // the interval at which all results are sent
	beatAt    time.Duration
	publishAt time.Duration // the earliest time to send a change

	aliveUntil map[string]time.Duration // by peer
	unreadable map[string]bool          // peers whose last page could not be decoded
	flaps      flapCounts[string]       // by peer

	overruled   int // checks with sharedCheck.overruled
	overruledAt time.Duration
}

// setMembers withdraws the votes of removed members, and reports whether anything changed.
func (p *peers) setMembers(now time.Duration, ev event.Members) bool {
	if p.members.Self == ev.Self && slices.Equal(p.members.Names, ev.Names) {
		return false
	}
	for _, name := range p.members.Names {
		if !slices.Contains(ev.Names, name) {
			delete(p.aliveUntil, name)
			for _, c := range p.checks {
				c.shared.panel.Step(now, checker.Withdraw{Member: name})
			}
		}
	}
	p.members = ev
	return true
}

// reset decides whether checks are shared, and empties the list for add to fill.
func (p *peers) reset(now time.Duration) {
	enable := p.wantJudges > 0 && len(p.members.Names) >= SharedFrom
	if enable && !p.enabled {
		p.beatAt, p.aliveUntil = now, map[string]time.Duration{}
		for _, name := range p.members.Names {
			if name != p.members.Self { // give each peer time to send its first results
				p.aliveUntil[name] = now + beatsValid*maxBeat
			}
		}
	}
	p.enabled, p.judges, p.beat = enable, p.wantJudges, maxBeat
	p.checks, p.byID, p.pageChanged, p.overruled = nil, map[uint64]*check{}, nil, 0
}

// add shares a check, with the panel that it has or with a new one.
func (p *peers) add(now time.Duration, c *check) {
	if c.shared == nil {
		c.shared = &sharedCheck{id: SharedID(c.id(), c.complete()), verdict: c.m.Opinion(),
			panel: checker.NewPanel(now, checker.PanelConfig{Self: p.members.Self,
				Subject: c.service.name + serverSeparator + c.server().name(), Judges: p.judges, Alive: p.alive(now),
				Patience: detectionTime(c.cfg), Verdict: c.m.Opinion(), Hold: max(minHold, c.cfg.DelayLoop.V/2)})}
	}
	if c.shared.page = len(p.checks) / checker.PageResults; c.shared.page == len(p.pageChanged) {
		p.pageChanged = append(p.pageChanged, false)
	}
	if c.shared.overruled {
		p.overruled++
	}
	p.checks, p.byID[c.shared.id] = append(p.checks, c), c
	p.beat = max(minBeat, min(p.beat, c.cfg.DelayLoop.V/beatsPerDelay))
}

// alive counts the directors that take part, including this one.
func (p *peers) alive(now time.Duration) checker.Alive {
	n := checker.Alive(1)
	for _, until := range p.aliveUntil {
		if until >= now {
			n++
		}
	}
	return n
}

// decode returns the page in a message, or an empty one if the message is to be ignored.
func (p *peers) decode(out *outbox, ev event.Published) checker.Page {
	if !p.enabled || !strings.HasPrefix(ev.Topic, checksTopic) || ev.Member == p.members.Self ||
		!slices.Contains(p.members.Names, ev.Member) {
		return checker.Page{}
	}
	page, err := checker.DecodePage(ev.Data)
	if err != nil {
		if !p.unreadable[ev.Member] {
			p.unreadable[ev.Member] = true
			out.Report(event.Entry{Event: event.EventCheckUnreadable, Warn: true,
				Detail: fmt.Sprintf("ignoring check results from %s: %v", ev.Member, err)})
		}
		return checker.Page{}
	}
	delete(p.unreadable, ev.Member)
	p.aliveUntil[ev.Member] = out.now + page.Keep
	return page
}

// deadline returns when there is next something to send.
func (p *peers) deadline() (time.Duration, bool) {
	if slices.Contains(p.pageChanged, true) {
		return min(p.beatAt, p.publishAt), p.enabled
	}
	return p.beatAt, p.enabled
}

// send publishes all pages, or the changed ones.
func (p *peers) send(out *outbox, all bool) {
	for n, changed := range p.pageChanged {
		if !all && !changed {
			continue
		}
		p.pageChanged[n] = false
		page := checker.Page{Keep: beatsValid * p.beat}
		for _, c := range p.checks[n*checker.PageResults : min(len(p.checks), (n+1)*checker.PageResults)] {
			if sh := c.shared; sh.voted {
				res := checker.PageResult{Check: sh.id, Opinion: sh.own}
				if !sh.own.Up {
					res.Detail = sh.detail
				}
				page.Results = append(page.Results, res)
			}
		}
		if len(page.Results) > 0 || all && n == 0 { // an empty first page shows that this director is alive
			p.publishAt = out.now + publishGap
			out.Emit(event.Publish{Topic: fmt.Sprint(checksTopic, n), Data: page.Encode()})
		}
	}
}

// countFlap records that a peer's result changed sooner than its check can.
func (p *peers) countFlap(now time.Duration, peer string) {
	p.flaps.count(now, peer, peerFlapWindow, math.MaxInt)
}

// flappingCondition reports peers that keep changing their results. A healthy clusterd does that only
// when its messages are delayed and then arrive together.
func (p *peers) flappingCondition(now time.Duration) []event.Condition {
	var names []string
	c := event.Condition{Kind: event.EventCheckRestless}
	for _, f := range p.flaps {
		if f.times >= peerFlapLimit && now-f.last <= peerFlapWindow {
			if len(names) == 0 {
				c.SinceAt = f.first
			}
			names = append(names, f.key)
		}
	}
	if len(names) == 0 {
		return nil
	}
	c.Text = fmt.Sprintf("%s reports changes in its health check results faster than the checks should "+
		"run (delay_loop); the extra changes are ignored",
		strings.Join(names, ", "))
	c.Todo = fmt.Sprintf("look for high load or a flapping link on %s: run \"top\" and "+
		"\"journalctl -u clusterd\" there. If you find neither, the host may be compromised; remove it "+
		"with clusterctl member remove %s", names[0], shellescape.Quote(names[0]))
	return []event.Condition{c}
}

// overruledCondition reports that this director cannot reach servers that its peers reach.
func (p *peers) overruledCondition() []event.Condition {
	if p.overruled == 0 {
		return nil
	}
	c := p.checks[slices.IndexFunc(p.checks, func(c *check) bool { return c.shared.overruled })]
	text := fmt.Sprintf("real server %s fails its check on this director, but stays in service because "+
		"other directors reach it. Result on this director: %s%s",
		c.server().name(), c.shared.detail, c.shared.voteSuffix(p.members.Self))
	if p.overruled > 1 {
		text += "; the same applies to " + event.Plural(p.overruled-1, "other check")
	}
	return []event.Condition{{Kind: event.EventCheckOverruled, Reported: true, SinceAt: p.overruledAt,
		Text: text,
		Todo: fmt.Sprintf("check this director's route with ip route get %[1]v. If the route is correct, "+
			"compare the check results here and on the other directors: "+
			"clusterctl probe %[1]v", c.server().cfg.Addr.V)}}
}
