package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"quorate/sim/machine"
	"quorate/sim/netns"
)

// clusterUser is whom clusterd gives its cluster worker to.
const clusterUser = "quorate"

// home holds the files that appear in root's home directory on every machine.
const home = netns.Scratch + "/home"

// Shell opens the lab with three directors on which nothing is set up yet, and a shell on the
// first, where what the manual says can be typed. It ends with that shell, and leaves nothing.
func Shell(ctx context.Context, o Options) error {
	o.shell = true
	return Run(ctx, o)
}

// openShell builds the lab and runs the shell in it.
func openShell(ctx context.Context, o Options, level Level) (err error) {
	if o.ECMP {
		return shellECMP(ctx, o, level)
	}
	s := &session{Options: o, level: level}
	if s.lab, err = netns.New(netns.Options{}); err != nil {
		return err
	}
	defer func() { _ = s.lab.Close() }()
	if err := errors.Join(s.build(), s.serve()); err != nil {
		return err
	}
	return s.interact(ctx, s.welcome())
}

// interact runs a shell on the first director until it exits.
func (s *session) interact(ctx context.Context, welcome string) error {
	tools, dir, err := s.machines(ctx)
	if err != nil {
		return err
	}
	first := s.lab.Host(directors[0].name)
	cmd := tools.Command(ctx, first, filepath.Join(dir, first.Name()))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, s.Out, os.Stderr
	if s.level == UML {
		if err := useConsole(cmd, s.terminal); err != nil {
			return fmt.Errorf("open the guest's console: %w", err)
		}
	} else if userTerminal() != nil {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, 0
	}
	_, _ = fmt.Fprint(cmd.Stdout, welcome)
	err = cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return &ExitError{exit.ExitCode()}
	}
	return err
}

// machines makes each host of the lab a machine, and a command of its name that leads there.
func (s *session) machines(ctx context.Context) (*machine.Tools, string, error) {
	dir := filepath.Join(netns.Scratch, "tools")
	if err := errors.Join(os.MkdirAll(filepath.Join(home, "examples"), 0o755),
		os.Mkdir(dir, 0o755)); err != nil {
		return nil, "", err
	}
	list, err := fs.Glob(s.Examples, "*.*")
	if err != nil {
		return nil, "", err
	}
	for _, name := range list {
		text, err := fs.ReadFile(s.Examples, name)
		if err == nil {
			err = os.WriteFile(filepath.Join(home, "examples", name), text, 0o755)
		}
		if err != nil {
			return nil, "", err
		}
	}
	// The programs may be in two directories, and neither need be in a machine's PATH.
	for _, program := range []string{s.programs.Clusterd, s.programs.Clusterctl} {
		if err := os.Symlink(program, filepath.Join(dir, filepath.Base(program))); err != nil {
			return nil, "", err
		}
	}
	t := &machine.Tools{BinDir: filepath.Dir(s.programs.Clusterctl), Home: home}
	if manyUsers() {
		t.User = clusterUser
	}
	if err := t.Prepare(dir); err != nil {
		return nil, "", err
	}
	for _, h := range s.lab.Hosts() {
		if err := t.Install(ctx, h); err != nil {
			return nil, "", err
		}
		// Somebody must be there for nsenter to follow.
		there := t.Command(ctx, h, "exec sleep infinity")
		if err := there.Start(); err != nil {
			return nil, "", err
		}
		go func() { _ = there.Wait() }()
		way := fmt.Sprintf(`#!/bin/sh
# %[1]s: a shell there; %[1]s COMMAND: runs it there
cd /
if [ $# -gt 0 ]; then exec nsenter -t %[2]d -n -m /bin/sh -c 'cd && exec "$@"' %[1]s "$@"; fi
PS1='%[1]s# ' exec nsenter -t %[2]d -n -m /bin/sh -c 'cd && exec /bin/sh'
`, h.Name(), there.Process.Pid)
		if err := os.WriteFile(filepath.Join(dir, h.Name()), []byte(way), 0o755); err != nil {
			return nil, "", err
		}
	}
	return t, dir, nil
}

// manyUsers says whether a process here can become another user: an ordinary user who is root in
// a namespace of his own cannot.
func manyUsers() bool {
	b, err := os.ReadFile("/proc/self/uid_map")
	f := strings.Fields(string(b))
	return err == nil && len(f) >= 3 && len(f[2]) > 5
}

// welcome says what can be typed.
func (s *session) welcome() string {
	text, example := "", exampleLVS
	if s.level == VIP {
		text, example = "IPVS is not available here: VIPs fail over, but traffic is not load-balanced.\n", exampleVIP
	}
	return fmt.Sprintf(`Isolated machines on %[2]s: %[1]s.
%[3]sThis shell is on d1. Type d2 for a shell on d2, "d2 COMMAND" to run one command
there, or exit to leave.

  clusterctl init --name d1 --address 192.168.2.210 --uses 2
  systemctl start clusterd
  d2 clusterctl join --name d2 --address 192.168.2.211
  d2 systemctl start clusterd
  d3 clusterctl join --name d3 --address 192.168.2.212
  d3 systemctl start clusterd
  clusterctl push examples/%s
  clusterctl wait --for=healthy; clusterctl status
  client curl -s %s

`, names(s.lab.Hosts()), network, text, example, vip)
}
