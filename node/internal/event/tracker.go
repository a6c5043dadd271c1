package event

import (
	"fmt"
	"slices"
	"time"

	"quorate/config"
)

// ScriptResult answers RunScript.
type ScriptResult struct {
	Script   string
	ExitCode int    // 0 good; -1 with Detail when it was killed or could not run
	Detail   string // "exit 1", "timed out after 2s", "/x: no such file or directory"
	Disabled bool   // it cannot be started, which says nothing about what it checks
}

func (r ScriptResult) Outcome() string {
	if r.Detail == "" {
		return fmt.Sprintf("exit %d", r.ExitCode)
	}
	return r.Detail
}

// FileNumber tells the number in a track_file, at once and on every change; a file that is missing
// or holds no number is 0.
type FileNumber struct {
	File   string // the name of the track_file
	Number int
}

// ProcessCount tells how many processes match a vrrp_track_process, at once and on every change.
type ProcessCount struct {
	Process string // its name
	Running int
}

// BFDSession tells whether a bfd_instance is up, as soon as that is known and again on every
// change.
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
	Timeout time.Duration
}

// WatchTrackers says which files and processes are tracked from now on, all of them. Each is to be
// told of at once and again on every change, see FileNumber, ProcessCount, Reached and BFDSession.
type WatchTrackers struct {
	Files     []*config.TrackFile
	Processes []*config.TrackProcess
	Services  []string
	// BFDs are of the vrrp worker all that there are, since it is the one that runs them, and of
	// the checker worker those that it has to hear of.
	BFDs []*config.BFD
}

// Reached says whether this director reaches enough real servers of a virtual_server that a
// vrrp_instance tracks (track_service).
type Reached struct {
	Service string // VirtualServer.Short
	OK      bool
}

// TellReached is what the checker worker has to say to the vrrp worker: all tracked services,
// whenever one of them has changed. The vrrp worker goes on with the last word when the checker
// worker dies.
type TellReached struct{ Services []Reached }

// Outcome is the same in words.
func (r Reached) Outcome() string {
	if r.OK {
		return "this director reaches the real servers at least as well as the other directors do"
	}
	return "unreachable from this director"
}

// TrackedServices are the services that instances track, each once.
func TrackedServices(c *config.Config) (names []string) {
	for _, i := range c.Instances {
		for _, t := range i.TrackServices {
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
