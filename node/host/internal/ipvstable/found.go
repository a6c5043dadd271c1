package ipvstable

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
)

// hasConnections reads the kernel's list of connections up to its first entry. It returns false after an error.
func hasConnections() (found bool) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	_ = kernel.Conns(ctx, func(ipvs.Conn) {
		found = true
		cancel()
	})
	return found
}

func (t *tuning) hasConnections() (found bool) {
	_ = t.in(func() error {
		found = hasConnections()
		return nil
	})
	return found
}

// HasOrphans reports whether IPVS has connections but no service, as after a daemon has stopped. It loads no module.
func HasOrphans() bool {
	const headerLines = 3
	f, err := os.Open("/proc/thread-self/net/ip_vs")
	if err != nil {
		return false
	}
	defer f.Close()
	start := make([]byte, 4096)
	n, _ := io.ReadFull(f, start)
	return bytes.Count(start[:n], []byte("\n")) <= headerLines && hasConnections()
}

// expiryFixed implements node.TableRead.ExpiryFixed.
func (t *tuning) expiryFixed() bool {
	if t.holds(expireNoDest) || t.kept.PausedExpiry != "" {
		return false
	}
	var value []byte
	var readOnly error
	var isInherited bool
	err := t.in(func() (err error) {
		_, isInherited = t.theirChange(expireNoDest)
		if value, err = os.ReadFile(t.file(expireNoDest)); err != nil {
			return err
		}
		f, err := os.OpenFile(t.file(expireNoDest), os.O_WRONLY, 0)
		if readOnly = err; err == nil {
			return f.Close()
		}
		return nil
	})
	setBySibling := t.hasSibling != nil && t.hasSibling()
	switch {
	case errors.Is(err, os.ErrNotExist), readOnly != nil: // it is missing in a user namespace
		return true
	case err != nil, strings.TrimSpace(string(value)) == "0", isInherited, setBySibling:
		return false
	}
	t.log.Info(expireNoDest + " is already on, so a real server that fails its check loses its connections. " +
		`To let them wait for its return, add "lvs_expire_nodest_conn auto" to global_defs`)
	return true
}
