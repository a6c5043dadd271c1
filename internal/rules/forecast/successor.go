package forecast

import (
	"cmp"
	"slices"

	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// Bar is why a planned move should not go to a director.
type Bar uint8

// Bars, in their order of precedence. From Crashing on, an operator can insist.
const (
	NoBar      Bar = iota
	Absent         // it does not answer, or does not run the instance
	Drained        // by an operator
	WrongRole      // for the instance's primary script
	Unready        // it is not BACKUP
	Deaf           // it does not receive the owner's adverts
	Mute           // its own adverts do not get through, for one instance of the sync group at least
	Crashing       // its vrrp worker keeps crashing
	NoIPVS         // its kernel cannot balance, and that of another director can
	Suspected      // an automatic failover has replaced it; it may see nothing wrong itself
	Unserving      // see fitness.Answer.FailsClients
	FailsCheck     // a tracked script, process or service fails
	numBars
)

// IsFinal reports whether no planned move can go to the director.
func (b Bar) IsFinal() bool { return b != NoBar && b < Crashing }

// Successor is a director that is not the owner.
type Successor struct {
	Director
	Fitness fitness.Answer
	Bar     Bar // the first that applies

	bars [numBars]bool
}

// Has reports whether one of the bars applies, even if another one takes precedence.
func (s Successor) Has(bars ...Bar) bool {
	return slices.ContainsFunc(bars, func(b Bar) bool { return s.bars[b] })
}

// Judge says whether d may succeed the owner. It is the one rule of status, drain, failover and heal. The
// owner may be a zero Director, and directors may include d and the owner.
func Judge(d, owner Director, directors []Director, instance string) Successor {
	s := Successor{Director: d, Fitness: Fitness(d, owner, instance)}
	in, owned := d.Instance(instance), cmp.Or(owner.Instance(instance), &node.InstanceStatus{})
	if in == nil {
		s.Bar, s.bars[Absent] = Absent, true
		return s
	}
	group := d.Group(*in)
	inGroup := func(name string) bool {
		return slices.ContainsFunc(group, func(m node.InstanceStatus) bool { return m.Name == name })
	}
	isMute := func(c node.Condition) bool {
		return c.Kind == node.EventVRRPMute && !c.Remark && inGroup(c.Subject)
	}
	replaces := func(o node.VIPOrder) bool {
		return IsLastingHealing(o) && o.Replaces == d.Name && inGroup(o.Instance)
	}
	suspects := func(other Director) bool { return slices.ContainsFunc(other.Orders, replaces) }
	anyone := func(is func(Director) bool) bool { return is(owner) || slices.ContainsFunc(directors, is) }
	s.bars = [numBars]bool{
		Drained:    in.Order != nil && in.Order.Drains(),
		WrongRole:  in.Standby != "",
		Unready:    in.State != vrrp.Backup.String(),
		Deaf:       owned.Source.IsValid() && in.Master != owned.Source,
		Mute:       slices.ContainsFunc(d.Conditions, isMute),
		Crashing:   d.Crashing,
		NoIPVS:     !d.hasIPVS() && anyone(Director.hasIPVS),
		Suspected:  anyone(suspects),
		Unserving:  s.Fitness.FailsClients(),
		FailsCheck: d.FailedCheck(group...).Name != "",
	}
	s.Bar = Bar(max(0, slices.Index(s.bars[:], true)))
	return s
}

// Shortfall says how a director would fail clients that another one serves, as a phrase that follows its name, or
// returns "". It applies to either as owner or backup, so connection sync does not count.
func Shortfall(d, than Director, instance string) string {
	if a := Fitness(d, than, instance); a.FailsClients() && !a.AboutConnections() {
		return a.String()
	}
	own, theirs := d.facts(instance), than.facts(instance)
	if own == nil || theirs == nil || Fitness(than, d, instance).FailsClients() {
		return ""
	}
	if own.Check != "" && theirs.Check == "" {
		return fitness.Answer{Reason: fitness.CheckFails, Subject: own.Check}.String()
	}
	return ""
}

// HeardInGroup returns the first instance of a sync group for which this backup hears an owner, or "".
func (d Director) HeardInGroup(in node.InstanceStatus) string {
	for _, m := range d.Group(in) {
		if m.State == vrrp.Backup.String() && m.Master.IsValid() {
			return m.Name
		}
	}
	return ""
}

// hasIPVS relies on the conditions, because earlier releases do not report their fitness.
func (d Director) hasIPVS() bool {
	isMissing := func(c node.Condition) bool { return c.Kind == node.EventIPVSMissing }
	return len(d.Instances) > 0 && !slices.ContainsFunc(d.Conditions, isMissing)
}

// Successors judges the directors other than the owner, and orders them for a planned or automatic move.
// The order is by priority, but none comes before one that is fitter. Those with a bar that their fitness
// may not show come next, and the ones with a final bar last.
func Successors(owner Director, directors []Director, instance string) (line []Successor) {
	var able, doubted, barred []Director
	judged := map[string]Successor{}
	for _, d := range directors {
		s := Judge(d, owner, directors, instance)
		judged[d.Name] = s
		switch {
		case d.Name == owner.Name:
		case s.Bar.IsFinal():
			barred = append(barred, d)
		case s.Has(Crashing, NoIPVS, Suspected):
			doubted = append(doubted, d)
		default:
			able = append(able, d)
		}
	}
	for _, d := range slices.Concat(byFitness(able, instance), ByPriority(doubted, instance), barred) {
		line = append(line, judged[d.Name])
	}
	return line
}

// Spare returns the first successor that a failover accepts as it is.
func Spare(line []Successor) (_ Successor, found bool) {
	at := slices.IndexFunc(line, func(s Successor) bool { return s.Bar == NoBar })
	if at < 0 {
		return Successor{}, false
	}
	return line[at], true
}

// IsLastingHealing reports whether an override is an automatic failover, and not the brief return from one.
func IsLastingHealing(o node.VIPOrder) bool {
	return o.Kind() == node.OverrideHealing && o.Until.IsZero()
}

// byFitness orders backups by priority, but none before another that is fitter.
func byFitness(backups []Director, instance string) (line []Director) {
	for rest := ByPriority(backups, instance); len(rest) > 0; {
		at := max(0, slices.IndexFunc(rest, func(d Director) bool {
			return !slices.ContainsFunc(rest, func(o Director) bool { return o.isFitter(d, instance) })
		}))
		line = append(line, rest[at])
		rest = slices.Delete(rest, at, at+1)
	}
	return line
}

// isFitter reports whether a planned move prefers d. No override raises a director that fails a check.
func (d Director) isFitter(than Director, instance string) bool {
	facts := d.facts(instance)
	return facts.Check == "" && fitness.Fitter(facts, than.facts(instance))
}
