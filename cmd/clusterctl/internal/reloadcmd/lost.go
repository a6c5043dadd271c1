package reloadcmd

import (
	"slices"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/program/hostconf"
	"quorate/node/host/conffile"
)

// refuseLost fails if the edit makes keepalived ignore a line about an election, authentication or a script.
// Load has shown those lines. --force does not help, because one lost brace can hide every VIP.
func (m *member) refuseLost() error {
	lost := m.file.Loses(m.record.Applied, m.record.Staged)
	if len(lost) == 0 {
		return nil
	}
	todo := keepsRunning + ". Correct " + m.file.Path + ", and reload again"
	if err := blameBrace(m.c, m.file, todo); err != nil {
		return err
	}
	lost, _ = m.file.Locate(lost[:1], config.Files{hostconf.Main: m.file.Text})
	return api.Errorf(api.CodeInvalid, "the edit of %s has a line about an election, authentication or a script "+
		"that would not take effect as written: %s: %s", m.file.Path, lost[0].Pos, lost[0].Message).WithHint("%s", todo)
}

// blameBrace shows the unclosed blocks of a file that is refused anyway, and returns the refusal. Read as keepalived
// reads it, such a file has only findings that mislead. The result is nil if every block is closed.
func blameBrace(c *cli.Session, f hostconf.File, hint string) error {
	_, found := config.Parse(f.Path, conffile.Source{}, config.Options{ConfigID: f.ConfigID})
	found = slices.DeleteFunc(found, func(d config.Diagnostic) bool { return d.Code != "missing-brace" })
	if len(found) == 0 {
		return nil
	}
	return input.Invalid(c, found, conffile.Source{}, hint)
}
