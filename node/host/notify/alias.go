package notify

import (
	"context"
	"log/slog"
	"net"

	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/internal/spawn"
)

type (
	// Policy limits what a pushed configuration may do on this host.
	Policy = scriptpolicy.Policy
)

const (
	// RunnerEnv names the socket of the script runner.
	RunnerEnv = spawn.RunnerEnv
)

// Serve is the script runner: it runs scripts for the clients of l until ctx ends.
func Serve(ctx context.Context, l *net.UnixListener, policy *Policy, renew <-chan struct{},
	log *slog.Logger) error {
	return spawn.Serve(ctx, l, policy, renew, log)
}
