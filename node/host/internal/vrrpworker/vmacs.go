package vrrpworker

import (
	"slices"
	"time"

	"quorate/node"
	"quorate/node/host/rtnetlink"
)

// vmacs is the state of the virtual interfaces that the machine wants.
type vmacs struct {
	list   []node.VMAC          // nil until the machine has sent one
	done   map[string]time.Time // when each was created or failed; earlier readings are ignored
	failed map[string]bool      // retried by housekeeping
	stray  bool                 // one that is no longer wanted could not be removed; likewise
}

func (v *vmacs) set(list []node.VMAC) {
	v.list, v.done, v.failed = append([]node.VMAC{}, list...), map[string]time.Time{}, map[string]bool{}
}

// pending reports whether the installer has yet to report on a wanted interface.
func (v *vmacs) pending() bool {
	return slices.ContainsFunc(v.list, func(o node.VMAC) bool { return v.done[o.Name].IsZero() })
}

func (v *vmacs) wants(name string) bool {
	return slices.ContainsFunc(v.list, func(o node.VMAC) bool { return o.Name == name })
}

func (v *vmacs) created(name string) bool { return !v.done[name].IsZero() && !v.failed[name] }

// segment returns the parent of a virtual interface, and any other interface unchanged.
func (v *vmacs) segment(dev string) string {
	for _, o := range v.list {
		if o.Name == dev {
			return o.Parent
		}
	}
	return dev
}

// setVMACs carries out node.VMACs.
func (w *worker) setVMACs(list []node.VMAC) {
	old := w.vmacs.list
	w.vmacs.set(list)
	for _, v := range old {
		if !w.vmacs.wants(v.Name) {
			w.report.Clear("virtual interface " + v.Name)
		}
	}
	if w.checkpoint != nil {
		w.checkpoint.SetVMACs(list)
	}
	w.makeVMACs()
}

// makeVMACs has the installer bring the virtual interfaces in line with the list.
func (w *worker) makeVMACs() {
	w.noteSysctls(parentSysctls(w.vmacs.list))
	w.install.VMACs(w.vmacs.list)
	w.sysctls.checked = time.Time{}
}

// vmacDone handles the result of creating a virtual interface, and starts watching it.
func (w *worker) vmacDone(r rtnetlink.VMACResult) {
	if r.Name == "" {
		w.report.SetError("virtual interfaces", r.Err)
		w.vmacs.stray = r.Err != nil
		return
	}
	v := &w.vmacs
	if !v.wants(r.Name) {
		return // a late result for an earlier list
	}
	w.report.SetError("virtual interface "+r.Name, r.Err)
	delete(v.failed, r.Name)
	if r.Err != nil {
		v.failed[r.Name] = true
	}
	if v.done[r.Name].IsZero() {
		v.done[r.Name] = time.Now()
		w.links.Watch(r.Name)
		w.links.Watch(v.segment(r.Name)) // for its VRF; the machine may have no use for it
		w.checkSysctls()
	}
}

// followVRF runs after a reading of an interface. It has the installer move the virtual interfaces that
// are not in their parent's VRF, where nothing would answer for their VIPs.
func (w *worker) followVRF(name string) {
	for _, v := range w.vmacs.list {
		if v.Name != name && v.Parent != name {
			continue
		}
		own, parent := w.iface(v.Name).state, w.iface(v.Parent).state
		if own.Index != 0 && parent.Index != 0 && own.VRF != parent.VRF {
			w.makeVMACs()
			return
		}
	}
}

// vmacPending reports whether a reading is of a virtual interface that was still being created. One
// that was deleted is recreated at once, before an instance notices.
func (w *worker) vmacPending(reading rtnetlink.LinkNews) bool {
	v, link := &w.vmacs, reading.Link
	if !v.wants(link.Name) {
		return false
	}
	if reading.Began.Before(v.done[link.Name]) {
		// The installer's result overtook the reading, which may show the interface missing or down.
		w.links.Watch(link.Name)
		return true
	}
	if !link.Exists && v.created(link.Name) {
		w.report.Event(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "interface",
			Detail: link.Name + " was removed by another program and has been restored"})
		delete(v.done, link.Name)
		w.makeVMACs()
	}
	return v.done[link.Name].IsZero()
}
