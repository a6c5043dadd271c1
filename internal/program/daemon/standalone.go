package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"quorate/internal/program/control"
	"quorate/node/host"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// apiDir is where the cluster worker of a standalone director keeps its journal.
func (s *settings) apiDir() string { return filepath.Join(s.runDir, control.JournalDir) }

// standaloneAPI opens the control socket of a standalone director, and returns the worker that serves it.
// That worker needs about as much memory as the others together, so it starts at the first connection.
func (s *settings) standaloneAPI(args []string) (w supervisor.Worker, err error) {
	sock, err := host.BindControl(s.runDir)
	if err != nil {
		return w, err
	}
	if err := unix.Listen(int(sock.Fd()), unix.SOMAXCONN); err != nil {
		return w, errors.Join(err, sock.Close())
	}
	demand := make(chan struct{})
	go func() {
		defer close(demand)
		for s.metrics == "" {
			_, err := unix.Poll([]unix.PollFd{{Fd: int32(sock.Fd()), Events: unix.POLLIN}}, -1)
			if !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	w = supervisor.Worker{Name: "cluster", Args: args, Program: clusterProgram(), Demand: demand}
	w.Grant = func() (g supervisor.Grant, err error) {
		if err := os.MkdirAll(s.apiDir(), 0o700); err != nil {
			return g, err
		}
		var root *statedir.AsRoot
		if g.User, root = statedir.Owner(s.apiDir(), w.Program); g.User != nil {
			if err := statedir.HandOver(s.apiDir(), "", g.User); err != nil {
				return g, err
			}
		} else if root != nil && s.metrics != "" { // otherwise the network cannot reach it
			g.AsRoot = root.Why + "\n" + root.Todo
		}
		fd, err := unix.FcntlInt(sock.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		g.Socket = os.NewFile(uintptr(fd), sock.Name())
		return g, err
	}
	return w, nil
}

// checkMetricsAddress validates --metrics-address.
func (s *settings) checkMetricsAddress() error {
	if s.metrics == "" {
		return nil
	}
	ip, port, err := net.SplitHostPort(s.metrics)
	if n, _ := strconv.Atoi(port); err != nil || n < 1024 || n > 65535 || ip != "" && net.ParseIP(ip) == nil {
		return fmt.Errorf("--metrics-address %q: expected [IP]:PORT with a port from 1024 to 65535, such as "+
			"127.0.0.1:9377", s.metrics)
	}
	return nil
}

// followConversion makes clusterd run as a member if "clusterctl init --convert" has converted the
// standalone director that the command line describes. Its unit file may still have -f.
func (s *settings) followConversion(log *slog.Logger) {
	if abs, err := filepath.Abs(s.file); err != nil || s.file == "" || s.note.ID != "" ||
		statedir.Converted(s.stateDir) != abs ||
		!s.isMember() {
		return
	}
	log.Warn("This director was converted to a cluster member, so -f and -i are ignored", "file", s.file,
		"next", "remove -f and -i from clusterd's command line; to change the configuration, use clusterctl push")
	s.file, s.node, s.converted = "", "", true
}

// runCluster runs the cluster worker.
func (s *settings) runCluster(ctx context.Context, log *slog.Logger) (err error) {
	o := ClusterOptions{StateDir: s.stateDir, RunDir: s.runDir, MetricsAddress: s.metrics}
	if s.file != "" {
		if o.Name, err = s.nodeName(); err != nil {
			return err
		}
		if o.File, err = filepath.Abs(s.file); err != nil {
			return err
		}
		o.StateDir = s.apiDir()
	}
	return s.cluster(ctx, o, log)
}
