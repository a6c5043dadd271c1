package conncmd

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/ipvs"
)

// TestConnGolden shows connections. "conns" takes lines of /proc/net/ip_vs_conn on d1, each behind
// how often it is there; with "list" they are listed whatever their number.
func TestConnGolden(t *testing.T) {
	datadriven.RunTest(t, "testdata/conn.txt", func(_ *testing.T, d *datadriven.TestData) string {
		n := ipvs.ConnCounter{ConnQuery: ipvs.ConnQuery{Most: 3}}
		for line := range strings.Lines(d.Input) {
			times, rest, _ := strings.Cut(line, " ")
			many, _ := strconv.Atoi(times)
			c, _ := ipvs.ParseConn([]byte(rest))
			for range many {
				n.Add(c)
			}
		}
		all := api.Conns{ConnSum: n.Sum(),
			Nodes: []api.NodeConns{{Node: "d1", Total: n.Sum().Total, Cut: d.HasArg("cut")}, {Node: "d2"}}}
		for _, c := range all.ConnSum.Conns {
			all.Conns = append(all.Conns, api.Conn{Conn: c, On: "d1"})
		}
		var b strings.Builder
		showConns(&b, &all, d.HasArg("list"))
		return strings.ReplaceAll(b.String(), "\n\n", "\n.\n")
	})
}
