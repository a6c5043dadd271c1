package vrrpworker

import (
	"slices"

	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/rtnetlink"
)

// reportsChanged says what the kernel lacks to keep MLD and IGMP reports off the virtual MAC addresses.
func (w *worker) reportsChanged(r rtnetlink.ReportsResult) {
	c := node.Condition{Todo: "install the kernel modules sch_ingress, cls_bpf, act_pedit and act_mirred, " +
		"then restart clusterd"}
	if r.Err != nil {
		c.Text, c.Todo = r.Err.Error(), fdlimit.Remedy(r.Err, c.Todo)
	} else if r.DropOnly {
		w.cfg.Log.Info("This kernel lacks act_pedit or act_mirred, so use_vmac interfaces report only the " +
			"multicast groups that neighbour discovery needs. VIPs work, but a snooping switch may not deliver " +
			"other groups to those interfaces")
	}
	w.report.SetCondition("multicast reports of virtual interfaces", c)
}

// followParentMAC runs after a reading of an interface. The reports of its virtual interfaces are sent
// from its MAC address, so their filters must follow a change.
func (w *worker) followParentMAC(was, is node.Link) {
	if was.MAC != is.MAC && was.Exists && is.Exists &&
		slices.ContainsFunc(w.vmacs.list, func(v node.VMAC) bool { return v.Parent == is.Name }) {
		w.makeVMACs()
	}
}
