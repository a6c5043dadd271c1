package sharedfault

import (
	"fmt"
	"maps"
	"slices"

	"quorate/config"
)

// Code is the code of the notes.
const Code = "shared-fault"

// Notes returns a note for each risky check of a file. configs has the file as each director reads it. Lines
// that track the same check and need the same edit share a note.
func Notes(configs map[string]*config.Config) (notes config.Diagnostics) {
	var names []string
	byName := map[string][]election{}
	for _, director := range slices.Sorted(maps.Keys(configs)) {
		for _, e := range electionsOf(configs[director]) {
			name := e.instance.Name
			if byName[name] == nil {
				names = append(names, name)
			}
			byName[name] = append(byName[name], e)
		}
	}
	seen, first := map[config.Pos]bool{}, map[string]int{}
	for _, name := range names {
		all := byName[name]
		if slices.ContainsFunc(all, election.isSafe) {
			continue
		}
		for _, e := range all {
			for _, l := range e.faults {
				if seen[l.Pos] {
					continue
				}
				seen[l.Pos] = true
				hint := remedy(l, e.group, all)
				if at, ok := first[l.keyword+hint]; ok {
					notes[at].More++
					continue
				}
				first[l.keyword+hint] = len(notes)
				notes = append(notes, config.Diagnostic{Severity: config.Info, Code: Code, Pos: l.Pos,
					Keyword: l.keyword, Hint: hint,
					Message: fmt.Sprintf("if %s fails on all directors at once, all enter FAULT, "+
						"and the VIPs of %s have no owner", l.Name, name)})
			}
		}
	}
	return notes
}
