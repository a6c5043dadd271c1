package verdicts

import (
	"context"

	"quorate/node/announce"
	"quorate/node/host/numbers"
)

// all is the board's only entry. One file keeps the verdicts consistent with each other.
const all = "verdicts.json"

// Board returns the board of a run directory.
func Board(runDir string) numbers.Board { return numbers.NewBoard(runDir, "scripts") }

// Publish replaces the board's content.
func Publish(b numbers.Board, list []announce.Verdict) { b.PutValues(map[string]any{all: list}) }

// Read returns the latest verdicts, or none if nothing was published.
func Read(runDir string) (list []announce.Verdict, err error) {
	err = Board(runDir).Value(all, &list)
	return list, err
}

// Follow tells the verdicts at once, whenever they may have changed, and every second, until ctx ends.
func Follow(ctx context.Context, runDir string, tell func([]announce.Verdict), setError func(string, error)) {
	Board(runDir).Watch(ctx, func() {
		list, err := Read(runDir)
		if setError("vrrp_script results for BGP", err); err == nil {
			tell(list)
		}
	})
}
