package config

import (
	"strconv"
	"time"

	"quorate/config/internal/syntax"
)

// DrainTime returns for how long a former owner may finish the connections to an instance's VIPs, or 0.
func (c *Cluster) DrainTime(instance string) time.Duration {
	seconds, _ := strconv.Atoi(valueFor(c.DrainConnections, instance, "0"))
	return time.Duration(seconds) * time.Second
}

func addDrainTime(d *decoder, s *syntax.Stmt) {
	if w, ok := d.arg(s, 1, "number of seconds"); ok {
		l := &d.cfg.Cluster.DrainConnections
		*l = append(*l, ForInstances{Value: w.Text, Names: syntax.Texts(s.Words[2:]), Pos: w.Pos})
	}
}
