package messenger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/alert"
	"quorate/agent/events"
	"quorate/agent/fleet"
	"quorate/agent/webhook"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/notify"
)

// Config is what a Messenger needs. All but Services is required.
type Config struct {
	Dir    string // what people know is kept in it
	Fleet  *fleet.Members
	Feed   *events.Feed
	Policy *notify.Policy
	// Store is the present one; nil: it is not open.
	Store func() cluster.Store
	// Publish tells the other directors; what they say comes by Hear.
	Publish func([]byte) error
	// Finding tells of what is wrong, and keeps it; without a Text nothing is.
	Finding func(node.Condition)
	Log     *slog.Logger
	// Services returns a page of this director's services. Without it, alerts cover only the services
	// and real servers that the status lists.
	Services func(context.Context, node.ServiceQuery) (node.ServicePage, error)
}

const (
	fileName = "alerts.json"
	// roleEvery is how often a director looks whether it is the one to send, and leaderless is how
	// long it waits for a leader before others count. After its own start it waits for starting.
	roleEvery  = time.Second
	leaderless = roleEvery * 3 / 2 // two looks, even if the first was late
	starting   = 15 * time.Second
)

// Messenger is that of one director. Only the one that leads the cluster sends.
type Messenger struct {
	cfg   Config
	input chan any
	// Of watchRole alone: when there last was a leader, and when all members last answered.
	led, whole time.Time
	wanted     atomic.Bool // there are receivers

	// Of Run alone:
	rules     alert.Rules
	machine   *alert.Machine
	boxes     []*outbox
	status    *health.Status
	open      map[int]int           // messages, and how many of their letters are waiting
	pending   map[string]alert.Told // by key: sent alerts that some receivers lack
	shared    []alert.Told          // the record after its first piece
	cursor    int                   // in shared: the start of the next piece
	unshared  int                   // entries of shared that are left to publish
	nextSave  <-chan time.Time
	nextPiece <-chan time.Time
	looking   bool // a status is being fetched
	lookAgain bool
	sends     bool
	lingers   bool          // it keeps the role for one more look
	lifetime  time.Duration // of the last alert.Repeat
	kept      []byte
	news      <-chan api.News
	leave     func()

	relaying        chan struct{} // one letter at a time goes by other directors
	relayingRepeats chan struct{} // the same for repeats, which must not hold up letters
	mail            *notify.RelayState
	incomplete      atomic.Bool // the last look could not list all unhealthy services
}

// New returns one that does nothing before Run.
func New(cfg Config) *Messenger {
	return &Messenger{cfg: cfg, input: make(chan any, 100), open: map[int]int{}, led: time.Now().Add(starting - leaderless),
		whole:    time.Now().Add(starting - leaderless),
		relaying: make(chan struct{}, 1), relayingRepeats: make(chan struct{}, 1),
		pending: map[string]alert.Told{}, mail: notify.NewRelayState(cfg.Log)}
}

type (
	heard []alert.Told
	role  struct {
		sends  bool
		silent time.Duration // see alert.Role
	}
	looked struct{ status *health.Status }
	worded struct {
		id int
		m  alert.Message
	}
)

// Configure takes the configuration that this director runs from now on.
func (m *Messenger) Configure(c *config.Config) { m.say(alert.RulesOf(c)) }

// Hear takes what another director has published.
func (m *Messenger) Hear(data []byte) error {
	var list []alert.Told
	if err := json.Unmarshal(data, &list); err != nil {
		return err
	}
	m.say(heard(list))
	return nil
}

// say waits for nobody: who is silent for so long has died.
func (m *Messenger) say(v any) {
	select {
	case m.input <- v:
	case <-time.After(time.Second):
	}
}

// Run tells people until ctx ends.
func (m *Messenger) Run(ctx context.Context) {
	path := filepath.Join(m.cfg.Dir, fileName)
	var before []alert.Told
	m.kept, _ = os.ReadFile(path) // else people are told again
	if err := json.Unmarshal(m.kept, &before); err != nil && len(m.kept) > 0 {
		m.cfg.Log.Warn("the record of sent notifications is damaged; some notifications may be sent again",
			"error", err)
	}
	m.machine = alert.New(clock.Instant(), before)
	m.inherit(before)
	m.leave = func() {}
	defer func() { m.leave() }()
	repeat, repeats := planRepeats(path)
	go m.watchRole(ctx)
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for {
		select {
		case <-ctx.Done():
			if m.nextSave != nil {
				m.save(m.record())
			}
			return
		case v := <-m.input:
			m.take(ctx, v)
		case n, ok := <-m.news:
			if !ok {
				m.follow(m.sends)
			} else if n.Entry != nil {
				m.step(ctx, alert.Entry{Entry: *n.Entry})
			}
		case <-m.nextSave:
			m.nextSave = nil
			m.save(m.record())
		case <-repeat:
			m.share()
			if repeats--; repeats > 0 {
				repeat = time.After(repeatEvery)
			}
		case <-m.nextPiece:
			m.publishPiece()
		case <-alarm.C:
			m.step(ctx, alert.Tick{})
		}
		if at, ok := m.machine.Deadline(); ok {
			alarm.Reset(max(at-clock.Instant(), 10*time.Millisecond))
		}
	}
}

func (m *Messenger) take(ctx context.Context, v any) {
	switch v := v.(type) {
	case alert.Rules:
		m.rules = v
		m.wanted.Store(v.Any())
		m.receivers(ctx)
	case heard:
		m.inherit(v)
		m.step(ctx, alert.Heard{List: v})
		if m.nextSave == nil { // once for several pieces
			m.nextSave = time.After(time.Second)
		}
	case role:
		// The end of a partition takes the role away just as a waiting request gets through. Unless its
		// answer is recorded, nobody resolves that alert.
		v.sends = v.sends && m.rules.Any()
		if m.lingers = !m.lingers && m.sends && !v.sends && len(m.open) > 0; !m.lingers && v.sends != m.sends {
			m.follow(v.sends)
			m.setRole(ctx, v.sends)
		}
		if v.sends {
			m.step(ctx, alert.Role{Sends: true, Silent: v.silent})
		}
	case looked:
		m.status, m.looking = v.status, false
		m.step(ctx, alert.Looked{Status: v.status})
		if m.lookAgain {
			m.startLook(ctx)
		}
	case worded:
		m.post(ctx, v)
	case outcome:
		m.came(ctx, v)
	}
}

// setRole starts or stops sending. Undelivered alerts pass from one sender to the next.
func (m *Messenger) setRole(ctx context.Context, sends bool) {
	if !sends {
		m.notePending()
	}
	m.sends = sends
	m.receivers(ctx)
	m.resume(slices.Collect(maps.Values(m.pending)))
	m.step(ctx, alert.Role{Sends: sends})
}

// startLook fetches the status. Fetches do not overlap, so that an old status never follows a new one.
func (m *Messenger) startLook(ctx context.Context) {
	if m.lookAgain = m.looking; !m.looking {
		m.looking = true
		go func() { m.report(ctx, looked{m.look(ctx)}) }()
	}
}

// report passes Run the result of work that Run has started. Unlike say, it never drops the result.
func (m *Messenger) report(ctx context.Context, v any) {
	select {
	case m.input <- v:
	case <-ctx.Done():
	}
}

// follow begins to hear of events, or ends that.
func (m *Messenger) follow(wanted bool) {
	m.leave()
	m.news, m.leave = nil, func() {}
	if wanted {
		m.news, m.leave = m.cfg.Feed.Follow()
	}
}

func (m *Messenger) step(ctx context.Context, ev alert.Event) {
	m.machine.Step(clock.Instant(), ev)
	for _, a := range m.machine.Ready() {
		switch a := a.(type) {
		case alert.Look:
			m.startLook(ctx)
		case alert.Send:
			go m.word(ctx, a, m.status)
		case alert.Tell:
			m.share()
		case alert.Repeat:
			m.repeat(a)
		}
	}
}

// word puts alerts into words, and signs the message.
func (m *Messenger) word(ctx context.Context, s alert.Send, st *health.Status) {
	msg := alert.NewMessage(s.Alerts, st, nil)
	m.sign(&msg)
	m.report(ctx, worded{s.ID, msg})
}

func (m *Messenger) sign(msg *alert.Message) {
	self := m.cfg.Fleet.Self()
	msg.Cluster, msg.From, msg.Time = self.Cluster.Name, self.Name, m.cfg.Fleet.Now()
}

// post hands a message to those who want something of it.
func (m *Messenger) post(ctx context.Context, w worded) {
	if !m.sends { // not any more, since it was to be put into words
		m.done(ctx, w.id, true)
		return
	}
	n := 0
	for _, o := range m.boxes {
		if own := w.m.Only(o.wants); len(own.Alerts) > 0 {
			n += o.add([]int{w.id}, own)
		}
	}
	if m.open[w.id] = n; n == 0 {
		m.done(ctx, w.id, false)
	}
}

func (m *Messenger) done(ctx context.Context, id int, back bool) {
	delete(m.open, id)
	m.step(ctx, alert.Delivered{ID: id, Back: back})
}

// came takes what came of a letter. People know when one receiver has it; the others go on.
func (m *Messenger) came(ctx context.Context, o outcome) {
	if !slices.Contains(m.boxes, o.from) {
		return
	}
	told := o.err == nil || o.by != ""
	switch {
	case o.repeat:
	case told:
		m.cfg.Log.Info("notification sent", "to", o.from.name, "by", cmp.Or(o.by, "this director"), "answer", least(o.answer))
	case o.last:
		m.cfg.Log.Warn("notification dropped", "to", o.from.name, "error", o.err)
	}
	if (o.err == nil) != (o.from.wrong == nil) || o.by != o.from.by ||
		isThrottled(o.err) != isThrottled(o.from.wrong) {
		o.from.wrong, o.from.by = o.err, o.by
		m.conditions()
	}
	if o.repeat {
		return
	}
	if !o.last {
		m.share() // this receiver may lack what the others have
		return
	}
	shared := false
	for _, id := range o.ids {
		switch left := m.open[id]; {
		case left == 0:
		case told, left == 1:
			m.done(ctx, id, false)
			shared = true
		default:
			m.open[id]--
		}
	}
	if !shared && o.from.idle() { // or the next sender would repeat what this receiver has
		m.share()
	}
}

func isThrottled(err error) bool {
	var t webhook.Throttled
	return errors.As(err, &t)
}

func kindOf(o *outbox) node.EventKind {
	if o.hook {
		return node.EventWebhookFailed
	}
	return node.EventMailFailed
}

// conditions tell of receivers that this director does not reach, with the first reason of each.
func (m *Messenger) conditions() {
	for _, kind := range []node.EventKind{node.EventMailFailed, node.EventWebhookFailed} {
		c := node.Condition{Kind: kind, Remark: true}
		var mute, relayed, throttled []string
		for _, o := range m.boxes {
			if o.wrong == nil || kindOf(o) != kind {
				continue
			}
			if name := o.channel + " (" + o.wrong.Error() + ")"; o.by != "" {
				relayed = append(relayed, name+", so "+o.by+" delivers them instead")
			} else if isThrottled(o.wrong) {
				throttled = append(throttled, name)
			} else {
				mute = append(mute, name)
			}
		}
		var says []string
		if len(mute) > 0 {
			says = append(says, "no director can deliver notifications by "+strings.Join(mute, ", "))
			c.Todo = "correct the configuration, or make the destination reachable from a director; then " +
				"run clusterctl notify test"
		}
		if len(relayed) > 0 {
			says = append(says, "this director cannot deliver notifications by "+
				strings.Join(relayed, "; "))
			c.Todo = cmp.Or(c.Todo, "make the destination reachable from this director; then check with: "+
				"clusterctl notify test")
		}
		if len(throttled) > 0 {
			says = append(says, "notifications are delayed by the rate limit of "+strings.Join(throttled, ", "))
			c.Todo = cmp.Or(c.Todo, "delivery resumes automatically; do not share the webhook with other senders")
		}
		c.Text = strings.Join(says, "; ")
		m.cfg.Finding(c)
	}
}

// receivers opens an outbox for each receiver, while this director sends, and goes on with those
// that are as before.
func (m *Messenger) receivers(ctx context.Context) {
	old := m.boxes
	m.boxes = nil
	if m.sends {
		for _, r := range receivers(&m.rules, m.cfg.Policy, m.mail, false) {
			at := slices.IndexFunc(old, func(o *outbox) bool { return o.key == r.key })
			if at >= 0 {
				old[at].update(r)
				m.boxes = append(m.boxes, old[at])
				old = slices.Delete(slices.Clone(old), at, at+1)
				continue
			}
			box := open(ctx, r, m.relay, func(o outcome) { m.report(ctx, o) })
			box.setLifetime(m.lifetime)
			m.boxes = append(m.boxes, box)
		}
	}
	for _, o := range old {
		o.stop()
	}
	if len(old) > 0 {
		for id := range m.open { // whoever sends now, or the others, will
			m.done(ctx, id, true)
		}
		m.conditions()
	}
}

// Letter is the body of POST /api/v1/deliver: a director has a message for somebody whom it does
// not reach.
type Letter struct {
	Place   int           `json:"place"` // of the receiver in the configuration
	To      string        `json:"to"`    // its name, as a check
	Message alert.Message `json:"message"`
}

// relayWait is longer than a director tries to deliver: who gives up before may have it come twice.
const relayWait = time.Minute

// relay has the other directors deliver a letter, one after the other until one has.
func (m *Messenger) relay(ctx context.Context, r receiver, msg alert.Message) (answer, by string, err error) {
	turn := m.relaying
	if msg.Repeat {
		turn = m.relayingRepeats
	}
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return "", "", nil
	}
	self := m.cfg.Fleet.Self().ID
	for _, d := range m.cfg.Fleet.All() {
		if d.ID == self {
			continue
		}
		a, err := relayThrough(ctx, api.NewMemberClient(d, m.cfg.Fleet.Direct(d)).Call,
			Letter{r.place, r.wireName, msg})
		if err == nil && a.Error == "" {
			return a.Answer, d.Name, nil
		}
		if err == nil && a.RetryAfter > 0 {
			return "", "", webhook.Throttled{Response: "a rate limit error to " + d.Name,
				Wait: time.Duration(min(a.RetryAfter, int(webhook.MaxRetryAfter.Seconds()))) * time.Second}
		}
	}
	return "", "", nil
}

// relayThrough asks one director to deliver a letter. An older release rejects fields that it does
// not know, so it gets the letter again without them.
func relayThrough(ctx context.Context, call func(ctx context.Context, method, path string, in, out any) error,
	l Letter) (a api.Delivery, err error) {
	ctx, cancel := context.WithTimeout(ctx, relayWait)
	defer cancel()
	const path = "/api/v1/deliver"
	rejected := func() bool { return err != nil && api.AsError(err).Code == api.CodeUsage }
	err = call(ctx, http.MethodPost, path, l, &a)
	if rejected() && (l.Message.Repeat || l.Message.Lifetime != 0) {
		l.Message.Repeat, l.Message.Lifetime = false, 0 // but keep the code, which is one of an alert's labels
		err = call(ctx, http.MethodPost, path, l, &a)
	}
	if rejected() {
		l.Message.Time = time.Now()
		l.Message = l.Message.Legacy()
		err = call(ctx, http.MethodPost, path, l, &a)
	}
	return a, err
}

// Deliver sends another director's letter, once.
func (m *Messenger) Deliver(ctx context.Context, c *config.Config, l Letter) api.Delivery {
	rules := alert.RulesOf(c)
	a := api.Delivery{To: l.To}
	list := receivers(&rules, m.cfg.Policy, m.mail, false)
	if l.Place < 0 || l.Place >= len(list) || list[l.Place].wireName != l.To {
		a.Error = "the recipient is not in this director's configuration"
		return a
	}
	answer, err := list[l.Place].send(ctx, l.Message)
	if a.Answer = least(answer); err != nil {
		a.Error = err.Error()
	}
	var throttled webhook.Throttled
	if errors.As(err, &throttled) {
		a.RetryAfter = max(1, int(throttled.Wait.Round(time.Second).Seconds()))
	}
	return a
}

// Test sends a message to everybody, and says what came of it.
func (m *Messenger) Test(ctx context.Context, c *config.Config, by string) []api.Delivery {
	rules := alert.RulesOf(c)
	msg := alert.TestMessage(by)
	m.sign(&msg)
	list := receivers(&rules, m.cfg.Policy, nil, true)
	out := make([]api.Delivery, len(list))
	var wg sync.WaitGroup
	for k, r := range list {
		wg.Go(func() {
			answer, err := r.send(ctx, msg)
			out[k] = api.Delivery{To: r.name, Answer: least(answer)}
			if err != nil {
				out[k].Error = err.Error()
			}
		})
	}
	wg.Wait()
	return out
}
