package host

import (
	"fmt"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/rtnetlink"
)

// settingsEvery is how often it is looked whether somebody has changed a sysctl of ours.
const settingsEvery = 10 * time.Second

// settingsOf are the sysctls that a configuration wants, apart from those of virtual interfaces.
func settingsOf(c *config.Config) (list []rtnetlink.Setting) {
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

// checkSettings sets again what somebody has changed, beside the loop.
func (e *elector) checkSettings() {
	if time.Since(e.settingsLooked) < settingsEvery || e.current == nil {
		return
	}
	e.settingsLooked = time.Now()
	list := settingsOf(e.current)
	for _, v := range e.vmacs {
		if e.vmacDone[v.Name] && !e.vmacBad[v.Name] {
			list = append(list, rtnetlink.VMACSettings(v)...)
		}
	}
	if len(list) == 0 {
		return
	}
	go func() {
		for _, s := range list {
			if was, changed := s.Repair(); changed {
				e.post(settingRepaired{s, was})
			}
		}
	}()
}

type settingRepaired struct {
	rtnetlink.Setting
	was string
}

func (r settingRepaired) entry() node.Entry {
	return node.Entry{Event: node.EventVRRPRepair, Repaired: "sysctl", Warn: true,
		Detail: fmt.Sprintf("%s was set to %s by another program; restored to %s", r.Name(), r.was, r.Value)}
}
