package messenger

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/api"
	"quorate/api/health"
	"quorate/node"
)

// Bounds on listing all unhealthy services. Beyond them, alerts are built from the status alone.
const (
	listBudget = 8 * time.Second
	maxListed  = 50000 // real servers of unhealthy services
)

// pageFunc asks the named directors for a page of their services.
type pageFunc func(ctx context.Context, directors []string, q node.ServiceQuery) []api.Answer[node.ServicePage]

// look returns the status of the cluster with all unhealthy services and all their real servers.
func (m *Messenger) look(ctx context.Context) *health.Status {
	st := m.cfg.Fleet.Status(ctx)
	if m.cfg.Services == nil {
		return st
	}
	ctx, cancel := context.WithTimeout(ctx, listBudget)
	defer cancel()
	err := completeServices(ctx, st, m.askPage)
	if was := m.incomplete.Swap(err != nil); err != nil && !was {
		m.cfg.Log.Warn("notifications may be incomplete: cannot list the unhealthy services", "error", err)
	}
	return st
}

func (m *Messenger) askPage(ctx context.Context, directors []string, q node.ServiceQuery) []api.Answer[node.ServicePage] {
	ctx, cancel := context.WithTimeout(ctx, listBudget/4)
	defer cancel()
	return fleet.Ask(ctx, m.cfg.Fleet, func(name string) bool { return slices.Contains(directors, name) },
		func(ctx context.Context) (node.ServicePage, error) { return m.cfg.Services(ctx, q) },
		func(ctx context.Context, c *api.Client) (node.ServicePage, error) { return c.OwnServices(ctx, q) })
}

// completeServices adds what a status omits to keep its size constant: further unhealthy services,
// and further real servers of each. It leaves st unchanged on error.
func completeServices(ctx context.Context, st *health.Status, page pageFunc) error {
	if !slices.ContainsFunc(st.Services, func(s health.ServiceStatus) bool {
		return !s.Well() && (st.Counts.All > len(st.Services) || s.OmitsFailures())
	}) {
		return nil
	}
	if n := st.Counts.Partly + st.Counts.Dead; n > maxListed {
		return fmt.Errorf("%d services are unhealthy, but the list is limited to %d", n, maxListed)
	}
	var directors []string
	for _, n := range st.Nodes {
		if n.State != "unreachable" && !n.Witness {
			directors = append(directors, n.Name)
		}
	}
	var list []health.ServiceStatus
	listed, servers := map[string]bool{}, 0
	for q := (node.ServiceQuery{Down: true}); ; {
		all := api.MergeServices(page(ctx, directors, q), true)
		for name, why := range all.Silent {
			// Without the view of a director that serves something, failed servers would seem healthy.
			if ctx.Err() != nil ||
				slices.ContainsFunc(st.Services, func(s health.ServiceStatus) bool { return s.On == name }) {
				return fmt.Errorf("%s: %s", name, why)
			}
			directors = slices.DeleteFunc(directors, func(d string) bool { return d == name })
		}
		for _, s := range all.Services {
			if !s.Suspended {
				listed[s.Service], servers = true, servers+s.Total
				list = append(list, health.ServiceStatus{ServiceStatus: s.ServiceStatus, On: s.On})
			}
		}
		if servers > maxListed {
			return fmt.Errorf("the unhealthy services have too many real servers to list; the limit is "+
				"%d in total", maxListed)
		}
		if q.After = all.Next; q.After == "" {
			break
		}
	}
	for _, s := range st.Services {
		if !listed[s.Service] {
			list = append(list, s)
		}
	}
	st.Services, st.Counts.Partly, st.Counts.Dead = list, 0, 0
	for _, s := range list {
		if s.Up == 0 && s.Total > 0 {
			st.Counts.Dead++
		} else if s.Up < s.Total {
			st.Counts.Partly++
		}
	}
	return nil
}
