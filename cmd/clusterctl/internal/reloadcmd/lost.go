package reloadcmd

import (
	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/config"
	"quorate/internal/program/hostconf"
)

// refuseLost fails if the edit makes keepalived ignore a line about an election, authentication or a script.
// Load has shown those lines.
func (m *member) refuseLost() error {
	lost := m.file.Loses(m.record.Applied, m.record.Staged)
	if len(lost) == 0 || m.force {
		return nil
	}
	lost, _ = m.file.Locate(lost[:1], config.Files{hostconf.Main: m.file.Text})
	return api.Errorf(api.CodeInvalid, "the edit of %s has a line about an election, authentication or a script "+
		"that would have no effect: %s: %s", m.file.Path, lost[0].Pos, lost[0].Message).
		WithHint("%s. Look for a lost brace or quote with clusterctl check %[2]s, and reload again. To apply the "+
			"edit without that line: clusterctl reload --force %[2]s", keepsRunning, shellescape.Quote(m.file.Path))
}
