package vrrpworker

import (
	"strings"
	"testing"

	"quorate/internal/harness/compat/stored"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

// A host that is upgraded after a failed "join --convert" is told to repeat that command. Its scripts may stop
// keepalived, like those of a host that has finished.
func TestReleasedUnfinishedConversion(t *testing.T) {
	stored.EachSchema7(t, func(t *testing.T, a stored.Archive) {
		stored.Whole(t, a.Read(t, "unfinished/converting.json"), statedir.Unfinished(a.Path("unfinished")))
		for dir, want := range map[string]struct{ repeat, stopWorks bool }{
			"unfinished": {true, true}, "d4": {false, true}, "d2": {false, false},
		} {
			w := &worker{}
			w.cfg.Generations = &generations.Dir{Path: a.Path(dir + "/generations")}
			list := w.adviseConversion([]node.Condition{{Kind: node.EventVRRPOtherDaemon, Case: node.CaseStop}})
			if strings.Contains(list[0].Todo, "join --convert") != want.repeat {
				t.Errorf("%s: the advice is %q", dir, list[0].Todo)
			}
			if got := judge.StopWorks(w.cfg.Generations); got != want.stopWorks {
				t.Errorf("%s: stopping keepalived releases the VIPs: %t", dir, got)
			}
		}
	})
}
