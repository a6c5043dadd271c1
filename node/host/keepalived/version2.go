package keepalived

import (
	"cmp"
	"strings"
)

// version2JSON is keepalived.json with json_version 2.
type version2JSON struct {
	Instances []instanceJSON `json:"vrrp"`
	Processes []processJSON  `json:"track_process,omitempty"`
}

type processJSON struct {
	Name           string  `json:"process"` // of the block, not of the program
	Parameters     string  `json:"parameters,omitempty"`
	Match          string  `json:"param_match"`
	Min            int     `json:"min_processes"`
	Max            *int    `json:"max_processes,omitempty"`
	Current        int     `json:"current_processes"`
	HasQuorum      bool    `json:"have_quorum"`
	Weight         int     `json:"weight"`
	TerminateDelay float64 `json:"terminate_delay"`
	ForkDelay      float64 `json:"fork_delay"`
	Forking        bool    `json:"fork_delay_timer_running"`
	Terminating    bool    `json:"terminate_delay_timer_running"`
	FullCommand    bool    `json:"full_command"`
}

// processes lists the vrrp_track_process blocks that an instance or group tracks.
func (s Snapshot) processes() (list []processJSON) {
	for _, p := range s.Config.TrackProcesses {
		is, tracked := s.tracker("process", p.Name)
		if !tracked {
			continue
		}
		o := processJSON{Name: p.Name, Match: "none", Min: p.Quorum.V, Current: is.Value, HasQuorum: is.Health == "good",
			Weight: p.Weight.V, TerminateDelay: p.TermDelay.V.Seconds(), ForkDelay: p.ForkDelay.V.Seconds(),
			FullCommand: p.FullCommand.V}
		if len(p.Process) > 1 {
			o.Parameters = strings.Join(s.readers.words(p.Process)[1:], " ")
		}
		if o.Parameters != "" || p.ParamMatch.Set {
			o.Match, o.FullCommand = cmp.Or(p.ParamMatch.V, "exact"), true
		}
		if p.QuorumMax.Set {
			o.Max = &p.QuorumMax.V
		}
		if p.Reverse {
			o.Weight = -o.Weight
		}
		// A delay is running while the verdict lags behind the count.
		inRange := o.Current >= o.Min && (o.Max == nil || o.Current <= *o.Max)
		if inRange != o.HasQuorum {
			o.Forking = o.Current >= o.Min
			o.Terminating = !o.Forking
		}
		list = append(list, o)
	}
	return list
}
