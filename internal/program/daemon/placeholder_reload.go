package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/internal/base/pulse"
	"quorate/internal/base/sibling"
	"quorate/internal/program/hostconf"
	"quorate/node/host"
)

// memberStartLimit is how long keepalived waits for the member on its host.
const memberStartLimit = 15 * time.Second

// startMember makes sure that clusterd runs, so that starting keepalived starts VRRP.
func (s *settings) startMember(ctx context.Context) error {
	running := func() bool { pid, _, _ := host.ReadNote(s.memberRunDir); return pid != 0 }
	if running() {
		return nil
	}
	const why = "this host is a cluster member, whose VIPs need clusterd"
	if _, err := os.Stat("/run/systemd/system"); err == nil {
		// clusterd.service is ordered after this service, so a plain start would wait for ever. The first command
		// queues the services that it wants, and the last one lets it pass.
		for _, args := range [][]string{{"--no-block", "clusterd.service"}, {"quorate-scripts.service"},
			{"--job-mode=ignore-dependencies", "clusterd.service"}} {
			out, err := exec.CommandContext(ctx, "systemctl", append([]string{"start"}, args...)...).CombinedOutput()
			if err != nil && slices.Contains(args, "clusterd.service") {
				return fmt.Errorf("%s: %s", why, strings.TrimSpace(string(out)))
			}
		}
	}
	for began := time.Now(); !running(); {
		if time.Since(began) > memberStartLimit || !pulse.Sleep(ctx, 50*time.Millisecond) {
			return errors.New(why + ", but clusterd does not start\n  remedy: see systemctl status clusterd")
		}
	}
	return nil
}

// hasEdit reports whether a start of keepalived must reload the file. A member without a record of the file gets one.
func (s *settings) hasEdit(upgraded bool) bool {
	if st, err := os.Stat(s.file); err != nil || st.Size() == 0 {
		return false
	}
	r, _ := hostconf.Read(s.stateDir)
	return r == nil || !upgraded && r.Stamp.Changed(r.Path) != ""
}

// reloadMember runs clusterctl reload, and logs the result.
func (s *settings) reloadMember(ctx context.Context, log *slog.Logger) {
	program, err := sibling.Find("", sibling.Clusterctl)
	var out []byte
	if err == nil {
		out, err = exec.CommandContext(ctx, program, "reload", "--socket", filepath.Join(s.memberRunDir, "ctl.sock"),
			s.note.File).CombinedOutput()
	}
	if text := strings.Join(strings.Fields(string(out)), " "); err != nil {
		log.Error("The reload of "+s.file+" failed; the previous configuration keeps running", "error", err, "output", text)
	} else {
		log.Info("Reloaded "+s.file, "output", text)
	}
}
