package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorate/node"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/judge"
	"quorate/node/host/notify"
	"quorate/vrrp"
)

const (
	maxTries     = 32              // scripts in one query; further ones get no result
	tryLimit     = 2 * time.Second // for all of them, well below the time that a push waits for a director
	maxTryDetail = 200             // characters
)

// try runs scripts of a configuration that is about to be pushed, once and under the policy. A script that is cut
// short, or that this host cannot attempt, has no result.
func (s *Server) try(e judge.Errands) ([]node.TrackerStatus, error) {
	if s.policy == nil {
		return nil, errors.New("this director accepts no pushed scripts")
	}
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	scripts := notify.NewScripts(s.log, nil)
	defer scripts.Close()
	scripts.Spawn.Policy = s.policy
	scripts.SetIdentity(spawn.IdentityOf(e.Global))
	ctx, cancel := context.WithTimeout(s.ctx, tryLimit)
	defer cancel()
	out := make([]node.TrackerStatus, min(len(e.Try), maxTries))
	var wg sync.WaitGroup
	for k, sc := range e.Try[:len(out)] {
		wg.Go(func() {
			r := scripts.Once(ctx, node.RunScript{Script: sc.Name, Command: sc.Command, Check: sc.Check,
				Timeout: cmp.Or(sc.Timeout.V, sc.Interval.V, time.Second)})
			if ctx.Err() != nil || r.Skipped {
				return
			}
			out[k] = node.TrackerStatus{Kind: vrrp.TrackScript.String(), Name: sc.Name, Primary: sc.Primary.V,
				Health: vrrp.HealthGood.String()}
			if r.ExitCode != 0 {
				out[k].Health, out[k].Exit = vrrp.HealthBad.String(), r.ExitCode
				out[k].Detail = fmt.Sprintf("%.*s", maxTryDetail, r.Detail)
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(out, func(t node.TrackerStatus) bool { return t.Name == "" }), nil
}
