package machine

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorate/sim/netns"
)

//go:embed *.sh
var scripts embed.FS

// Tools is what the machines of a lab share.
type Tools struct {
	BinDir string // has clusterd, clusterctl and clusterlab
	Home   string // directory whose files are in the home of root on each machine
	User   string // a user that each has, besides those of this machine

	dir string // has the scripts
}

// home is that of root on each machine.
const home = "/run/root"

// Prepare writes the scripts to a directory that all hosts see.
func (t *Tools) Prepare(dir string) error {
	t.dir = dir
	list, err := fs.Glob(scripts, "*.sh")
	if err != nil {
		return err
	}
	for _, name := range list {
		text, err := scripts.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, strings.TrimSuffix(name, ".sh")), text, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// Install makes a host a machine.
func (t *Tools) Install(ctx context.Context, h *netns.Host) error {
	out, err := h.Command(ctx, filepath.Join(t.dir, "lab-machine"), t.Home, t.User).CombinedOutput()
	if err != nil {
		return fmt.Errorf("set up %s as a lab machine: %w: %s", h.Name(), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Command is a shell command of root on a machine. Without one it is a shell.
func (t *Tools) Command(ctx context.Context, h *netns.Host, command string) *netns.Cmd {
	args := []string{"-c", command}
	if command == "" {
		args = nil
	}
	cmd := h.Command(ctx, "/bin/sh", args...)
	cmd.Dir = home
	cmd.Env = append(os.Environ(), "HOME="+home, "PATH="+strings.Join([]string{t.dir, t.BinDir,
		"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}, ":"))
	return cmd
}
