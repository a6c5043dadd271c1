package stopscan

import (
	"fmt"
	"slices"

	"quorate/config"
)

// CodeNeeds is the diagnostic code of a check that cannot pass without keepalived.
const CodeNeeds = "check-needs-keepalived"

// maxPaths limits the paths that are tried through one check. A check with more counts as one that can pass.
const maxPaths = 256

// PackageCures reports whether a finding does not apply to a member that follows the package's keepalived.
func PackageCures(d config.Diagnostic) bool { return d.Code == Code || d.Code == CodeNeeds }

// NeedKeepalived returns an error for each tracked vrrp_script, MISC_CHECK and vrrp_track_process that looks for
// keepalived, and fails without it. daemon is clusterd's command line, which a check may take for keepalived's.
func NeedKeepalived(tracked []*config.Script, programs []config.Program, processes []*config.TrackProcess,
	daemon []string) (found config.Diagnostics) {
	refuse := func(pos config.Pos, keyword, format string, args ...any) {
		found = append(found, config.Diagnostic{Severity: config.Error, Code: CodeNeeds, Pos: pos, Keyword: keyword,
			Message: fmt.Sprintf(format, args...) + ", so it always fails once clusterd has replaced keepalived",
			Hint:    "check only your own service there, or first install the package quorate-keepalived"})
	}
	for _, s := range tracked {
		if l := failingLookup(s.Command, daemon); l != nil {
			refuse(s.Command.Pos, "vrrp_script", "vrrp_script %s looks for keepalived (%s)", s.Name, l)
		}
	}
	for _, p := range programs[:min(len(programs), maxScripts)] {
		if p.Block != "MISC_CHECK" {
			continue
		}
		if l := failingLookup(p.Command, daemon); l != nil {
			refuse(p.Pos, p.Block, "MISC_CHECK looks for keepalived (%s)", l)
		}
	}
	for _, p := range processes {
		if len(p.Process) > 0 && processName().MatchString(p.Process[0]) && p.Quorum.V > 0 {
			refuse(p.Pos, "vrrp_track_process", "vrrp_track_process %s looks for keepalived", p.Name)
		}
	}
	return found
}

// lookup is a command that looks for keepalived. Its arguments may be secret.
type lookup struct {
	at      config.Pos
	program string
}

func (l *lookup) String() string {
	return fmt.Sprintf("with %s at %s:%d", l.program, l.at.File, l.at.Line)
}

// failingLookup returns a lookup of a check that fails on every path, or nil.
func failingLookup(check config.Command, daemon []string) (found *lookup) {
	var guesses []bool
	for range maxPaths {
		t := &trial{guesses: guesses, processes: [][]string{daemon}}
		sh := &shell{trial: t, at: func(int) config.Pos { return check.Pos }}
		if !sh.program(command{words: check.Argv}, output{}).status.fails() || t.abandoned {
			return nil
		}
		if found == nil {
			found = t.lookup
		}
		last := len(t.guesses) - 1
		for last >= 0 && !t.guesses[last] {
			last--
		}
		if last < 0 {
			return found
		}
		guesses = append(slices.Clone(t.guesses[:last]), false)
	}
	return nil
}
