package takeovercmd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"
	"syscall"
)

const (
	unit         = "keepalived.service"
	clusterdUnit = "clusterd.service"
	// packageDropIn exists while the package quorate-keepalived stands in front of keepalived.
	packageDropIn = "/usr/lib/systemd/system/keepalived.service.d/00-quorate.conf"
	// switchDropIn keeps systemd from stopping the daemon of a package that is being replaced. The packages' scripts
	// write it.
	switchDropIn = "/run/systemd/system/keepalived.service.d/zz-quorate-switch.conf"
)

func hasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

func systemctl(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // ctx decides whether Ctrl-C ends it
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// unitOf returns the systemd service in which a process runs, or "".
func unitOf(pid int) string {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for line := range strings.Lines(string(groups)) {
		if name := path.Base(strings.TrimSpace(line)); strings.HasSuffix(name, ".service") && hasSystemd() {
			return name
		}
	}
	return ""
}

// EnableClusterd starts clusterd.service now and at boot, which the presets of rpm hosts do not. clusterd changes
// nothing until the host is a member.
func EnableClusterd(ctx context.Context) error {
	if !hasSystemd() {
		return nil
	}
	return systemctl(ctx, "enable", "--now", clusterdUnit)
}

// StartClusterd starts clusterd.service, if systemd would at boot.
func StartClusterd(ctx context.Context) error {
	if hasSystemd() && systemctl(ctx, "is-enabled", clusterdUnit) == nil {
		return systemctl(ctx, "start", clusterdUnit)
	}
	return nil
}
