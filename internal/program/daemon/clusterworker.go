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
	"sync"
	"syscall"
	"time"

	"quorate/internal/program/scriptpolicy"
	"quorate/node/host"
	"quorate/node/host/clock"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// clusterWorker is what the parent does for the cluster worker, which speaks with the whole network
// and therefore is not root if the host has a user for it: it opens the control socket, lets the
// group use that which root has named, and gives the worker what is its own in the state directory.
type clusterWorker struct {
	stateDir, runDir, program string
	policy                    *scriptpolicy.Policy
	log                       *slog.Logger

	mu    sync.Mutex
	user  *syscall.Credential // nil: the worker is root
	group string              // of the socket
}

// grant is what one process of the worker is given.
func (c *clusterWorker) grant() (g supervisor.Grant, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	user, root := statedir.Owner(c.stateDir, c.program)
	if c.user, g.User = user, user; root != nil {
		g.AsRoot = root.Why + "\n" + root.Todo
	}
	if user != nil {
		if err := c.handOver(); err != nil {
			return g, err
		}
		if self, err := statedir.Member(c.stateDir); err == nil {
			_, port, _ := net.SplitHostPort(self.Address)
			n, err := strconv.Atoi(port)
			g.LowPorts = err == nil && n < 1024
		}
	}
	if g.Socket, err = host.BindControl(c.runDir); err != nil {
		return g, err
	}
	c.group = ""
	if err := c.share(); err != nil {
		c.log.Error("The control socket remains accessible to root only", "error", err)
	}
	return g, nil
}

func (c *clusterWorker) handOver() error {
	return statedir.HandOver(c.stateDir, filepath.Base(c.policy.String()), c.user)
}

// share gives the control socket to the group of the policy.
func (c *clusterWorker) share() error {
	group, _, err := c.policy.Socket()
	if err != nil || group == c.group {
		return err
	}
	if err = host.ShareControl(c.runDir, group); err == nil {
		c.group = group
	}
	if st, serr := os.Stat(c.policy.String()); group != "" && c.user != nil && serr == nil &&
		st.Mode()&0o004 == 0 {
		err = fmt.Errorf(`group %[2]s cannot use the control socket. %[1]s grants that access, but the `+
			`cluster worker runs as user "%[3]s" and cannot read the file. Set the file's `+
			`mode to 644`, c.policy, group, statedir.User)
	}
	return err
}

// lookEvery is how often the parent looks whether the policy or the state directory was changed.
const lookEvery = time.Second

// keep does again what others have changed, until ctx ends.
func (c *clusterWorker) keep(ctx context.Context) {
	said := ""
	clock.Every(ctx, lookEvery, func() {
		c.mu.Lock()
		err := c.share()
		if c.user != nil && !statedir.Shared(c.stateDir, c.user) {
			err = errors.Join(err, c.handOver())
		}
		c.mu.Unlock()
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != said && text != "" {
			c.log.Error("Cannot set up the permissions of the cluster worker or its socket", "error", err)
		}
		said = text
	})
}
