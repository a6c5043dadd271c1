package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"quorate/node/host/statedir"
)

// runFormat is the version of the files in which workers pass VIPs, services and settings to their
// successors. A run directory without a format file has version 1.
const runFormat = 1

func (s *settings) formatPath() string { return filepath.Join(s.runDir, "format") }

// checkRunFormat refuses a run directory whose files this release would misread.
func (s *settings) checkRunFormat() error {
	b, _ := statedir.ReadFile(s.runDir, filepath.Base(s.formatPath())) // none: version 1
	if version, _ := strconv.Atoi(strings.TrimSpace(string(b))); version > runFormat {
		return fmt.Errorf("run directory %s %w\n  (format version %d; this release reads up to %d)\n  "+
			"remedy: clear the directory by rebooting, or by starting the newer release\n  and stopping "+
			"it cleanly. Then try again", s.runDir,
			statedir.ErrNewer, version, runFormat)
	}
	return nil
}

// markRunFormat records the version. A clusterd that stops cleanly leaves nothing to adopt, so it
// calls unmark and any release can start after it.
func (s *settings) markRunFormat() (unmark func(), err error) {
	if err := s.checkRunFormat(); err != nil {
		return nil, err
	}
	return func() { _ = os.Remove(s.formatPath()) }, writeNumber(s.formatPath(), runFormat)
}
