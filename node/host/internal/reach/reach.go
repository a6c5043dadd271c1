package reach

import (
	"context"

	"quorate/node"
	"quorate/node/host/numbers"
)

// Board has one number per tracked service: 0 if this director reaches it, otherwise 1.
func Board(runDir string) numbers.Board { return numbers.NewBoard(runDir, "reach") }

// Publish replaces the board's content.
func Publish(b numbers.Board, list []node.Reached) {
	values := map[string]int{}
	for _, r := range list {
		values[r.Service] = 1
		if r.OK {
			values[r.Service] = 0
		}
	}
	b.Put(values)
}

// Follow posts a node.Reached for each service, at once and on every change, until ctx ends.
func Follow(ctx context.Context, runDir string, services []string, post func(any),
	setError func(key string, err error)) {
	Board(runDir).Follow(ctx, services, func(name string, n int) {
		post(node.Reached{Service: name, OK: n == 0})
	}, setError)
}
