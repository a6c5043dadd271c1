package judge

import (
	"os"
	"path/filepath"
	"slices"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
	"quorate/node/host/stopscan"
)

// StopWorks reports whether stopping keepalived releases the VIPs of this daemon, or will once the member has
// taken over from the package's keepalived. gens is nil without a cluster.
func StopWorks(gens *generations.Dir) bool {
	if dropin.Current().AsKeepalived() || gens == nil {
		return dropin.Current().AsKeepalived()
	}
	stateDir := filepath.Dir(gens.Path)
	return dropin.Follows(stateDir) != "" || statedir.Unfinished(stateDir).WillFollow
}

// hasStandIn reports whether this host's keepalived is clusterd under that name, which stays after a takeover.
func hasStandIn() bool { return dropin.IsLink(dropin.Program) || len(dropin.List(dropin.RunRoot)) > 0 }

// trackedProcesses returns the vrrp_track_process blocks that an instance or a sync group tracks.
func trackedProcesses(cfg *config.Config) []*config.TrackProcess {
	var lines []config.Track
	for _, i := range cfg.Instances {
		lines = append(lines, i.TrackProcesses...)
	}
	for _, g := range cfg.SyncGroups {
		lines = append(lines, g.TrackProcesses...)
	}
	return slices.DeleteFunc(slices.Clone(cfg.TrackProcesses), func(p *config.TrackProcess) bool {
		return !slices.ContainsFunc(lines, func(l config.Track) bool { return l.Name == p.Name })
	})
}

// Stops finds the scripts that stop keepalived. It leaves out those that the policy forbids: they never
// run, and their contents are not for the pusher to know. p is nil without a cluster.
func Stops(e Errands, p *scriptpolicy.Policy) []stopscan.Stop {
	found := stopscan.Find(stopscan.Scripts(e.Tracked, e.Programs), stopscan.Here)
	return slices.DeleteFunc(found, func(s stopscan.Stop) bool {
		only := Errands{Global: e.Global, Programs: []config.Program{{Command: s.Script.Command}}}
		if at := slices.IndexFunc(e.Programs, func(c config.Program) bool { return c.Pos == s.Script.Command.Pos }); at >= 0 {
			only.Programs[0] = e.Programs[at] // with the arguments that are appended
		}
		return p != nil && slices.ContainsFunc(Forbidden(only, p, AnyDirector),
			func(d config.Diagnostic) bool { return d.Pos == s.Script.Command.Pos })
	})
}

// initScript is where the distributions' packages have it. The removal of Debian's makes it non-executable.
const initScript = "/etc/init.d/keepalived"

// StopWarning returns the warning for a Stop, given the result of StopWorks. ok is false if the command works.
func StopWarning(s stopscan.Stop, works bool) (d config.Diagnostic, ok bool) {
	return stopWarning(s, works, dropin.Program)
}

// hintInstalled replaces the advice to install the package on a host that has it.
const hintInstalled = "quorate-keepalived is installed, but clusterd does not depend on " +
	"keepalived.service yet. If that service is running, run clusterctl take-over; otherwise start it"

func stopWarning(s stopscan.Stop, works bool, keepalived string) (d config.Diagnostic, ok bool) {
	d = s.Diagnostic()
	if s.Program != stopscan.InitScript && dropin.IsLink(keepalived) {
		d.Hint = hintInstalled
	}
	if st, err := os.Stat(initScript); s.Program == stopscan.InitScript && (err != nil || st.Mode()&0o111 == 0) {
		d.Code = "no-init-script"
		d.Message += "; " + initScript + " is missing or not executable"
		return d, true
	}
	return d, !works
}

// stops returns Stops as warnings. The caller drops those with stopscan.Code if StopWorks for a member.
func stops(e Errands, p *scriptpolicy.Policy) (out config.Diagnostics) {
	for _, s := range Stops(e, p) {
		if d, ok := StopWarning(s, StopWorks(nil)); ok {
			out = append(out, d)
		}
	}
	return out
}
