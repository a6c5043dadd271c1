package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"quorate/node/host/supervisor"
)

// idler answers the signals of a daemon that has no workers.
type idler struct {
	sigs chan os.Signal
	log  *slog.Logger
	// other gets the signals for a reload or a dump.
	other func(syscall.Signal)
}

func newIdler(log *slog.Logger, other func(syscall.Signal)) idler {
	i := idler{make(chan os.Signal, 8), log, other}
	signal.Notify(i.sigs, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2,
		supervisor.SignalJSON, supervisor.SignalStatsClear, supervisor.SignalUpgrade)
	return i
}

// wait returns true when wake fires, and false when the daemon must stop. wake may be nil.
func (i idler) wait(ctx context.Context, wake <-chan time.Time) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-wake:
			return true
		case sig := <-i.sigs:
			switch sig {
			case syscall.SIGTERM, syscall.SIGINT:
				i.log.Info("Stopping", "signal", sig.String())
				return false
			case supervisor.SignalUpgrade:
				binary, err := os.Executable()
				if err == nil {
					err = syscall.Exec(binary, os.Args, os.Environ())
				}
				i.log.Error("The upgrade failed; the old binary keeps running", "error", err)
			default:
				i.other(sig.(syscall.Signal))
			}
		}
	}
}
