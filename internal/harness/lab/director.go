package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/harness/poll"
)

// ctlLimit ends a clusterctl that hangs.
const ctlLimit = 4 * time.Minute

// Director drives clusterd and clusterctl on one machine, as an operator does.
type Director struct {
	Machine
	Programs
	Name, Address    string
	StateDir, RunDir string
	Flags            []string // further arguments of clusterd
}

// NewDirector returns a director with the host's name and address, whose files are below dir.
func NewDirector(host Namespace, programs Programs, dir string) Director {
	dir = filepath.Join(dir, host.Name())
	return Director{Machine: host, Programs: programs, Name: host.Name(), Address: host.Addr().String(),
		StateDir: filepath.Join(dir, "state"), RunDir: filepath.Join(dir, "run")}
}

// Socket is the path of the control socket.
func (d Director) Socket() string { return filepath.Join(d.RunDir, "ctl.sock") }

// ExitError is a nonzero exit status of a program.
type ExitError struct {
	Code   int
	Stderr string
}

func (e *ExitError) Error() string {
	return fmt.Sprintf("exit status %d: %s", e.Code, strings.TrimSpace(e.Stderr))
}

// Ctl runs clusterctl and returns its standard output, also with an [ExitError].
func (d Director) Ctl(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	_, err := d.CtlTo(ctx, &out, io.Discard, args...)
	return out.String(), err
}

// CtlTo is Ctl for a caller that needs both outputs as they arrive, or the exit status.
func (d Director) CtlTo(ctx context.Context, stdout, stderr io.Writer, args ...string) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, ctlLimit)
	defer cancel()
	var said strings.Builder
	code, err = d.Run(ctx, append([]string{d.Clusterctl, "--socket", d.Socket()}, args...), stdout,
		io.MultiWriter(stderr, &said))
	if err == nil && code != 0 {
		err = &ExitError{code, said.String()}
	}
	if err != nil {
		err = fmt.Errorf("on %s: clusterctl %v: %w", d.Name, shellescape.QuoteCommand(args), err)
	}
	return code, err
}

// Launch starts clusterd as a cluster member, and does not wait for it.
func (d Director) Launch(ctx context.Context) error {
	if err := d.makeDirs(); err != nil {
		return err
	}
	return d.Spawn(ctx, append([]string{d.Clusterd, "-n", "--state-dir", d.StateDir, "--run-dir", d.RunDir},
		d.Flags...))
}

// Start starts clusterd and waits for its control socket. Polling with clusterctl would starve a guest.
func (d Director) Start(ctx context.Context) error {
	if err := d.Launch(ctx); err != nil {
		return err
	}
	return poll.Until(ctx, poll.Limit, "clusterd on "+d.Name+" listens",
		poll.True(func() bool { return d.Listens(d.Socket()) }))
}

// Upgrade replaces the running daemon with the program that is installed now.
func (d Director) Upgrade(ctx context.Context) error {
	var out strings.Builder
	code, err := d.Run(ctx, []string{d.Clusterd, "--upgrade", "--run-dir", d.RunDir}, io.Discard, &out)
	if err == nil && code != 0 {
		err = &ExitError{code, out.String()}
	}
	if err != nil {
		return fmt.Errorf("on %s: clusterd --upgrade: %w", d.Name, err)
	}
	return nil
}

// makeDirs creates the run directory first, so that the cluster worker's user can enter a common parent.
func (d Director) makeDirs() error {
	return errors.Join(d.MkdirAll(d.RunDir, 0o755), d.MkdirAll(d.StateDir, 0o700))
}
