package vrrpworker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorate/node"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
)

// parentSysctls returns the settings of virtual interfaces that outlast them.
func parentSysctls(vmacs []node.VMAC) (list []rtnetlink.Setting) {
	done := map[string]bool{}
	for _, v := range vmacs {
		if done[v.Parent] {
			continue
		}
		for _, s := range rtnetlink.VMACSettings(v) {
			if filepath.Base(filepath.Dir(s.Path)) == v.Parent {
				list, done[v.Parent] = append(list, s), true
			}
		}
	}
	return list
}

// readSysctl returns "" if the sysctl's interface does not exist.
func readSysctl(path string) string {
	b, _ := os.ReadFile(path)
	return strings.TrimSpace(string(b))
}

// noteSysctls records the values of sysctls that are about to be changed for the first time.
func (w *worker) noteSysctls(list []rtnetlink.Setting) {
	for _, s := range list {
		if slices.ContainsFunc(w.sysctls.changed, func(c checkpoint.Sysctl) bool { return c.Path == s.Path }) {
			continue
		}
		if now := readSysctl(s.Path); now != "" && now != s.Value {
			w.setChangedSysctls(append(slices.Clone(w.sysctls.changed),
				checkpoint.Sysctl{Path: s.Path, Before: now, Set: s.Value}))
		}
	}
}

func (w *worker) setChangedSysctls(list []checkpoint.Sysctl) {
	if w.sysctls.changed = list; w.checkpoint != nil {
		w.checkpoint.SetSysctls(list)
	}
}

// releaseSysctls ends the checks, and returns the sysctls to restore once the VIPs are gone. There are none
// if VIPs stay on the host, or if another VRRP daemon may rely on the same values.
func (w *worker) releaseSysctls() []checkpoint.Sysctl {
	w.sysctls.released = true
	list := w.sysctls.changed
	if len(list) == 0 || len(w.machine.Held()) > 0 || proc.FindOthers() != "" {
		return nil
	}
	w.setChangedSysctls(nil)
	return list
}

// restoreSysctls leaves a sysctl alone if another program has changed it since.
func (w *worker) restoreSysctls(list []checkpoint.Sysctl) {
	w.sysctls.repairs.Wait()
	for _, c := range list {
		if readSysctl(c.Path) != c.Set {
			continue
		}
		if err := (rtnetlink.Setting{Path: c.Path, Value: c.Before}).Set(); err != nil {
			w.cfg.Log.Warn("cannot restore a sysctl", "error", err)
		}
	}
}
