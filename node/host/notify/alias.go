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
	// Forbidden is the error for something that a Policy does not allow.
	Forbidden = scriptpolicy.Forbidden
)

const (
	// DefaultPolicy is the policy of a new cluster.
	DefaultPolicy = scriptpolicy.Default
	// RunnerEnv names the socket of the script runner.
	RunnerEnv = spawn.RunnerEnv
)

// Lacking appends to a Forbidden error the policy line that would allow the action.
func Lacking(err error) error { return scriptpolicy.WithRemedy(err) }

// Serve is the script runner: it runs scripts for the clients of l until ctx ends.
func Serve(ctx context.Context, l *net.UnixListener, policy *Policy, renew <-chan struct{},
	log *slog.Logger) error {
	return spawn.Serve(ctx, l, policy, renew, log)
}
