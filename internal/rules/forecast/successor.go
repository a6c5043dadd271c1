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

// Bars, in the order in which they are tested. From Suspected on, an operator can insist.
const (
	NoBar      Bar = iota
	Absent         // it does not answer, or does not run the instance
	Drained        // by an operator
	WrongRole      // for the instance's primary script
	Unready        // it is not BACKUP
	Deaf           // it does not receive the owner's adverts
	Suspected      // an automatic failover has replaced it; it may see nothing wrong itself
	Unserving      // see fitness.Answer.FailsClients
	FailsCheck     // a tracked script, process or service fails
)

// IsFinal reports whether no planned move can go to the director.
func (b Bar) IsFinal() bool { return b != NoBar && b < Suspected }

// Successor is a director that is not the owner.
type Successor struct {
	Director
	Fitness fitness.Answer
	Bar     Bar
}

// Successors orders the directors other than the owner for a planned or automatic move. The order is by
// priority, but none comes before one that is fitter. A suspected director comes after those, and the ones
// with a final bar last. The owner may be a zero Director.
func Successors(owner Director, directors []Director, instance string) (line []Successor) {
	var able, suspected []Director
	var barred []Successor
	judge := func(d Director) Successor {
		s := Successor{Director: d, Fitness: Fitness(d, owner, instance)}
		s.Bar = s.bar(owner, directors, instance)
		return s
	}
	for _, d := range directors {
		switch s := judge(d); {
		case d.Name == owner.Name:
		case s.Bar.IsFinal():
			barred = append(barred, s)
		case s.Bar == Suspected:
			suspected = append(suspected, d)
		default:
			able = append(able, d)
		}
	}
	for _, d := range slices.Concat(byFitness(able, instance), suspected) {
		line = append(line, judge(d))
	}
	return append(line, barred...)
}

// Spare returns the first successor that a failover accepts as it is.
func Spare(line []Successor) (_ Successor, found bool) {
	at := slices.IndexFunc(line, func(s Successor) bool { return s.Bar == NoBar })
	if at < 0 {
		return Successor{}, false
	}
	return line[at], true
}

func (s Successor) bar(owner Director, directors []Director, instance string) Bar {
	in, owned := s.Instance(instance), cmp.Or(owner.Instance(instance), &node.InstanceStatus{})
	replaced := func(d Director) bool {
		o := cmp.Or(d.Instance(instance), &node.InstanceStatus{}).Order
		return o != nil && IsLastingHealing(*o) && o.Replaces == s.Name
	}
	switch {
	case in == nil:
		return Absent
	case in.Order != nil && in.Order.Drains():
		return Drained
	case in.Standby != "":
		return WrongRole
	case in.State != vrrp.Backup.String():
		return Unready
	case owned.Source.IsValid() && in.Master != owned.Source:
		return Deaf
	case replaced(owner) || slices.ContainsFunc(directors, replaced):
		return Suspected
	case s.Fitness.FailsClients():
		return Unserving
	case s.FailedCheck(s.Group(*in)...).Name != "":
		return FailsCheck
	}
	return NoBar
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
