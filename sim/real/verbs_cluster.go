package real

import (
	"errors"
	"fmt"
	"path/filepath"

	"quorate/sim/scenario"
)

// Disk fills a director's disk, empties it, or says what becomes of the last write when the power
// fails.
func (s *session) Disk(c scenario.Disk) error {
	h, err := s.host(c.Node)
	if err != nil {
		return err
	}
	if !h.member {
		return fmt.Errorf("%s has no store", h.name)
	}
	ballast := filepath.Join(h.stateDir(), "ballast")
	switch {
	case c.Full:
		// It ends with an error, which is the point.
		_, _ = run(s.ctx, h, nil, "dd", "if=/dev/zero", "of="+ballast, "bs=64k")
		_, _ = run(s.ctx, h, nil, "dd", "if=/dev/zero", "of="+ballast+"2", "bs=512")
	case c.OK:
		_, err := run(s.ctx, h, nil, "rm", "-f", ballast, ballast+"2") // in its mount namespace
		return err
	case c.Crash != "":
		h.torn = c.Crash == "torn"
	}
	return nil
}

// Move is clusterctl drain, undrain or failover on the first director that runs.
func (s *session) Move(c scenario.Move) error {
	for _, h := range s.members {
		if h.daemon == nil || h.paused {
			continue
		}
		args := []string{"drain", c.Node}
		switch {
		case c.Instance != "" && c.Undo:
			args = []string{"failover", "--undo", c.Instance}
		case c.Instance != "":
			args = []string{"failover", c.Instance, "--to", c.Node}
		case c.Undo:
			args[0] = "undrain"
		}
		if !c.Undo {
			args = append(args, "--yes")
		}
		_, err := h.ctl(args...)
		return err
	}
	return errors.New("no running director can accept the command")
}
