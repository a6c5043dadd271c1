package apitest

import (
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/rules/stranded"
)

// addDrain reads a drain line.
func addDrain(st *api.NodeStatus, words []string, kv map[string][]string) {
	d := stranded.Drain{Instance: words[2], Phase: stranded.Phase(words[3])}
	d.Connections, _ = strconv.Atoi(strings.Join(kv["conns"], ""))
	if left, err := time.ParseDuration(strings.Join(kv["left"], "")); err == nil {
		d.Until = st.Time.Add(left)
	}
	for _, p := range kv["path"] {
		node, obstacle, _ := strings.Cut(p, ":")
		d.Paths = append(d.Paths, stranded.Path{Node: node, Obstacle: stranded.Cause(obstacle)})
	}
	st.Drains = append(st.Drains, d)
}
