package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"

	"quorate/node/host/notify"
	"quorate/node/host/statedir"
)

// serveScripts runs the scripts of a clusterd that its unit lets do less than scripts need. HUP
// makes it end as soon as no script runs, so that a new version can take its place.
func (s *settings) serveScripts(ctx context.Context, log *slog.Logger) error {
	ctx, reload := signals(ctx)
	if err := os.Remove(s.scripts); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &exitError{exitFatal, err}
	}
	mask := syscall.Umask(0o177) // whoever may connect may run what the policy allows
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: s.scripts, Net: "unix"})
	syscall.Umask(mask)
	if err != nil {
		return &exitError{exitFatal, err}
	}
	renew := make(chan struct{})
	go func() {
		<-reload
		close(renew)
	}()
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
	return notify.Serve(ctx, l, statedir.Policy(s.stateDir), renew, log)
}
