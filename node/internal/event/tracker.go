package event

import (
	"fmt"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
)

// ScriptResult answers RunScript.
type ScriptResult struct {
	Script   string
	ExitCode int             // 0 good; -1 with Detail when it was killed or could not run
	Detail   string          // "exit 1", "timed out after 2s", "/x: no such file or directory"
	Disabled bool            // it cannot be started, which says nothing about what it checks
	Refusal  checker.Refusal // if Disabled
	// Skipped means that this host could not attempt a built-in check, for example without a free socket.
	Skipped bool
	// Unanswered means that the server of a built-in HTTP check is stopped or stalled.
	Unanswered bool
	// Question is that of the RunScript. If it is empty, the result counts for whatever script has that name.
	Question string
}

// ScriptOutcome describes how a script ended.
func ScriptOutcome(r ScriptResult) string {
	if r.Detail == "" {
		return fmt.Sprintf("exit %d", r.ExitCode)
	}
	return r.Detail
}

// FileNumber reports the number in a track_file, at once and on every change. A missing or invalid file is
// 0.
type FileNumber struct {
	File   string // the name of the track_file
	Number int
}

// ProcessCount reports how many processes match a vrrp_track_process, at once and on every change.
type ProcessCount struct {
	Process string // its name
	Running int
}

// BFDSession reports whether a bfd_instance is up, as soon as that is known and on every change.
type BFDSession struct {
	Name string
	Up   bool
	Why  string
}

// RunScript starts a vrrp_script once; a ScriptResult must follow. After Timeout it is ended (TERM,
// 2 s, KILL).
type RunScript struct {
	Script  string
	Command config.Command
	Check   *config.Check // a built-in check, instead of Command
	Timeout time.Duration
	// Question is config.Script.Question. It tells this run from one of a script that a reload has replaced.
	Question string
}

// WatchTrackers lists everything that is tracked from now on. The driver answers with FileNumber,
// ProcessCount, Reached and BFDSession.
type WatchTrackers struct {
	Files     []*config.TrackFile
	Processes []*config.TrackProcess
	Services  []string
	// BFDs lists all sessions for the vrrp worker, which runs them, and for the checker worker those that
	// it follows.
	BFDs []*config.BFD
}

// Reached says whether this director reaches enough real servers of a virtual_server that a
// vrrp_instance tracks (track_service).
type Reached struct {
	Service string // VirtualServer.Short
	OK      bool
}

// TellReached sends all tracked services from the checker worker to the vrrp worker whenever one changes.
// If the checker worker dies, the last one stays in force.
type TellReached struct{ Services []Reached }

// ReachedOutcome describes the result.
func ReachedOutcome(r Reached) string {
	if r.OK {
		return "reachable from this director, or unreachable from the other directors too"
	}
	return "unreachable from this director"
}

// Trackers that stand in for config.TrackBGP if the bgp block announces VIPs of both address families.
const (
	TrackBGP4 = config.TrackBGP + " (IPv4)"
	TrackBGP6 = config.TrackBGP + " (IPv6)"
)

// ServiceTracks returns the track_service lines of each instance. An instance whose announced VIPs are of one
// address family tracks only that family's BGP sessions, unless its sync group has both.
func ServiceTracks(c *config.Config) map[string][]config.Track {
	type families struct{ v4, v6 bool }
	var all families
	of := map[string]families{}
	for _, r := range c.BGPRoutes() {
		f := of[r.Instance]
		of[r.Instance] = families{f.v4 || r.VIP.Is4(), f.v6 || r.VIP.Is6()}
		all = families{all.v4 || r.VIP.Is4(), all.v6 || r.VIP.Is6()}
	}
	for _, g := range c.SyncGroups { // a group moves only if the priority of every member drops
		var both families
		for _, m := range g.Members {
			both = families{both.v4 || of[m.V].v4, both.v6 || of[m.V].v6}
		}
		for _, m := range g.Members {
			of[m.V] = both
		}
	}
	split := all.v4 && all.v6 &&
		!slices.ContainsFunc(c.ServerGroups, func(g *config.ServerGroup) bool { return g.Name == config.TrackBGP })
	tracks := map[string][]config.Track{}
	for _, i := range c.Instances {
		for _, t := range i.TrackServices {
			if f := of[i.Name]; split && t.Name == config.TrackBGP && f.v4 != f.v6 {
				if t.Name = TrackBGP6; f.v4 {
					t.Name = TrackBGP4
				}
			}
			tracks[i.Name] = append(tracks[i.Name], t)
		}
	}
	return tracks
}

// TrackedServices returns the services that instances track, each once.
func TrackedServices(c *config.Config) (names []string) {
	tracks := ServiceTracks(c)
	for _, i := range c.Instances {
		for _, t := range tracks[i.Name] {
			if !slices.Contains(names, t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	return names
}

func (ScriptResult) event()   {}
func (FileNumber) event()     {}
func (ProcessCount) event()   {}
func (BFDSession) event()     {}
func (RunScript) action()     {}
func (WatchTrackers) action() {}
func (Reached) event()        {}
func (TellReached) action()   {}
