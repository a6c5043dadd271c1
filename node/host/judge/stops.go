package judge

import (
	"path/filepath"
	"slices"

	"quorate/config"
	"quorate/internal/dropin"
	"quorate/internal/scriptpolicy"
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

// Stops finds the tracked scripts that stop keepalived. It leaves out those that the policy forbids: they never
// run, and their contents are not for the pusher to know. p is nil without a cluster.
func Stops(e Errands, p *scriptpolicy.Policy) []stopscan.Stop {
	return slices.DeleteFunc(stopscan.Find(e.Tracked, stopscan.Here), func(s stopscan.Stop) bool {
		only := Errands{Global: e.Global, Programs: []config.Program{{Command: s.Script.Command}}}
		return p != nil && slices.ContainsFunc(Forbidden(only, p, AnyDirector),
			func(d config.Diagnostic) bool { return d.Pos == s.Script.Command.Pos })
	})
}

// stops returns Stops as warnings. The caller drops them if StopWorks for a member.
func stops(e Errands, p *scriptpolicy.Policy) (out config.Diagnostics) {
	if StopWorks(nil) {
		return nil
	}
	for _, s := range Stops(e, p) {
		out = append(out, s.Diagnostic())
	}
	return out
}
