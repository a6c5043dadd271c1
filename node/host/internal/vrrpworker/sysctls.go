package vrrpworker

import (
	"fmt"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/rtnetlink"
)

// sysctlInterval is how often our sysctls are checked for outside changes.
const sysctlInterval = 10 * time.Second

// sysctlsOf returns the sysctls that a configuration needs, except those of virtual interfaces.
func sysctlsOf(c *config.Config) (list []rtnetlink.Setting) {
	if c.Global.DisableLocalIGMP.V {
		list = append(list, rtnetlink.QuietIGMP)
	}
	for _, i := range c.Instances {
		if i.PromoteSecondaries.V {
			list = append(list, rtnetlink.PromoteSecondaries(i.Interface.V))
		}
	}
	return list
}

// checkSysctls restores changed sysctls in the background.
func (w *worker) checkSysctls() {
	if time.Since(w.sysctlsChecked) < sysctlInterval || w.loop.Current() == nil {
		return
	}
	w.sysctlsChecked = time.Now()
	list := sysctlsOf(w.loop.Current())
	for _, v := range w.vmacs.list {
		if w.vmacs.created(v.Name) {
			list = append(list, rtnetlink.VMACSettings(v)...)
		}
	}
	if len(list) == 0 {
		return
	}
	go func() {
		for _, s := range list {
			if was, repaired := s.Repair(); repaired {
				entry := node.Entry{Event: node.EventVRRPRepair, Repaired: "sysctl", Warn: true,
					Detail: fmt.Sprintf("%s was set to %s by another program; restored to %s", s.Name(), was, s.Value)}
				w.loop.Do(func() { w.report.Event(entry) })
			}
		}
	}()
}
