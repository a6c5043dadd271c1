package routerlab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"quorate/sim/netns"
)

// Kind is a routing daemon.
type Kind string

// The routing daemons.
const (
	FRR  Kind = "frr"
	BIRD Kind = "bird"
)

const (
	frrDir   = "/usr/lib/frr/"
	birdPath = "/usr/sbin/bird"
	timeout  = time.Minute // for a start or a query
)

// Available returns an error that names the missing package, or nil.
func (k Kind) Available() error {
	program, pkg := frrDir+"bgpd", "frr"
	if k == BIRD {
		program, pkg = birdPath, "bird2"
	} else if k != FRR {
		return fmt.Errorf("unknown router %q; use frr or bird", k)
	}
	if _, err := exec.LookPath(program); err != nil {
		return fmt.Errorf("cannot run %s; install the Debian package %s", program, pkg)
	}
	return nil
}

// Launcher starts a command in the router's network namespace. It may change the command first.
type Launcher func(*exec.Cmd) error

// On returns the Launcher for a host of a lab.
func On(h *netns.Host) Launcher {
	return func(cmd *exec.Cmd) error {
		c := h.Command(context.Background(), cmd.Path)
		cmd.SysProcAttr, c.Cmd = c.SysProcAttr, cmd
		return c.Start()
	}
}

// Router is a running router.
type Router struct {
	kind    Kind
	dir     string
	launch  Launcher
	daemons []daemon
}

type daemon struct {
	name    string
	process *os.Process
	exited  chan struct{}
}

// Start returns once the router has loaded its configuration. ctx bounds only the start.
func Start(ctx context.Context, launch Launcher, o Options) (*Router, error) {
	if err := o.Kind.Available(); err != nil {
		return nil, err
	}
	text := bytes.NewBufferString(o.Config)
	if o.Config == "" {
		o.RouterID = cmp.Or(o.RouterID, netip.MustParseAddr("192.0.2.254"))
		o.BFDInterval, o.BFDMultiplier = cmp.Or(o.BFDInterval, 100*time.Millisecond), cmp.Or(o.BFDMultiplier, 3)
		if err := templates[o.Kind].Execute(text, o); err != nil {
			return nil, err
		}
	}
	r := &Router{kind: o.Kind, dir: o.Dir, launch: launch}
	file := r.path("router.conf")
	err := errors.Join(os.MkdirAll(o.Dir, 0o700), os.WriteFile(file, text.Bytes(), 0o600))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if o.Kind == FRR {
		err = r.startFRR(ctx, file)
	} else if err = r.spawn(ctx, "bird.ctl", birdPath, "-f", "-c", file, "-s", r.path("bird.ctl")); err == nil {
		_, err = r.Query(ctx, "show status")
	}
	if err != nil {
		r.Stop()
		return nil, fmt.Errorf("start %s: %w\n%s", o.Kind, err, r.Log())
	}
	return r, nil
}

func (r *Router) path(name string) string { return filepath.Join(r.dir, name) }

func (r *Router) startFRR(ctx context.Context, file string) error {
	empty := r.path("vtysh.conf")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		return err
	}
	for _, name := range []string{"zebra", "bfdd", "bgpd"} {
		// A user namespace may have no user but root. FRR requires its user to be in the group frrvty.
		args := []string{"-u", "root", "-g", "frrvty", "-f", empty, "-i", r.path(name + ".pid"),
			"-z", r.path("zserv"), "--vty_socket", r.dir, "-P", "0", "--log", "stdout"}
		if name == "bfdd" {
			args = append(args, "--bfdctl", r.path("bfdd.sock"))
		}
		if err := r.spawn(ctx, name+".vty", frrDir+name, args...); err != nil {
			return err
		}
	}
	_, err := r.vtysh(ctx, "-f", file)
	return err
}

// spawn starts a daemon and waits until it listens on its control socket.
func (r *Router) spawn(ctx context.Context, socket, program string, args ...string) error {
	log, err := os.OpenFile(r.path("router.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := r.launch(cmd); err != nil {
		return err
	}
	d := daemon{filepath.Base(program), cmd.Process, make(chan struct{})}
	r.daemons = append(r.daemons, d)
	go func() {
		_ = cmd.Wait()
		close(d.exited)
	}()
	for {
		if conn, err := net.Dial("unix", r.path(socket)); err == nil {
			return conn.Close()
		}
		select {
		case <-d.exited:
			return fmt.Errorf("%s: %v", d.name, cmd.ProcessState)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", d.name, ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Query runs a command of vtysh or birdc. A command for vtysh may have several lines.
func (r *Router) Query(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if r.kind == FRR {
		return r.vtysh(ctx, "-c", command)
	}
	return r.output(exec.CommandContext(ctx, birdPath+"c", "-s", r.path("bird.ctl"), command))
}

func (r *Router) vtysh(ctx context.Context, flag, value string) (string, error) {
	cmd := exec.CommandContext(ctx, "/usr/bin/vtysh", "--vty_socket", r.dir, "--config_dir", r.dir, flag, value)
	cmd.Env = append(os.Environ(), "VTYSH_HISTFILE="+os.DevNull)
	return r.output(cmd)
}

func (r *Router) output(cmd *exec.Cmd) (string, error) {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := r.launch(cmd); err != nil {
		return "", err
	}
	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("%v: %w: %s", cmd, err, &out)
	}
	return out.String(), nil
}

// Log returns what the daemons have logged.
func (r *Router) Log() string {
	text, _ := os.ReadFile(r.path("router.log"))
	return string(text)
}

// Signal sends a signal to all daemons, for example SIGSTOP to freeze the router.
func (r *Router) Signal(sig syscall.Signal) {
	for _, d := range r.daemons {
		_ = d.process.Signal(sig) // it may have exited
	}
}

// Stop shuts the router down, which removes its routes from the kernel. It may be called twice.
func (r *Router) Stop() {
	r.Signal(syscall.SIGCONT)
	for _, d := range slices.Backward(r.daemons) {
		_ = d.process.Signal(syscall.SIGTERM)
		kill := time.AfterFunc(3*time.Second, func() { _ = d.process.Kill() })
		<-d.exited
		kill.Stop()
	}
}
