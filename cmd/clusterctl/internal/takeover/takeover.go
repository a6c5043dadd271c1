package takeover

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/program/console"
)

// Timing is the takeover timing of one instance.
type Timing struct {
	Instance string `json:"instance"`
	config.Timing
	Was   *config.Timing `json:"was,omitempty"`   // in a plan: the running timing, if the interval changes
	Nodes []string       `json:"nodes,omitempty"` // the directors it applies to, if not to all
	File  string         `json:"file,omitempty"`  // in check
}

// FromConfigs lists the timings in the configurations of several directors. before holds their active
// configurations, and may be nil.
func FromConfigs(configs, before map[string]*config.Config) []Timing {
	type key struct {
		instance string
		is, was  config.Timing
	}
	list, index, directors := []Timing{}, map[key]int{}, map[string]int{}
	for _, node := range slices.Sorted(maps.Keys(configs)) {
		running := map[string]config.Timing{}
		if old := before[node]; old != nil {
			for _, i := range old.Instances {
				running[i.Name] = old.Timing(i)
			}
		}
		for _, i := range configs[node].Instances {
			t := Timing{Instance: i.Name, Timing: configs[node].Timing(i)}
			k := key{instance: i.Name, is: t.Timing}
			if was, ok := running[i.Name]; ok && was.DeadInterval != t.DeadInterval {
				t.Was, k.was = &was, was
			}
			if _, ok := index[k]; !ok {
				index[k], list = len(list), append(list, t)
			}
			list[index[k]].Nodes = append(list[index[k]].Nodes, node)
			directors[i.Name]++
		}
	}
	for k, t := range list {
		if len(t.Nodes) == directors[t.Instance] {
			list[k].Nodes = nil
		}
	}
	return list
}

// FromStatus lists the timings in a status. Directors of older versions report none.
func FromStatus(s *health.Status) (list []Timing) {
	for _, v := range s.VIPs {
		if v.Timing.Why != "" && (len(list) == 0 || list[len(list)-1].Instance != v.Instance) {
			list = append(list, Timing{Instance: v.Instance, Timing: v.Timing})
		}
	}
	return list
}

// Informative reports whether the table of timings is worth showing. Without virtual servers and dead_interval
// lines, every instance has VRRP's timing, as under keepalived.
func Informative(list []Timing, hasServices bool) bool {
	return slices.ContainsFunc(list, func(t Timing) bool { return hasServices || !t.Auto || t.Was != nil })
}

// HasServices reports whether any of the configurations has a virtual server.
func HasServices(configs map[string]*config.Config) bool {
	for _, c := range configs {
		if len(c.VirtualServers) > 0 {
			return true
		}
	}
	return false
}

// maxRows limits the rows on a terminal. A file gets all rows.
const maxRows = 10

// Show prints one row for each timing and reason: changed ones first, then the fast ones.
func Show(w io.Writer, list []Timing, terminal bool) {
	type row struct {
		timing, why string
		first       Timing
		names       []string
	}
	var rows []*row
	index := map[[2]string]*row{}
	for _, t := range list {
		timing, why := t.String(), t.Why
		if t.Was != nil {
			timing = t.Was.String() + " -> " + timing
		}
		if len(t.Nodes) > 0 {
			why = "on " + strings.Join(t.Nodes, ", ") + ": " + why
		}
		r := index[[2]string{timing, why}]
		if r == nil {
			r = &row{timing: timing, why: why, first: t}
			index[[2]string{timing, why}], rows = r, append(rows, r)
		}
		r.names = append(r.names, t.Instance)
	}
	if len(rows) == 0 {
		return
	}
	slices.SortStableFunc(rows, func(a, b *row) int {
		return cmp.Or(api.CompareBool(a.first.Was == nil, b.first.Was == nil),
			api.CompareBool(a.first.DeadInterval == 0, b.first.DeadInterval == 0))
	})
	more := 0
	if terminal && len(rows) > maxRows {
		rows, more = rows[:maxRows], len(rows)-maxRows
	}
	tw := console.Table(w)
	console.Say(tw, "\nTAKEOVER\tINSTANCES\tWHY\n")
	for _, r := range rows {
		console.Say(tw, "%s\t%s\t%s\n", r.timing, console.Clean(someNames(r.names)), console.Clean(r.why))
	}
	_ = tw.Flush()
	if more > 0 {
		console.Say(w, "and %d more rows; -o json lists every instance\n", more)
	}
}

// someNames lists as many names as fit a narrow column, at least one, and counts the rest.
func someNames(names []string) string {
	const width = 24
	text := names[0]
	for n := 1; n <= min(len(names), width); n++ {
		next := strings.Join(names[:n], ", ")
		if n < len(names) {
			next += fmt.Sprintf(" and %d more", len(names)-n)
		}
		if n == 1 || len(next) <= width {
			text = next
		}
	}
	return text
}
