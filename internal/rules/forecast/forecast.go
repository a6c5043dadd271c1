package forecast

import (
	"cmp"
	"slices"

	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// Director is what one director reports.
type Director struct {
	Name      string
	Instances []node.InstanceStatus
	Trackers  []node.TrackerStatus
	Local     bool // it runs local changes that affect its clients
	// Only Judge and Successors need the rest.
	Conditions []node.Condition
	Orders     []node.VIPOrder // the stored overrides
	Crashing   bool            // its vrrp worker keeps crashing
}

// Instance returns the status of an instance, or nil.
func (d Director) Instance(name string) *node.InstanceStatus {
	at := slices.IndexFunc(d.Instances, func(in node.InstanceStatus) bool { return in.Name == name })
	if at < 0 {
		return nil
	}
	return &d.Instances[at]
}

// Together reports whether two instances of a director move as one.
func Together(a, b node.InstanceStatus) bool {
	return a.Name == b.Name || a.Group != "" && a.Group == b.Group
}

// Group returns an instance and the others of its sync group.
func (d Director) Group(in node.InstanceStatus) (list []node.InstanceStatus) {
	if in.Group == "" {
		return []node.InstanceStatus{in}
	}
	for _, member := range d.Instances {
		if Together(member, in) {
			list = append(list, member)
		}
	}
	return list
}

// FailedCheck returns a script, process or service whose failure costs one of the instances something. It is
// vrrp.Tracked.CheckFails as the status shows it: a weighted file or BFD session often expresses only a preference.
func (d Director) FailedCheck(instances ...node.InstanceStatus) node.TrackerStatus {
	for _, t := range d.Trackers {
		if t.Health != vrrp.HealthBad.String() || t.Kind == vrrp.TrackFile.String() || t.Kind == vrrp.TrackBFD.String() {
			continue
		}
		if slices.ContainsFunc(instances, func(in node.InstanceStatus) bool { return slices.Contains(in.Failing, t.Name) }) {
			return t
		}
	}
	return node.TrackerStatus{}
}

// facts returns the fitness of an instance, or nil if the director does not run it. Of an older release, only the
// trackers are known.
func (d Director) facts(instance string) *fitness.Facts {
	in := d.Instance(instance)
	switch {
	case in == nil:
		return nil
	case in.Fitness != nil:
		return in.Fitness
	}
	group := d.Group(*in)
	f := &fitness.Facts{Check: d.FailedCheck(group...).Name}
	for _, member := range group {
		f.Trackers.Add(member.Failing...)
	}
	return f
}

// Fitness says whether a director would serve an instance as well as its owner. The owner may be a zero Director.
func Fitness(candidate, owner Director, instance string) fitness.Answer {
	answer := fitness.Judge(candidate.facts(instance), owner.facts(instance))
	if in := candidate.Instance(instance); answer.Verdict == fitness.Fit && in.Fitness == nil {
		return fitness.Judge(nil, nil)
	}
	return answer
}

// Outranks reports whether an instance with that priority would, by VRRP alone, replace a master with the other.
func Outranks(in node.InstanceStatus, priority, master int) bool {
	return master < priority && (master < in.PreemptBelow || in.PreemptBelow == 0 && in.Preempt)
}

// Yields reports whether a failover can take an instance from its owner.
func Yields(owner node.InstanceStatus) bool {
	return owner.Follows == "" && owner.Base < vrrp.PriorityOwner
}

// Obstacle is why a backup leaves the VIP with a living owner.
type Obstacle uint8

// Obstacles, in the order in which they are tested.
const (
	None       Obstacle = iota // it preempts
	NotBackup                  // it is in FAULT, or does not run the instance
	Outranked                  // its priority is not higher, for one instance of the sync group at least
	NoPreempt                  // nopreempt
	Tolerates                  // preempt_below
	LessFit                    // the owner is known to be fitter
	LocalOwner                 // the owner is healthy and runs local changes
)

// Preempts says what keeps a backup from taking an instance and its sync group from the owner. Waits that end by
// themselves do not count: preempt_delay, and the confirmation of connections. An owner that does not run the
// instance, such as a zero Director, is judged by the adverts that the backup hears.
func Preempts(backup, owner Director, instance string) Obstacle {
	in := backup.Instance(instance)
	if in == nil {
		return NotBackup
	}
	worst := None
	for _, member := range backup.Group(*in) {
		if o := preempts(member, owner.Instance(member.Name), owner.Local); worst == None || o != None && o < worst {
			worst = o
		}
	}
	return worst
}

func preempts(in node.InstanceStatus, owner *node.InstanceStatus, local bool) Obstacle {
	master := in.MasterPriority
	if owner != nil {
		master = owner.Priority
	}
	switch {
	case in.State != vrrp.Backup.String():
		return NotBackup
	case master == 0 || in.Priority <= master:
		return Outranked
	case in.Base == vrrp.PriorityOwner:
		return None
	case !Outranks(in, in.Priority, master) && in.PreemptBelow != 0:
		return Tolerates
	case !Outranks(in, in.Priority, master):
		return NoPreempt
	case owner == nil:
		return None
	case in.Fitness != nil && owner.Fitness != nil && fitness.Protects(owner.Fitness, in.Fitness):
		return LessFit
	case local && Keeps(*owner):
		return LocalOwner
	}
	return None
}

// Keeps reports whether an owner with local changes is safe from preemption, because its trackers pass.
func Keeps(owner node.InstanceStatus) bool {
	return owner.Lowered == "" && owner.Priority >= owner.Base
}

// Without returns a director as it will be once the given overrides have ended.
func (d Director) Without(ends func(node.VIPOrder) bool) Director {
	d.Instances = slices.Clone(d.Instances)
	for k := range d.Instances {
		in := &d.Instances[k]
		if in.Order != nil && ends(*in.Order) {
			in.Priority, in.Order = cmp.Or(in.OwnPriority, in.Base), nil // earlier releases report no OwnPriority
		}
		if in.Order == nil && in.Best > 0 {
			in.Priority = min(in.Priority, in.Best) // the raise of a fast takeover ends within seconds
		}
	}
	return d
}

// Settles returns the director that has an instance once all preemptions have happened. directors may include the owner.
func Settles(owner Director, directors []Director, instance string) Director {
	for {
		rivals := slices.DeleteFunc(slices.Clone(directors),
			func(d Director) bool { return d.Name == owner.Name || Preempts(d.asBackup(), owner, instance) != None })
		if len(rivals) == 0 {
			return owner
		}
		owner = ByPriority(rivals, instance)[0] // its priority is higher, so the loop ends
	}
}

// asBackup returns a director as it is after it has lost its VIPs to another.
func (d Director) asBackup() Director {
	d.Instances = slices.Clone(d.Instances)
	for k := range d.Instances {
		if in := &d.Instances[k]; in.State == vrrp.Master.String() {
			in.State = vrrp.Backup.String()
		}
	}
	return d
}

// ByPriority orders backups as an election does when the owner is gone. Among equals the fastest wins.
func ByPriority(backups []Director, instance string) []Director {
	return slices.SortedStableFunc(slices.Values(backups), func(a, b Director) int {
		return cmp.Compare(b.Instance(instance).Priority, a.Instance(instance).Priority)
	})
}
