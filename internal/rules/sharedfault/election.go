package sharedfault

import (
	"slices"

	"quorate/config"
)

// An election is one director's configuration of an instance.
type election struct {
	instance *config.Instance
	group    *config.SyncGroup  // nil: none
	members  []*config.Instance // of the sync group, or only the instance
	faults   []line             // of the instance and its group
	// groupFaults says that some member has such a line, which puts all members in FAULT.
	groupFaults bool
	// exclusive says that the file prefers no owner to a wrong one, as for a database.
	exclusive bool
}

// A line tracks a script, process or file, and puts its instance in FAULT.
type line struct {
	config.Track
	keyword  string
	reversed bool // by the line or by the tracker
	inGroup  bool // it stands in the vrrp_sync_group block
}

func (e election) isSafe() bool { return e.exclusive || !e.groupFaults }

// defaults are the settings of a tracker that apply to a line without its own.
type defaults struct {
	weight  int
	reverse bool
}

// trackers has the defaults by track keyword and name.
type trackers map[[2]string]defaults

func trackersOf(c *config.Config) trackers {
	t := trackers{}
	for _, s := range c.Scripts {
		t[[2]string{"track_script", s.Name}] = defaults{s.Weight.V, s.Reverse}
	}
	for _, p := range c.TrackProcesses {
		t[[2]string{"track_process", p.Name}] = defaults{p.Weight.V, p.Reverse}
	}
	for _, f := range c.TrackFiles {
		t[[2]string{"track_file", f.Name}] = defaults{f.Weight.V, f.Reverse}
	}
	return t
}

// faults returns the lines of an instance or group whose weight is 0.
func (t trackers) faults(scripts, processes, files []config.Track, inGroup bool) (list []line) {
	add := func(keyword string, tracks []config.Track) {
		for _, l := range tracks {
			d, defined := t[[2]string{keyword, l.Name}]
			if l.Weight.Set {
				d.weight = l.Weight.V
			}
			if defined && d.weight == 0 {
				list = append(list, line{l, keyword, l.Reverse || d.reverse && !l.NoReverse, inGroup})
			}
		}
	}
	add("track_script", scripts)
	add("track_process", processes)
	add("track_file", files)
	return list
}

func electionsOf(c *config.Config) (list []election) {
	if c == nil {
		return nil
	}
	t := trackersOf(c)
	primary := func(l config.Track) bool { return c.MarksPrimary(l.Name) }
	at := map[string]int{}
	for k, i := range c.Instances {
		faults := t.faults(i.TrackScripts, i.TrackProcesses, i.TrackFiles, false)
		at[i.Name], list = k, append(list, election{instance: i, members: []*config.Instance{i},
			faults: faults, groupFaults: len(faults) > 0,
			exclusive: c.Cluster.Leases(i.Name) || slices.ContainsFunc(i.TrackScripts, primary)})
	}
	for _, g := range c.SyncGroups {
		shared := t.faults(g.TrackScripts, g.TrackProcesses, g.TrackFiles, true)
		faults, exclusive := len(shared) > 0, slices.ContainsFunc(g.TrackScripts, primary)
		var members []*config.Instance
		for _, m := range g.Members {
			if k, ok := at[m.V]; ok {
				members = append(members, list[k].instance)
				faults, exclusive = faults || list[k].groupFaults, exclusive || list[k].exclusive
			}
		}
		for _, i := range members {
			e := &list[at[i.Name]]
			e.group, e.members, e.groupFaults, e.exclusive = g, members, faults, exclusive
			e.faults = append(e.faults, shared...)
		}
	}
	return list
}
