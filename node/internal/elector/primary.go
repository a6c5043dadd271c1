package elector

import (
	"slices"

	"quorate/vrrp"
)

// follows returns the "primary" script that must pass for the instance, or its sync group, to be MASTER, or "".
func (i *instance) follows() string {
	for _, m := range i.movesWith() {
		if at := slices.IndexFunc(m.own.tracks,
			func(l vrrp.Tracked) bool { return l.Config().Role && l.Weight == 0 && !l.Reverse }); at >= 0 {
			return m.own.tracks[at].Config().Name
		}
	}
	return ""
}

// standby returns the "primary" script that keeps the instance, or its sync group, in FAULT. It returns "" if
// the instance also has a real fault.
func (i *instance) standby() string {
	if len(i.faults) > len(i.roles) {
		return ""
	}
	for _, m := range i.movesWith() {
		if len(m.roles) > 0 {
			return m.roles[0]
		}
	}
	return ""
}

// standsBy reports whether only "primary" scripts keep the group in FAULT.
func (g *group) standsBy() bool {
	return !slices.ContainsFunc(g.members, func(i *instance) bool { return i.standby() == "" })
}
