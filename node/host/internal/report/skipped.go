package report

import (
	"fmt"
	"maps"

	"quorate/config"
	"quorate/node"
)

// maxSkipped is the number of skipped lines that status shows one by one. The log has all of them.
const maxSkipped = 20

// SetSkipped replaces the conditions for the configuration's skipped lines. It reports no event, because the
// lines were logged when the file was read.
func (r *Reporter) SetSkipped(lines config.Diagnostics) {
	now := map[string]node.Condition{}
	for _, d := range lines[:min(len(lines), maxSkipped)] {
		now[d.Pos.String()] = node.Condition{Text: fmt.Sprintf("%s:%d: %s", d.File, d.Line, d.Message), Todo: d.Hint}
	}
	if more := len(lines) - maxSkipped; more > 0 {
		now["more lines"] = node.Condition{Text: fmt.Sprintf("further skipped lines: %d", more),
			Todo: "the log lists all of them"}
	}
	maps.DeleteFunc(r.open, func(key string, c node.Condition) bool {
		return c.Kind == node.EventConfigSkipped && now[key].Text == ""
	})
	for key, c := range now {
		c.Kind = node.EventConfigSkipped
		r.keep(key, c)
	}
}
