package reloadcmd

import (
	"quorate/api"
	"quorate/cluster"
	"quorate/config/diff"
	"quorate/internal/program/console"
	"quorate/internal/program/hostconf"
)

// differences returns the changes from the file to what this director runs.
func (m *member) differences() []diff.Change {
	running, _ := m.gens.Running()
	return hostconf.Differences(running, m.name, m.file.Text)
}

// reportDifferences ends a reload that has succeeded so far. Under keepalived the file would now be what runs, so a
// reload that has neither achieved that nor had an edit to apply fails. before is what ran at its start.
func (m *member) reportDifferences(res result, before cluster.Generation) (result, error) {
	if res.Result == "waiting" {
		return res, nil
	}
	if m.overrules {
		m.list("before this reload, the running configuration had these changes from "+m.file.Path+":",
			hostconf.Differences(before, m.name, m.file.Text))
		return res, nil
	}
	changes := m.differences()
	if len(changes) == 0 {
		return res, nil
	}
	m.list("the running configuration has these changes, which "+m.file.Path+" lacks:", changes)
	if res.noEdit {
		return res, api.Errorf(api.CodeConflict, "%s has no new edit, but is not what runs", m.file.Path).
			WithHint("nothing was changed; %s", hostconf.Remedy(m.file.Path))
	}
	if m.c.Output == "table" {
		console.Say(m.c.Err, "%s\n", hostconf.Remedy(m.file.Path))
	}
	res.Differs = true
	return res, nil
}

// list prints the first changes under a title, or nothing if there are none.
func (m *member) list(title string, changes []diff.Change) {
	const most = 10
	if len(changes) == 0 || m.c.Output != "table" {
		return
	}
	console.Say(m.c.Err, "%s\n", title)
	for _, c := range changes[:min(len(changes), most)] {
		if c.Effect = ""; c.Field != "" && c.From == c.To { // both are hidden
			c.Object, c.Field = c.Object+": "+c.Field, ""
		}
		console.Say(m.c.Err, "  %s\n", console.Clean(c.String()))
	}
	if len(changes) > most {
		console.Say(m.c.Err, "  and %d more\n", len(changes)-most)
	}
}
