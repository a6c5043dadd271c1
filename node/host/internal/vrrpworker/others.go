package vrrpworker

import (
	"path/filepath"
	"slices"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/statedir"
)

// tellOthers gives the machine the other VRRP daemons on this host, if there are any. Under the name keepalived,
// several daemons with separate virtual routers are normal, and ignore each other.
func (w *worker) tellOthers(step func(node.Event), c *config.Config) {
	if w.others == "" {
		return
	}
	runs, complete := beside.Routers(w.others)
	if w.joinsMember && c != nil {
		runs.Instances = append(runs.Instances, c.Instances...) // clusterctl leave has written them
	}
	w.related = w.related || c != nil && beside.Overlap(c.Instances, runs.Instances)
	if dropin.Current().AsKeepalived() && complete && c != nil && !w.related {
		step(node.Shared{})
		return
	}
	step(node.Shared{With: string(w.others)})
	step(runs)
}

// rereadKeepalived reads keepalived's file again while a backup has no owner and leaves the takeover to keepalived,
// which may have lost the instance in a reload.
func (w *worker) rereadKeepalived() {
	deserted := func(i node.InstanceStatus) bool { return i.State == "BACKUP" && !i.Master.IsValid() && i.Beside == "" }
	if w.others != "" && slices.ContainsFunc(w.machine.Status(), deserted) {
		w.tellOthers(w.loop.Step, w.loop.Current())
	}
}

// finishJoining makes this daemon notify once its instances have started in the states of the member that it
// replaces. That member has left the notifications to it.
func (w *worker) finishJoining() {
	starts := func(i node.InstanceStatus) bool { return i.State == "INIT" }
	if w.joinsMember && w.loop.Current() != nil && !slices.ContainsFunc(w.machine.Status(), starts) {
		w.joinsMember = false
		w.tellOthers(w.loop.Step, w.loop.Current())
	}
}

// adviseConversion corrects the remedy for a keepalived that init or join has yet to replace. The cluster may lack
// this host's configuration until then, and a push of this host's file would replace that of the other directors.
func (w *worker) adviseConversion(list []node.Condition) []node.Condition {
	at := slices.IndexFunc(list, func(c node.Condition) bool { return c.Kind == node.EventVRRPOtherDaemon && c.Case != "" })
	if at < 0 || w.cfg.Generations == nil {
		return list
	}
	if c := statedir.Unfinished(filepath.Dir(w.cfg.Generations.Path)); c.Leaves {
		list[at].Todo = "if clusterctl leave has failed on that host, repeat it"
	} else if c.Begun {
		command := "clusterctl init --convert"
		if c.Joins {
			command = "clusterctl join --convert"
		}
		list[at].Todo = command + " has not finished on that host. If it failed, keep " +
			"keepalived running, fix the cause and repeat the command"
	}
	return list
}
