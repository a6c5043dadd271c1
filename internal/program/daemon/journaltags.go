package daemon

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"

	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
)

// keepalivedTag returns the syslog tag of keepalived's process for a worker, which filters of log lines look for.
func keepalivedTag(worker string) string {
	switch worker {
	case "":
		return "Keepalived"
	case "checker":
		return "Keepalived_healthcheckers"
	}
	return "Keepalived_" + worker
}

// memberTag returns the tag under which a worker writes to the journal, or "" for that of its unit. A member that has
// replaced keepalived keeps the tags of the workers that keepalived has too. That can begin while they run.
func (s *settings) memberTag() string {
	if s.worker != "vrrp" && s.worker != "checker" {
		return ""
	}
	if _, err := os.Lstat(filepath.Join(s.stateDir, hostconf.RecordName)); err != nil && dropin.Follows(s.stateDir) == "" {
		return ""
	}
	return keepalivedTag(s.worker)
}

// sendTagged writes a line to the journal, and reports whether it has. An empty tag writes nothing.
func sendTagged(tag, line string, p journal.Priority) bool {
	const daemonFacility = "3"
	return tag != "" && journal.Send(strings.TrimSuffix(line, "\n"), p,
		map[string]string{"SYSLOG_IDENTIFIER": tag, "SYSLOG_FACILITY": daemonFacility}) == nil
}
