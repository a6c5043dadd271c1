package keepalived

import (
	"cmp"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/agentx"
)

// defaults are what a tracked thing has where a line that names it has nothing of its own.
type defaults struct {
	weight  int
	reverse bool
}

// with returns what applies to a track line.
func (d defaults) with(l config.Track) defaults {
	if l.Weight.Set {
		d.weight = l.Weight.V
	}
	d.reverse = l.Reverse || d.reverse && !l.NoReverse
	return d
}

// trackers are the tables of what instances track, and those of the lines that name it. As in
// keepalived a thing that nobody tracks has no row.
func (t *table) trackers(c *config.Config, all []node.TrackerStatus) {
	scripts, files, bfds, processes := map[string]defaults{}, map[string]defaults{}, map[string]defaults{},
		map[string]defaults{}
	rows := map[string]uint32{}
	// row names a tracked thing, and says how it is.
	row := func(kind, name string, table uint32) (func(uint32) agentx.OID, *node.TrackerStatus) {
		for k := range all {
			if all[k].Kind == kind && all[k].Name == name {
				rows[kind]++
				n := rows[kind]
				at := func(column uint32) agentx.OID { return MIBVRRP.Under(table, 1, column, n) }
				t.text(at(2), name)
				return at, &all[k]
			}
		}
		return nil, nil
	}
	for _, s := range c.Scripts {
		scripts[s.Name] = defaults{s.Weight.V, s.Reverse}
		if at, is := row("script", s.Name, 9); is != nil {
			t.text(at(3), anyone.scriptCommand(s))
			t.number(at(4), int(cmp.Or(s.Interval.V, time.Second)/time.Second))
			t.weight(at(5), at(9), scripts[s.Name])
			t.number(at(6), map[string]int{"unknown": 1, "bad": 2, "disabled": 2, "good": 3}[is.Health])
			t.gauge(at(7), uint64(max(s.Rise.V, 1)))
			t.gauge(at(8), uint64(max(s.Fall.V, 1)))
		}
	}
	for _, f := range c.TrackFiles {
		files[f.Name] = defaults{f.Weight.V, f.Reverse}
		if at, is := row("file", f.Name, 13); is != nil {
			t.text(at(3), f.File.V)
			t.number(at(4), is.Value)
			t.weight(at(5), at(6), files[f.Name])
		}
	}
	for _, b := range c.BFDs {
		bfds[b.Name] = defaults{b.Weight.V, b.Reverse}
		if at, is := row("bfd", b.Name, 18); is != nil {
			t.number(at(3), 2-yes(is.Health == "good"))
			t.weight(at(4), at(5), bfds[b.Name])
		}
	}
	for _, p := range c.TrackProcesses {
		processes[p.Name] = defaults{p.Weight.V, p.Reverse}
		if at, is := row("process", p.Name, 21); is != nil && len(p.Process) > 0 {
			t.text(at(3), anyone.words(p.Process)[0])
			t.text(at(4), strings.Join(anyone.words(p.Process)[1:], " "))
			t.weight(at(6), at(7), processes[p.Name])
			t.gauge(at(8), uint64(max(p.Quorum.V, 0)))
			t.number(at(13), is.Value)
			t.number(at(14), yes(is.Health == "good"))
		}
	}
	for k, i := range c.Instances {
		for _, lines := range []struct {
			table uint32
			list  []config.Track
			of    map[string]defaults
		}{{5, i.TrackScripts, scripts}, {12, i.TrackFiles, files}, {17, i.TrackBFDs, bfds},
			{20, i.TrackProcesses, processes}} {
			for n, l := range lines.list {
				at := func(column uint32) agentx.OID {
					return MIBVRRP.Under(lines.table, 1, column, uint32(k+1), uint32(n+1))
				}
				t.text(at(2), l.Name)
				t.weight(at(3), at(4), lines.of[l.Name].with(l))
			}
		}
	}
}

func (t *table) weight(weight, reverse agentx.OID, d defaults) {
	t.number(weight, d.weight)
	t.number(reverse, yes(d.reverse))
}
