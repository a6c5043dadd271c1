package conncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
)

// maxListed is the largest table whose connections are compared one by one. Before Linux 6.14, the time to
// list a table grows with the square of its size, and the list skips entries while others come and go.
const maxListed = 30_000

var errTooLarge = errors.New("the connection table is too large to list")

// kernelCount is the result of comparing one director's IPVS counters with the shared table.
type kernelCount struct {
	Node    string `json:"node"`
	Conns   int    `json:"connections"` // established ones and templates, in its kernel
	Missing int    `json:"missing"`
	InSync  bool   `json:"in_sync"`
	State   string `json:"state"`
}

// tooLarge reports whether the counters should be compared, and every director can do that.
func tooLarge(s *api.Sync) bool {
	return slices.ContainsFunc(s.Nodes, func(n api.SyncNode) bool { return n.Conns > maxListed }) && lacksAudit(s) == ""
}

// lacksAudit returns a director that cannot compare its counters.
func lacksAudit(s *api.Sync) string {
	for _, n := range s.Nodes {
		if n.Off == "" && n.Audit == nil {
			return n.Node
		}
	}
	return ""
}

// measurer returns a function that measures connection sync, with a time limit for each call.
func measurer(c *cli.Session) func(context.Context) (*api.Sync, error) {
	return func(ctx context.Context) (*api.Sync, error) {
		if !pulse.Sleep(ctx, time.Second) {
			return nil, cli.Interrupted(ctx)
		}
		ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
		defer done()
		return cl.MeasureSync(ctx)
	}
}

// idlePolls is after how many measurements without progress the comparison ends.
const idlePolls = 10

// verifyCounters waits until every director has compared all its counters since first, and is in sync. It
// gives up when there is no more progress.
func verifyCounters(ctx context.Context, first *api.Sync, progress io.Writer,
	measure func(context.Context) (*api.Sync, error)) (comparison, error) {
	if name := lacksAudit(first); name != "" {
		return comparison{}, api.Errorf(api.CodeTimeout, "a large connection table could not be read in time, "+
			"and %s is too old to compare counters instead", name).WithHint("upgrade %s and retry", name)
	}
	began := map[string]uint64{}
	for _, n := range first.Nodes {
		if n.Audit != nil {
			began[n.Node] = n.Audit.Rounds
		}
	}
	console.Say(progress, "The tables are too large to list; comparing the kernels' counters.\n")
	x, said := comparison{Servers: []serverConns{}}, ""
	for idle := 0; idle < idlePolls; idle++ {
		s, err := measure(ctx)
		if err != nil {
			return x, err
		}
		var pending []string
		advances := false
		x.Counters = nil
		for _, n := range s.Nodes {
			since, compared := began[n.Node]
			if !compared {
				continue
			}
			k, working := countOf(n, since)
			x.Counters, advances = append(x.Counters, k), advances || working
			if !k.InSync {
				pending = append(pending, n.Node+": "+k.State)
			}
		}
		if len(pending) == 0 {
			break
		}
		if line := strings.Join(pending, "; "); line != said {
			console.Say(progress, "%s\n", console.Clean(line))
			if said = line; advances {
				idle = 0
			}
		}
	}
	return x, nil
}

// countOf judges a director, which had completed so many rounds before. working says that it is in the
// middle of a scan or of its round.
func countOf(n api.SyncNode, since uint64) (k kernelCount, working bool) {
	k = kernelCount{Node: n.Node, Missing: n.Missing(), State: kernelState(n)}
	if n.Audit == nil {
		return k, false
	}
	k.Conns, k.InSync, working = n.Audit.Kernel, inSync(n), n.Scan != nil
	// The round that was under way may have passed some servers earlier. A lower count follows a restart.
	if rounds := n.Audit.Rounds; k.InSync && rounds < since+2 && (rounds >= since || rounds == 0) {
		k.InSync, working = false, true
		k.State = fmt.Sprintf("comparing, pass %d of 2: %d of %s", 1+rounds-min(rounds, since), n.Audit.Compared,
			api.Plural(n.Audit.Servers, "real server"))
	}
	return k, working
}

func inSync(n api.SyncNode) bool {
	return n.Off == "" && n.Joined && n.Caught && n.Scan == nil && !n.Stalled && !n.Again && !n.Unconfirmed &&
		n.Missing() == 0 && n.Paused == "" && !n.Absent.IsValid()
}

func showCounters(tw io.Writer, list []kernelCount) {
	console.Say(tw, "DIRECTOR\tCONNECTIONS\tKERNEL\n")
	for _, k := range list {
		console.Say(tw, "%s\t%d\t%s\n", console.Clean(k.Node), k.Conns, console.Clean(k.State))
	}
}
