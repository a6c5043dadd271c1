package host

import (
	"slices"

	"quorate/node"
	"quorate/node/host/rtnetlink"
)

// virtual takes the list that the machine wants.
func (e *elector) virtual(list []node.VMAC) {
	e.vmacs, e.vmacDone, e.vmacBad = append([]node.VMAC{}, list...), map[string]bool{}, map[string]bool{}
	e.install.VMACs(list)
}

// madeVMAC follows an attempt: now there is news of the interface.
func (e *elector) madeVMAC(r rtnetlink.VMACResult) {
	if r.Name == "" {
		e.Trouble("virtual interfaces", r.Err)
		return
	}
	e.Trouble("virtual interface "+r.Name, r.Err)
	delete(e.vmacBad, r.Name)
	if r.Err != nil {
		e.vmacBad[r.Name] = true // housekeeping tries again
	}
	if slices.ContainsFunc(e.vmacs, func(v node.VMAC) bool { return v.Name == r.Name }) &&
		!e.vmacDone[r.Name] {
		e.vmacDone[r.Name] = true
		e.links.Watch(r.Name)
	}
}

// unmade says whether news is about a virtual interface that is being made, which is no news until
// that is done. One that somebody removed is made again at once, before an instance loses it.
func (e *elector) unmade(n rtnetlink.LinkNews) bool {
	name := n.Link.Name
	if !slices.ContainsFunc(e.vmacs, func(v node.VMAC) bool { return v.Name == name }) {
		return false
	}
	if !n.Link.Exists && e.vmacDone[name] && !e.vmacBad[name] {
		e.Report(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "interface",
			Detail: name + " was removed by another program and has been restored"})
		delete(e.vmacDone, name)
		e.install.VMACs(e.vmacs)
	}
	return !e.vmacDone[name]
}

// segment is the interface that frames of a virtual one leave by; every other one is its own.
func (e *elector) segment(dev string) string {
	for _, v := range e.vmacs {
		if v.Name == dev {
			return v.Parent
		}
	}
	return dev
}
