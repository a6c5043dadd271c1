package releaser

import (
	"context"
	"maps"

	"quorate/internal/rules/stranded"
	"quorate/node/host/numbers"
)

// standingsFile is the board's only entry. It has VIPs, and no address of a client.
const standingsFile = "standings.json"

// Board is where the vrrp worker leaves the state of the instances.
func Board(runDir string) numbers.Board { return numbers.NewBoard(runDir, "release") }

// PublishStandings replaces the board's content. The caller must not change s afterwards.
func PublishStandings(b numbers.Board, s stranded.Standings) {
	b.PutValues(map[string]any{standingsFile: s})
}

func (r *Releaser) followStandings(ctx context.Context) {
	var last stranded.Standings
	b := Board(r.host.RunDir)
	b.Watch(ctx, func() {
		var now stranded.Standings
		if b.Value(standingsFile, &now) == nil && (last == nil || !maps.Equal(now, last)) {
			last = now
			r.post(watched{now, ctx})
		}
	})
}
