package real

import (
	"errors"

	"quorate/sim/scenario"
)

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
		_, err := h.ctl(s.ctx, args...)
		return err
	}
	return errors.New("no running director can accept the command")
}
