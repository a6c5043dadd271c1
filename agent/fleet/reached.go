package fleet

import (
	"context"
	"slices"
	"sync"

	"quorate/api/health"
)

// Reached asks the other members whether an owner that answers nothing here answers them: if so it
// is the way between two directors that is cut, and clients are probably served.
func (f *Members) Reached(ctx context.Context, reports []health.Report) {
	ctx, cancel := context.WithTimeout(ctx, StatusBudget)
	defer cancel()
	var wg sync.WaitGroup
	by := make([][]bool, len(reports))
	for i, r := range reports {
		by[i] = make([]bool, len(reports))
		for k, o := range reports {
			if o.Status == nil || o.Member.ID == f.Self().ID || !r.Shut(reports) {
				continue
			}
			if list := r.Questions(o); len(list) > 0 {
				wg.Go(func() { by[i][k] = f.Client(o.Member).Finds(ctx, list) })
			}
		}
	}
	wg.Wait()
	for i := range reports {
		if k := slices.Index(by[i], true); k >= 0 {
			reports[i].Reached = reports[k].Member.Name
		}
	}
}
