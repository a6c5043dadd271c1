package vrrpworker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/rtnetlink"
)

// sysctlInterval is how often our sysctls are checked for outside changes.
const sysctlInterval = 10 * time.Second

// sysctls is the state of the kernel settings that the instances need.
type sysctls struct {
	configured []rtnetlink.Setting // sysctlsOf the current configuration
	checked    time.Time           // zero: a check is due
	checking   bool                // the result of a check is awaited
	repairs    sync.WaitGroup      // a check may still write
	changed    []checkpoint.Sysctl // to restore
	released   bool                // the worker is stopping
}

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

// configureSysctls sets the sysctls of a configuration before its instances start.
func (w *worker) configureSysctls(c *config.Config) {
	s := &w.sysctls
	if w.vmacs.list == nil { // otherwise a virtual interface that is about to be removed needs its parent's
		w.restoreARPSysctls(c)
	}
	s.configured, s.checked = sysctlsOf(c), time.Time{}
	w.noteSysctls(slices.DeleteFunc(slices.Clone(s.configured), func(v rtnetlink.Setting) bool {
		return v == rtnetlink.QuietIGMP // keepalived leaves it set too
	}))
	for _, v := range s.configured {
		_ = v.Set() // checkSysctls reports a failure
	}
}

// checkSysctls compares the sysctls with their wanted values in the background. It sets those that differ,
// and reports those that still do. A problem therefore ends only when the kernel has the value.
func (w *worker) checkSysctls() {
	s := &w.sysctls
	if time.Since(s.checked) < sysctlInterval || s.checking || s.released || w.vmacs.pending() {
		return
	}
	list := slices.Clone(s.configured)
	for _, v := range w.vmacs.list {
		if w.vmacs.created(v.Name) {
			list = append(list, rtnetlink.VMACSettings(v)...)
		}
	}
	if s.checked = time.Now(); len(list) == 0 {
		w.reportSysctls(nil)
		return
	}
	s.checking = true
	s.repairs.Add(1)
	go func() {
		repaired, refused := repairSysctls(list)
		s.repairs.Done()
		w.loop.Do(func() {
			s.checking = false
			for _, detail := range repaired {
				w.report.Event(node.Entry{Event: node.EventVRRPRepair, Repaired: "sysctl", Warn: true,
					Detail: detail})
			}
			w.reportSysctls(refused)
		})
	}()
}

// refusal is a sysctl that cannot be set.
type refusal struct {
	rtnetlink.Setting
	err error
}

func repairSysctls(list []rtnetlink.Setting) (repaired []string, refused []refusal) {
	seen := map[rtnetlink.Setting]bool{} // virtual interfaces share their parent's
	for _, s := range list {
		if seen[s] {
			continue
		}
		seen[s] = true
		was, changed := s.Repair()
		if changed {
			repaired = append(repaired,
				fmt.Sprintf("%s was set to %s by another program; restored to %s", s.Name(), was, s.Value))
		} else if was != "" {
			if err := s.Set(); err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
				refused = append(refused, refusal{s, err})
			}
		}
	}
	return repaired, refused
}

// keepsRoutersOut reports whether a sysctl only stops a virtual interface from obeying router
// advertisements. keepalived serves without that, so it must not fail a push.
func keepsRoutersOut(s rtnetlink.Setting) bool {
	name := filepath.Base(s.Path)
	return name == "accept_ra" || name == "disable_ipv6" && s.Value == "1"
}

func (w *worker) reportSysctls(refused []refusal) {
	var needed, routers []refusal
	for _, r := range refused {
		if keepsRoutersOut(r.Setting) {
			routers = append(routers, r)
		} else {
			needed = append(needed, r)
		}
	}
	w.report.SetCondition("sysctls", refusedCondition(needed, ""))
	note := refusedCondition(routers, ". If an IPv6 router advertises on this network, "+
		"virtual interfaces may take addresses and routes from it")
	note.Remark = true
	w.report.SetCondition("IPv6 sysctls of virtual interfaces", note)
}

// refusedCondition names the first few sysctls. Their names have slashes, because an interface's has a dot.
func refusedCondition(list []refusal, effect string) node.Condition {
	if len(list) == 0 {
		return node.Condition{}
	}
	const named = 8
	var words []string
	for _, r := range list[:min(len(list), named)] {
		words = append(words, strings.TrimPrefix(r.Path, "/proc/sys/")+"="+r.Value)
	}
	what, cause := strings.Join(words, ", "), list[0].err
	if len(list) > named {
		what += fmt.Sprintf(" and %d more", len(list)-named)
	}
	if errno := unix.Errno(0); errors.As(cause, &errno) {
		cause = errno
	}
	return node.Condition{Text: fmt.Sprintf("cannot set %s (%v)%s", what, cause, effect),
		Todo: fdlimit.Remedy(cause, "give clusterd a writable /proc/sys/net, or run as root in its network "+
			"namespace: sysctl -w "+shellescape.QuoteCommand(words))}
}
