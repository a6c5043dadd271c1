package lab

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"

	"quorate/sim/netns"
)

// Machine runs a director's programs: a namespace of this kernel, or a guest. Paths are those that the
// programs see.
type Machine interface {
	// Run runs a program to its end. A nonzero exit status is not an error.
	Run(ctx context.Context, argv []string, stdout, stderr io.Writer) (code int, err error)
	// Spawn starts a daemon, which ends with ctx at the latest.
	Spawn(ctx context.Context, argv []string) error
	MkdirAll(path string, mode os.FileMode) error
	// Listens reports whether a Unix socket accepts connections.
	Listens(socket string) bool
}

// Namespace is a Machine on this kernel.
type Namespace struct {
	*netns.Host
	Dir     string   // working directory of all programs
	Log     string   // file to which daemons append their output
	Wrapper []string // command that runs daemons, such as nice
}

// Run implements Machine.
func (n Namespace) Run(ctx context.Context, argv []string, stdout, stderr io.Writer) (int, error) {
	cmd := n.Command(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = n.Dir, stdout, stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// Spawn implements Machine.
func (n Namespace) Spawn(ctx context.Context, argv []string) error {
	_, err := n.Daemon(ctx, argv)
	return err
}

// Daemon is Spawn for a caller that needs the process.
func (n Namespace) Daemon(ctx context.Context, argv []string) (*netns.Cmd, error) {
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the daemon has its own descriptor
	argv = slices.Concat(n.Wrapper, argv)
	cmd := n.Command(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = n.Dir, log, log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() { _ = cmd.Wait() }() // its log says why it ended
	return cmd, nil
}

// MkdirAll implements Machine.
func (Namespace) MkdirAll(path string, mode os.FileMode) error { return os.MkdirAll(path, mode) }

// Listens implements Machine.
func (Namespace) Listens(socket string) bool {
	conn, err := net.Dial("unix", socket)
	return err == nil && conn.Close() == nil
}

// AcceptDirect prepares a real server for direct routing: it has the VIP, but does not answer ARP for it.
func AcceptDirect(h *netns.Host, vip netip.Addr) error {
	return errors.Join(h.Sysctl("net.ipv4.conf.all.arp_ignore", "1"),
		h.Sysctl("net.ipv4.conf.all.arp_announce", "2"),
		h.AddAddress("lo", netip.PrefixFrom(vip, vip.BitLen()).String()))
}
