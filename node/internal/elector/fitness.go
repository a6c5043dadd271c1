package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// fitness returns this director's facts for an instance and its sync group.
func (i *instance) fitness(e *Elector) fitness.Facts {
	f := e.fitness.Instances[fitness.Every]
	f.Add(e.unrunnable.Instances[fitness.Every])
	lacks := slices.Contains(e.fitness.Lacking, netip.Addr{})
	for _, m := range i.movesWith() {
		f.Add(e.fitness.Instances[m.cfg.Name])
		f.Add(e.unrunnable.Instances[m.cfg.Name])
		f.Trackers.Add(m.own.failing...)
		if at := slices.IndexFunc(m.own.tracks, vrrp.Tracked.CheckFails); at >= 0 && f.Check == "" {
			f.Check = m.own.tracks[at].Config().Name
		}
		lacks = lacks || slices.ContainsFunc(m.all,
			func(a config.Address) bool { return slices.Contains(e.fitness.Lacking, a.Prefix.Addr()) })
	}
	switch {
	case !e.sync.enabled:
	case e.syncWait() == 0: // the file says that connections do not matter
	case lacks:
		f.Sync = fitness.Missing
	case len(e.fitness.Lacking) > 0:
		f.Sync = fitness.Incomplete
	case e.sync.pending:
		f.Sync = fitness.Unconfirmed
	default:
		f.Sync = fitness.Confirmed
	}
	return f
}

func (e *Elector) setFitness(ev event.Fitness) {
	e.fitness = ev.Report
	e.fitnessChanges++
	// The kernel dropped the connections of a real server while that was out of its table.
	if slices.ContainsFunc(e.instances, (*instance).mayPreemptSoon) {
		e.beginSync()
	}
	e.constrainAll()
}

func (e *Elector) setUnrunnable(ev event.Unrunnable) {
	e.unrunnable = ev.Report
	e.fitnessChanges++
	e.constrainAll()
}

// mayPreemptSoon reports whether the instance outranks its owner, or has not heard one yet.
func (i *instance) mayPreemptSoon() bool {
	return i.m.State() == vrrp.Backup && (i.rival.outranked || !i.m.Master().IsValid())
}

// rival is what a backup knows of the owner that it hears.
type rival struct {
	src       netip.Addr
	priority  uint8 // of its last advert
	isolated  bool  // that advert had a lower one, see truePriority
	outranked bool  // plain VRRP would preempt it
	fell      bool  // its priority has fallen since its last answer
	weakened  bool  // and another advert has come since then
	answer    *peers.OwnerFitness
	heardAt   time.Duration // the answer
	shared    bool          // this director then had all the faults of the answer
	askAt     time.Duration // not before
}

const (
	// askOwnerEvery spaces the questions to an owner with a short advert interval.
	askOwnerEvery = 500 * time.Millisecond
	// askBetterOwnerEvery spaces those of an impaired backup that would not preempt.
	askBetterOwnerEvery = 5 * time.Second
	// answerLife is after how long an owner's answer is stale. It outlasts an upgrade.
	answerLife = config.FlowsWait
)

// hearOwner follows each accepted advert. A backup that would preempt first has its connections confirmed, and
// asks the owner for its facts for as long as its own are not flawless. Any other asks if it has a fault that
// would rule out a fast takeover.
func (i *instance) hearOwner(e *Elector, p vrrp.Packet) {
	r, was := &i.rival, i.rival
	priority, _ := p.Priority()
	if i.m.State() != vrrp.Backup || i.m.Master() != p.Src || priority == vrrp.PriorityStop {
		return
	}
	if priority = i.truePriority(e, p.Src, priority); r.src != p.Src {
		*r = rival{src: p.Src, priority: priority}
	}
	r.isolated = i.rx.isolated
	r.weakened = r.fell
	if priority < r.priority && !i.endsBoost(e) {
		r.fell, r.askAt = true, 0
	}
	r.priority, r.outranked = priority, priority < min(i.m.Priority(), i.own.settings.PreemptBelow)
	if !r.outranked {
		i.followBetterOwner(e)
	} else if !was.outranked {
		r.askAt = 0
	}
	justJoined := !was.src.IsValid() // it asked when it became BACKUP
	if r.outranked && !was.outranked && !justJoined && !e.sync.pending {
		e.sync.again = true
		e.beginSync()
	}
	if !r.outranked && !was.outranked {
		if r.isolated != was.isolated {
			i.react(e, nil)
		}
		return
	}
	own := i.fitness(e)
	if r.outranked && e.can.Ask && e.now >= r.askAt && fitness.Judge(&own, nil).Verdict != fitness.Fit {
		r.askAt = e.now + askOwnerEvery
		i.peers.AskFitness(e.now, p.Src)
	}
	if i.m.Waits() != "" {
		e.sync.beginWait(e.now, e.cluster().SyncWait())
	}
	i.react(e, nil)
}

// followBetterOwner keeps the answer of an owner that outranks this director current, while it matters.
func (i *instance) followBetterOwner(e *Elector) {
	r, impaired := &i.rival, false
	if len(e.fitness.Instances) > 0 {
		own := i.fitness(e)
		impaired = own.Host.Len()+own.Services.Len()+own.Ports.Len() > 0
	}
	if r.fell || !impaired {
		r.answer = nil
	}
	r.fell, r.weakened = false, false
	if impaired && i.own.settings.DeadInterval > 0 && e.can.Ask && e.now >= r.askAt {
		r.askAt = e.now + askBetterOwnerEvery
		i.peers.AskFitness(e.now, r.src)
	}
}

// endsBoost reports whether the owner's priority falls because the raise of a fast takeover from this director ends.
func (i *instance) endsBoost(e *Elector) bool {
	return i.rival.priority == i.m.Priority()+1 && e.now-i.m.Since() < 2*boostSettle+i.m.MasterDownInterval()
}

func (i *instance) ownerAnswered(e *Elector, a peers.OwnerFitness) {
	r := &i.rival
	if r.src != a.Master {
		*r = rival{src: a.Master, priority: a.Priority}
	}
	if a.Facts != nil && a.Priority <= r.priority { // not from before its priority fell
		r.answer, r.heardAt, r.fell, r.weakened = &a, e.now, false, false
		r.shared = !fitness.OwnerFails(a.Facts, new(i.fitness(e)))
		i.react(e, nil)
	}
}

// contest returns the policy's input about fitness.
func (i *instance) contest(e *Elector) policy.Contest {
	r, wait := &i.rival, e.cluster().FlowsWait
	c := policy.Contest{Own: i.fitness(e), Weakened: r.weakened, Bounded: wait.Set, Succession: i.succession,
		WaitOver: e.sync.until != 0 && e.now >= e.sync.until || wait.Set && wait.V == 0}
	c.Steady = r.outranked && i.ownerIsSteady(e)
	c.Foreign = r.src.IsValid() && e.peers.Members.Name(r.src) == ""
	if r.answer != nil && !r.weakened {
		c.Owner, c.Stale = r.answer.Facts, e.now-r.heardAt >= max(answerLife, i.m.MasterDownInterval())
		c.Weakened = r.answer.Resigns && !c.Stale
		c.Shared = r.shared && e.now-r.heardAt < askOwnerEvery+i.m.MasterDownInterval()
	}
	return c
}

// ownerIsSteady implements policy.Contest.Steady. Members run one file, so the owner has this director's trackers.
func (i *instance) ownerIsSteady(e *Elector) bool {
	const drained = 1 // the priority of an owner that wants to leave
	weighted := func(m *instance) bool {
		return slices.ContainsFunc(m.own.tracks, func(t vrrp.Tracked) bool { return t.Weight != 0 })
	}
	return i.rival.priority > drained && e.peers.Members.Name(i.rival.src) != "" && !slices.ContainsFunc(i.movesWith(), weighted)
}
