package elector

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// tracker is a vrrp_script, track_file, vrrp_track_process, track_service or bfd_instance that is in use.
type tracker struct {
	*vrrp.Tracker
	weight  int // for track lines without their own
	reverse bool
	same    any // if equal after a reload, the verdict is kept, as in keepalived

	services map[string][]config.Track // of a track_service: event.ServiceTracks

	judged  bool           // a result has decided the verdict, or confirmed that of init_fail
	script  *config.Script // nil for other kinds
	running bool
	started time.Duration   // of the latest run
	due     time.Duration   // next start
	since   time.Duration   // of the verdict
	exit    int             // of the last run
	refusal checker.Refusal // of the last run
	stale   string          // why the latest attempts of a built-in check were skipped
	staleAt time.Duration
	pushed  int64 // the generation that added or changed it, until it first passes
	blamed  int64 // the same, unless it replaces a tracker that was failing: then that one's
	silence silence
	pace    pace
}

// TrackerStatus is what status shows of a vrrp_script, track_file and the like.
type TrackerStatus struct {
	Kind   string `json:"kind"` // script, file, process, service or bfd
	Name   string `json:"name"`
	Health string `json:"health"`         // unknown, good, bad or disabled
	Exit   int    `json:"exit,omitempty"` // of a script: how it ended last
	Value  int    `json:"-"`              // of a file: its number; of a process: how many run
	// FailsSince is the generation that added or changed a tracker which has failed ever since, unless the tracker
	// that it replaced was failing already.
	FailsSince int64  `json:"fails_since,omitempty"`
	Check      string `json:"check,omitempty"`   // of a script: the kind of its built-in check
	Primary    bool   `json:"primary,omitempty"` // the script should pass on exactly one director
	Detail     string `json:"detail,omitempty"`  // of a script or process: why it fails
	// Inherited says that a push has changed a primary script, and that Health is still that of the old one.
	Inherited bool `json:"inherited,omitempty"`
	// Role is primary or replica for a script that asks a database whether this host has that role.
	Role string `json:"role,omitempty"`
}

// maxDetail bounds TrackerStatus.Detail, in characters.
const maxDetail = 300

// Trackers lists everything that instances track except interfaces, in file order.
func (e *Elector) Trackers() []TrackerStatus {
	out := make([]TrackerStatus, 0, len(e.trackers))
	for _, t := range e.trackers {
		s := TrackerStatus{Kind: t.Config().Kind.String(), Name: t.Config().Name,
			Health: t.Health().String(), Exit: t.exit, Value: t.Value()}
		if t.Health() == vrrp.HealthBad {
			s.FailsSince = min(t.pushed, t.blamed)
			if t.script != nil || t.Config().Kind == vrrp.TrackProcess {
				s.Detail = fmt.Sprintf("%.*s", maxDetail, t.Detail())
			}
		}
		if sc := t.script; sc != nil {
			if s.Primary = sc.Primary.V; sc.Check != nil {
				s.Check = sc.Check.Kind
			}
			s.Role = roleAskedBy(sc)
			s.Inherited = s.Primary && !t.judged && t.Health() != vrrp.HealthUnknown
		}
		out = append(out, s)
	}
	return out
}

// failsAndMakesWayFor reports whether a push changes or removes a failing tracker while it adds another of that kind.
// A primary script fails on most directors by design.
func (t *tracker) failsAndMakesWayFor(added vrrp.TrackerConfig, used map[named]bool) bool {
	c := t.Config()
	replaced := c.Kind == added.Kind && (c.Name == added.Name || !used[named{c.Kind, c.Name}])
	return replaced && t.Health() == vrrp.HealthBad && (t.script == nil || !t.script.Primary.V)
}

// named identifies a tracker.
type named struct {
	kind vrrp.TrackKind
	name string
}

// configureTrackers keeps the state of unchanged trackers, and leaves out unused ones.
func (e *Elector) configureTrackers(c *config.Config) {
	used := map[named]bool{}
	use := func(kind vrrp.TrackKind, list []config.Track) {
		for _, t := range list {
			used[named{kind, t.Name}] = true
		}
	}
	use(vrrp.TrackScript, c.ScriptTracks())
	services := event.ServiceTracks(c)
	for _, i := range c.Instances {
		use(vrrp.TrackFile, i.TrackFiles)
		use(vrrp.TrackProcess, i.TrackProcesses)
		use(vrrp.TrackService, services[i.Name])
	}
	for _, g := range c.SyncGroups {
		use(vrrp.TrackFile, g.TrackFiles)
		use(vrrp.TrackProcess, g.TrackProcesses)
	}
	old := e.trackers
	e.trackers = nil
	add := func(cfg vrrp.TrackerConfig, t *tracker) {
		if !used[named{cfg.Kind, cfg.Name}] {
			return
		}
		at := slices.IndexFunc(old, func(o *tracker) bool {
			return o.Config().Kind == cfg.Kind && o.Config().Name == cfg.Name &&
				reflect.DeepEqual(o.same, t.same)
		})
		if at >= 0 {
			t.Tracker, t.judged, t.running, t.due, t.since, t.exit = old[at].Tracker, old[at].judged,
				old[at].running, old[at].due, old[at].since, old[at].exit
			t.pushed, t.blamed, t.stale, t.staleAt = old[at].pushed, old[at].blamed, old[at].stale, old[at].staleAt
			t.started, t.silence, t.pace = old[at].started, old[at].silence, old[at].pace
			t.Reconfigure(cfg)
		} else if t.Tracker, t.due = vrrp.NewTracker(cfg), e.now; !e.causes.First {
			t.pushed, t.blamed = e.generations.Number, e.generations.Number
			if at := slices.IndexFunc(old, func(o *tracker) bool { return o.failsAndMakesWayFor(cfg, used) }); at >= 0 {
				t.blamed = min(old[at].pushed, old[at].blamed)
			}
		}
		e.trackers = append(e.trackers, t)
	}
	resumes := e.resumesScripts()
	for _, s := range c.Scripts {
		t := &tracker{weight: s.Weight.V, reverse: s.Reverse, same: s.Question(), script: s}
		add(vrrp.TrackerConfig{Kind: vrrp.TrackScript, Name: s.Name, Rise: s.Rise.V, Fall: s.Fall.V,
			InitFail: s.InitFail && !resumes, Role: s.Primary.V}, t)
		if good, known := e.recovered.Scripts[s.Name]; known && resumes && t.Tracker != nil {
			t.Resume(good, map[bool]string{true: "passed", false: "failed"}[good]+" before the vrrp worker restarted")
			t.judged = true
		}
		t.keepRole(old)
	}
	e.recovered.Scripts = nil
	e.configureVerdicts(c)
	var watch event.WatchTrackers
	for _, f := range c.TrackFiles {
		add(vrrp.TrackerConfig{Kind: vrrp.TrackFile, Name: f.Name},
			&tracker{weight: f.Weight.V, reverse: f.Reverse, same: f.File.V})
		if used[named{vrrp.TrackFile, f.Name}] {
			watch.Files = append(watch.Files, f)
		}
	}
	for _, p := range c.TrackProcesses {
		cfg := vrrp.TrackerConfig{Kind: vrrp.TrackProcess, Name: p.Name, MinCount: p.Quorum.V,
			UpDelay: p.ForkDelay.V, DownDelay: p.TermDelay.V}
		if p.QuorumMax.Set {
			cfg.Limited, cfg.MaxCount = true, p.QuorumMax.V
			if cfg.MinCount > cfg.MaxCount && !p.Quorum.Set {
				cfg.MinCount = cfg.MaxCount // quorum_max 0: it must not run
			}
		}
		add(cfg, &tracker{weight: p.Weight.V, reverse: p.Reverse, same: []any{p.Process, p.FullCommand.V,
			p.ParamMatch}})
		if used[named{vrrp.TrackProcess, p.Name}] {
			watch.Processes = append(watch.Processes, p)
		}
	}
	watch.Services = event.TrackedServices(c)
	for _, name := range watch.Services {
		add(vrrp.TrackerConfig{Kind: vrrp.TrackService, Name: name},
			&tracker{weight: config.ServiceWeight, services: services})
	}
	watch.BFDs = c.BFDs
	for _, b := range c.BFDs { // even if no instance tracks it, a dead neighbour is reported
		used[named{vrrp.TrackBFD, b.Name}] = true
		add(vrrp.TrackerConfig{Kind: vrrp.TrackBFD, Name: b.Name},
			&tracker{weight: b.Weight.V, reverse: b.Reverse, same: b.Neighbor.V})
	}
	if n := len(watch.Files) + len(watch.Processes) + len(watch.Services) + len(watch.BFDs); n > 0 ||
		e.watching {
		e.watching = n > 0
		e.emit(watch)
	}
}

func (e *Elector) tracker(kind vrrp.TrackKind, name string) *tracker {
	for _, t := range e.trackers {
		if c := t.Config(); c.Kind == kind && c.Name == name {
			return t
		}
	}
	return nil
}

// deadline returns when the next run or the end of a delay is due.
func (t *tracker) deadline() (time.Duration, bool) {
	if t.script == nil {
		return t.Deadline()
	}
	at := min(t.silence.deadline(), t.overdueTime())
	if !t.running {
		at = min(at, t.due)
	}
	return at, at != never
}

func (t *tracker) tick(e *Elector) {
	if t.script == nil {
		if t.Tick(e.now) {
			e.causes.Timer(e.now)
			t.changed(e)
		}
		return
	}
	if t.silence.deadline() <= e.now && t.endSilence(e.now) {
		e.causes.Timer(e.now)
		t.changed(e)
	}
	t.checkOverdue(e)
	if t.running || t.due > e.now {
		return
	}
	interval := t.script.Interval.V
	if interval <= 0 {
		interval = time.Second
	}
	timeout := t.script.Timeout.V
	if timeout <= 0 {
		timeout = interval
	}
	t.running, t.started = true, e.now
	t.pace.await(e.now)
	t.due = e.now + interval // from start to start; a run still going at that instant delays the next
	question, _ := t.same.(string)
	e.emit(event.RunScript{Script: t.script.Name, Command: t.script.Command, Check: t.script.Check,
		Timeout: timeout, Question: question})
}

// tracked applies a result to a tracker.
func (e *Elector) tracked(kind vrrp.TrackKind, name string, take func(*tracker) bool) {
	if t := e.tracker(kind, name); t != nil && take(t) {
		e.causes.First, t.judged = !t.judged, true
		t.changed(e)
	}
}

// replaced reports whether a result is from a script that a reload has changed since the run began.
func (e *Elector) replaced(ev event.ScriptResult) bool {
	t := e.tracker(vrrp.TrackScript, ev.Script)
	return t != nil && ev.Question != "" && t.same != ev.Question
}

func (e *Elector) scriptResult(ev event.ScriptResult) {
	if t := e.tracker(vrrp.TrackScript, ev.Script); t != nil && t.Health() == vrrp.HealthBad {
		defer func(was string) {
			if t.Health() == vrrp.HealthBad && t.Detail() != was {
				e.evaluate() // so that the status has its latest output
			}
		}(t.Detail())
	}
	if t := e.tracker(vrrp.TrackScript, ev.Script); t != nil {
		defer t.noteAnswer(e, ev)
	}
	e.tracked(vrrp.TrackScript, ev.Script, func(t *tracker) bool {
		t.running, t.exit, t.refusal = false, ev.ExitCode, ev.Refusal
		was := t.stale
		t.stale = ""
		switch decided := t.Health() == vrrp.HealthGood || t.Health() == vrrp.HealthBad; {
		case t.withholds(e.now, ev):
			return false
		case t.script.Primary.V: // a host is the primary only while the script says so
			if ev.ExitCode == 0 && t.Health() == vrrp.HealthGood { // this confirms the verdict of keepRole
				t.judged, t.pushed = true, 0
			}
		case ev.Skipped && decided:
			if t.stale = event.ScriptOutcome(ev); was == "" {
				t.staleAt = e.now
			}
			return false
		case ev.Disabled || ev.Skipped:
			return t.Disable(event.ScriptOutcome(ev))
		}
		t.judged = t.judged || ev.ExitCode != 0 && t.Health() == vrrp.HealthBad
		return t.Result(e.now, ev.ExitCode == 0, event.ScriptOutcome(ev))
	})
}

// keepRole gives a changed "primary" script the verdict of its predecessor. Without any verdict, every director
// could take the VIP until the first result.
func (t *tracker) keepRole(old []*tracker) {
	if t.Tracker == nil || !t.script.Primary.V || t.judged {
		return
	}
	for _, o := range old {
		if o.script != nil && o.script.Name == t.script.Name && o.Health() != vrrp.HealthUnknown {
			t.Resume(o.Health() == vrrp.HealthGood, o.Detail())
		}
	}
}

// changed reports and applies a new verdict.
func (t *tracker) changed(e *Elector) {
	c := t.Config()
	if t.script != nil {
		e.moves++
	}
	if c.Role {
		t.updateSuccession(e)
		t.pace.overdue, t.pace.lost = false, false
	}
	if t.since = e.now; t.Health() == vrrp.HealthGood {
		t.pushed = 0
	}
	en := event.Entry{Instance: c.Name, Detail: t.Detail(), To: t.Health().String(),
		Warn: t.Health() == vrrp.HealthBad}
	switch {
	case c.Kind == vrrp.TrackFile: // the weight decides whether a number is good or bad
		en.Event, en.To, en.Warn = event.EventFileValue, "", false
	case t.Health() == vrrp.HealthDisabled:
		en.Event, en.Warn = event.EventScriptDisabled, true
	case en.Warn:
		en.Event = event.EventKind(c.Kind.String() + ".down")
	default:
		en.Event = event.EventKind(c.Kind.String() + ".up")
	}
	if c.Role {
		en.Warn, en.Facts = false, event.WithCase(event.CasePrimary)
	}
	e.report(en)
	e.evaluate()
}

// badTrackers returns the conditions for scripts that cannot be started and BFD sessions that are down.
func (e *Elector) badTrackers() (out []event.Condition) {
	for _, t := range e.trackers {
		if c := t.Config(); c.Kind == vrrp.TrackBFD && t.Health() == vrrp.HealthBad {
			out = append(out, event.Condition{Kind: event.EventBFDDown, Subject: c.Name, Reported: true, SinceAt: t.since,
				Text: fmt.Sprintf("no BFD session with %v: %s", t.same, t.Detail()),
				Todo: "check the BFD neighbour and the path to it; the neighbour's BFD configuration must " +
					"list this director's address"})
		}
		if t.stale != "" {
			out = append(out, event.Condition{Kind: event.EventScriptStale, Subject: t.Config().Name, SinceAt: t.staleAt,
				Text: fmt.Sprintf("vrrp_script %s cannot be run, so its last result (%s) stays in force: %s",
					t.Config().Name, t.Health(), t.stale), Todo: t.remedy()})
		}
		if t.Health() == vrrp.HealthDisabled {
			out = append(out, event.Condition{Kind: event.EventScriptDisabled, Subject: t.Config().Name, Reported: true,
				SinceAt: t.since,
				Text: "vrrp_script cannot be started and is ignored by the instances that track it: " +
					t.Detail(),
				Todo: t.remedy()})
		}
	}
	return out
}

// remedy says what to do about a script that cannot be run.
func (t *tracker) remedy() string {
	if t.script.Check != nil && t.refusal == (checker.Refusal{}) {
		return "fix the cause on this director; a check needs a free socket, and its source address and interface"
	}
	return event.RemedyToStart(t.refusal)
}

// line translates one line of a track block.
func (t *tracker) line(l config.Track) vrrp.Tracked {
	w := t.weight
	if l.Weight.Set {
		w = l.Weight.V
	}
	// reverse on the line overrides that of the tracker (keepalived 2.2.7, measured).
	return vrrp.Tracked{Tracker: t.Tracker, Weight: w, Reverse: l.Reverse || t.reverse && !l.NoReverse}
}

// tracks returns the lines that count for an instance, including those of its sync group. In a group,
// vrrp.InGroup decides which weighted lines remain.
func (i *instance) tracks(e *Elector) []vrrp.Tracked {
	var lines []vrrp.Tracked
	add := func(kind vrrp.TrackKind, list []config.Track) {
		for _, l := range list {
			if t := e.tracker(kind, l.Name); t != nil { // the parser rejects unknown names
				lines = append(lines, t.line(l))
			}
		}
	}
	links := func(list []config.Track) {
		for _, l := range list {
			if k := e.links[l.Name]; k != nil {
				lines = append(lines, vrrp.Tracked{Tracker: k.tracker, Weight: l.Weight.V,
					Reverse: l.Reverse})
			}
		}
	}
	add(vrrp.TrackScript, i.cfg.TrackScripts)
	add(vrrp.TrackFile, i.cfg.TrackFiles)
	add(vrrp.TrackProcess, i.cfg.TrackProcesses)
	if k := slices.IndexFunc(e.trackers, func(t *tracker) bool { return t.services != nil }); k >= 0 {
		add(vrrp.TrackService, e.trackers[k].services[i.cfg.Name])
	}
	add(vrrp.TrackBFD, i.cfg.TrackBFDs)
	links(i.cfg.WeightedIfaces)
	if i.group == nil {
		return lines
	}
	g := i.group.cfg
	add(vrrp.TrackScript, g.TrackScripts)
	add(vrrp.TrackFile, g.TrackFiles)
	add(vrrp.TrackProcess, g.TrackProcesses)
	add(vrrp.TrackBFD, g.TrackBFDs)
	links(slices.DeleteFunc(slices.Clone(g.TrackIfaces),
		func(t config.Track) bool { return t.Name == i.cfg.Interface.V }))
	if !g.TrackingWeights.V {
		lines, _ = vrrp.InGroup(lines) // the parser warns about the dropped lines
	}
	return lines
}

// trackersText counts what is tracked.
func (e *Elector) trackersText() string {
	n := map[vrrp.TrackKind]int{}
	for _, t := range e.trackers {
		n[t.Config().Kind]++
	}
	text := event.Plural(n[vrrp.TrackScript], "tracked script")
	count := func(kind vrrp.TrackKind, noun string) {
		if n[kind] > 0 {
			text += ", " + event.Plural(n[kind], noun)
		}
	}
	count(vrrp.TrackFile, "tracked file")
	count(vrrp.TrackProcess, "tracked process")
	count(vrrp.TrackService, "tracked service")
	count(vrrp.TrackBFD, "BFD session")
	return text
}
