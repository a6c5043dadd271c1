package notify

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"syscall"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/internal/spawn"
)

type (
	// Policy limits what a pushed configuration may do on this host.
	Policy = scriptpolicy.Policy
	// Forbidden is the error for something that a Policy does not allow.
	Forbidden = scriptpolicy.Forbidden
	// Spawner starts the processes of scripts.
	Spawner = spawn.Spawner
)

const (
	// DefaultPolicy is the policy of a new cluster.
	DefaultPolicy = scriptpolicy.Default
	// RunnerEnv names the socket of the script runner.
	RunnerEnv = spawn.RunnerEnv
)

// NewPolicy returns the policy in the file at path.
func NewPolicy(path string) *Policy { return scriptpolicy.New(path) }

// Lacking appends to a Forbidden error the policy line that would allow the action.
func Lacking(err error) error { return scriptpolicy.WithRemedy(err) }

// TellsSecrets reports whether a is a cloud metadata address.
func TellsSecrets(a netip.Addr) bool { return scriptpolicy.IsMetadata(a) }

// Trusted refuses a file that a user other than root could have written.
func Trusted(path string) error { return scriptpolicy.Trusted(path) }

// InUserNamespace reports whether root is not the host's root.
func InUserNamespace() bool { return scriptpolicy.InUserNamespace() }

// Interpreter returns the program in a script's #! line, and whether it is missing.
func Interpreter(path string) (program string, lacks bool) { return scriptpolicy.Interpreter(path) }

// NewSpawner starts the thread that is the parent of all scripts.
func NewSpawner() *Spawner { return spawn.New() }

// IdentityOf returns the default user and environment of scripts.
func IdentityOf(g config.Global) spawn.Identity { return spawn.IdentityOf(g) }

// Credential resolves the user and group of a command. nil means no change.
func Credential(c config.Command, id spawn.Identity) (*syscall.Credential, error) {
	return spawn.Credential(c, id)
}

// Serve is the script runner: it runs scripts for the clients of l until ctx ends.
func Serve(ctx context.Context, l *net.UnixListener, policy *Policy, renew <-chan struct{},
	log *slog.Logger) error {
	return spawn.Serve(ctx, l, policy, renew, log)
}
