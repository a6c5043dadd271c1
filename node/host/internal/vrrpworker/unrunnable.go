package vrrpworker

import (
	"reflect"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/internal/rules/fitness"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/judge"
	"quorate/node/internal/event"
)

// unrunnable tells the machine of the scripts that this host cannot run.
type unrunnable struct {
	task loop.Task
	told fitness.Report
}

// watchUnrunnable examines the scripts of a member's configuration in the background. Outside a cluster there is no
// owner to compare with.
func (w *worker) watchUnrunnable(c *config.Config) {
	if w.cfg.Generations == nil {
		return
	}
	ctx, scripts := w.unrunnable.task.Restart(w.loop), scriptsOf(c)
	go func() {
		for {
			found := scripts.unrunnable(w.cfg.Policy())
			w.loop.Do(func() {
				if ctx.Err() == nil && !reflect.DeepEqual(found, w.unrunnable.told) {
					w.unrunnable.told = found
					w.loop.Step(event.Unrunnable{Report: found})
				}
			})
			if len(scripts.Programs) == 0 {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(rescanScripts):
			}
		}
	}()
}

// neededScripts are the programs that a configuration runs.
type neededScripts struct {
	judge.Errands
	// instances are those that run a program, by its path. Any other program concerns all instances.
	instances map[string][]string
}

func scriptsOf(c *config.Config) neededScripts {
	s := neededScripts{Errands: judge.Errands{Global: c.Global}, instances: map[string][]string{}}
	tracked := map[string]*config.Command{}
	for _, script := range c.TrackedScripts() {
		tracked[script.Name] = &script.Command
	}
	runs := func(instances []string, tracks []config.Track, commands ...*config.Command) {
		for _, t := range tracks {
			commands = append(commands, tracked[t.Name])
		}
		for _, command := range commands {
			if command != nil && len(command.Argv) > 0 {
				s.instances[command.Argv[0]] = append(s.instances[command.Argv[0]], instances...)
			}
		}
	}
	for _, i := range c.Instances {
		runs([]string{i.Name}, i.TrackScripts, i.Notify, i.NotifyMaster, i.NotifyBackup, i.NotifyFault, i.NotifyStop,
			i.NotifyDeleted, i.NotifyMasterRxLowerPri)
	}
	for _, g := range c.SyncGroups {
		var members []string
		for _, m := range g.Members {
			members = append(members, m.V)
		}
		runs(members, g.TrackScripts, g.Notify, g.NotifyMaster, g.NotifyBackup, g.NotifyFault, g.NotifyStop)
	}
	seen := map[string]bool{}
	s.Programs = slices.DeleteFunc(c.Programs(), func(p config.Program) bool {
		path := p.Argv[0]
		if s.instances[path] != nil {
			return false
		}
		repeated := seen[path] // thousands of commands may differ only in an address
		seen[path] = true
		return repeated || p.Block == "vrrp_script" // which no instance tracks
	})
	return s
}

// unrunnable returns the programs that the policy forbids, or that could not be started.
func (s neededScripts) unrunnable(policy *scriptpolicy.Policy) (r fitness.Report) {
	failing := []string{judge.CodeForbidden, judge.CodeNoProgram, judge.CodeNotRunnable}
	if spawn.IdentityOf(s.Global).Secure {
		failing = append(failing, judge.CodeUnsafeProgram)
	}
	fails := map[config.Pos]bool{}
	for _, d := range judge.Scripts(s.Errands, policy) {
		fails[d.Pos] = fails[d.Pos] || slices.Contains(failing, d.Code)
	}
	for _, p := range s.Programs {
		if !fails[p.Pos] {
			continue
		}
		instances := s.instances[p.Argv[0]]
		if instances == nil {
			instances = []string{fitness.Every}
		}
		for _, name := range instances {
			r.Update(name, func(f *fitness.Facts) { f.Scripts.Add(p.Name()) })
		}
	}
	return r
}
