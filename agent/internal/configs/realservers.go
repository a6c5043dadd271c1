package configs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"quorate/agent/fleet"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/workers"
	"quorate/agent/push"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/supervisor"
)

const maxServiceName = 256

// HandleAddServer adds a real server to the active configuration.
func (s *Service) HandleAddServer(r *http.Request, q api.RealServerRequest) (any, error) {
	return s.editServer(r, "add", q)
}

// HandleRemoveServer removes a real server from the active configuration.
func (s *Service) HandleRemoveServer(r *http.Request, q api.RealServerRequest) (any, error) {
	return s.editServer(r, "remove", q)
}

// parseServer reads an address with an optional port.
func parseServer(text string) (netip.AddrPort, error) {
	at, err := netip.ParseAddrPort(text)
	if err != nil {
		a, _ := netip.ParseAddr(text)
		at = netip.AddrPortFrom(a, 0)
	}
	if a := at.Addr(); !a.IsValid() || a.Zone() != "" || a.Is4In6() || a.IsUnspecified() || a.IsMulticast() {
		return at, api.Errorf(api.CodeUsage, "invalid real server %.80q", text).
			WithHint("use a unicast IP address with an optional port: 10.0.0.11, 10.0.0.11:80 or [2001:db8::11]:80")
	}
	return at, nil
}

func parseEdit(q api.RealServerRequest, remove bool) (e config.ServerEdit, err error) {
	e = config.ServerEdit{Remove: remove, Weight: q.Weight, Check: q.Check, KeepTargets: q.KeepTargets}
	switch {
	case len(q.Service) > maxServiceName:
		return e, api.Errorf(api.CodeUsage, "the service name has more than %d characters", maxServiceName)
	case remove && (q.Like != "" || q.Weight != nil || q.Check != "" || q.KeepTargets):
		return e, api.Errorf(api.CodeUsage, "the options \"like\", \"weight\", \"check\" and \"keep_targets\" "+
			"do not apply to a removal")
	case !remove && q.Service == "":
		return e, api.Errorf(api.CodeUsage, "the service is missing")
	case q.Like != "" && q.Check != "":
		return e, api.Errorf(api.CodeUsage, "--like and --check are mutually exclusive")
	case q.Weight != nil && (*q.Weight < 0 || *q.Weight > ipvs.MaxWeight):
		return e, api.Errorf(api.CodeUsage, "weight %d is outside 0 to %d", *q.Weight, ipvs.MaxWeight)
	}
	if e.Server, err = parseServer(q.Server); err == nil && q.Like != "" {
		e.Like, err = parseServer(q.Like)
	}
	return e, err
}

func (s *Service) editServer(r *http.Request, verb string, q api.RealServerRequest) (any, error) {
	message := "rs " + verb + " " + strings.TrimSpace(q.Service+" "+q.Server)
	if q.Message != "" {
		message += ": " + q.Message
	}
	if httpreq.Describe(r, "%s", message); q.DryRun {
		httpreq.Describe(r, "dry run of %s", message)
	}
	edit, err := parseEdit(q, verb == "remove")
	if err != nil {
		return nil, err
	}
	var edited config.Edited
	var after map[string]*config.Config
	apply := func(g cluster.Generation, directors []string, draft func(config.Files)) (_ config.Files, err error) {
		edit.Draft = draft
		selects, found := node.ServiceSelector(q.Service), q.Service == ""
		edit.Selects = func(c *config.Config, v *config.VirtualServer) bool {
			ok := selects(c, v)
			found = found || ok
			return ok
		}
		edited, err = s.Pushes.Renderer.EditServer(g.Main, g.Files, directors, edit)
		var refusal *config.EditError
		switch {
		case errors.As(err, &refusal):
			return nil, api.Errorf(api.CodeInvalid, "%v", err).WithHint("nothing was changed; %s", refusal.Hint)
		case !found:
			return nil, api.Errorf(api.CodeNotFound, "there is no service %q", q.Service).
				WithHint("clusterctl services lists them")
		}
		if after = s.Pushes.Renderer.Configs(g.Main, edited.Files, directors); len(edited.Changes) == 0 {
			return nil, err
		}
		if edit.Remove && !q.Confirmed {
			lost := s.quorumLosses(r.Context(), edited.Changes)
			if len(lost) > 0 && !q.DryRun {
				return nil, api.Errorf(api.CodeUnconfirmed, "%s", strings.Join(lost, "; ")).
					WithHint(`nothing was changed; to confirm, set "confirmed" in the request`)
			}
			edited.Notes = append(edited.Notes, lost...)
		}
		return edited.Files, nil
	}
	res, err := s.Pushes.Edit(r.Context(), push.Edit{Cache: s.Self.Gens.Cache, Apply: apply,
		Request: api.PushRequest{Author: s.Auth.Author(r, q.Author), Message: message, DryRun: q.DryRun,
			Wait: q.Wait}})
	if err != nil {
		return nil, err
	}
	res.Changes = []api.RealServerChange{}
	for _, c := range edited.Changes {
		change := api.RealServerChange{Service: node.ServiceName(c.Service), Server: c.Server.String()}
		if c.Like.IsValid() {
			change.Like = c.Like.String()
		}
		res.Changes = append(res.Changes, change)
	}
	res.Notes = append(res.Notes, edited.Notes...)
	if !edit.Remove {
		res.Notes = append(res.Notes, s.overrideNotes(edited.Changes)...)
	} else if !q.DryRun {
		if err := s.dropOverrides(r.Context(), edit.Server.Addr(), after); err != nil {
			res.Notes = append(res.Notes, fmt.Sprintf("cannot clear the server's overrides (%v); repeat the command", err))
		}
	}
	return res, nil
}

// quorumLosses describes the services that a removal leaves without enough real servers. It runs on
// the director, for each attempt, so that concurrent removals cannot empty a service unnoticed.
func (s *Service) quorumLosses(ctx context.Context, removed []config.ServerChange) (lines []string) {
	const maxLines = 10
	gone := map[*config.VirtualServer][]netip.AddrPort{}
	for _, c := range removed {
		gone[c.Service] = append(gone[c.Service], c.Server)
	}
	out := s.outOfService(ctx, removed[0].Server.Addr())
	for v, servers := range gone {
		name, before, after := node.ServiceName(v), 0, 0
		for _, r := range v.RealServers {
			at := netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V))
			if out[[2]string{name, at.String()}] {
				continue
			}
			if before += r.Weight.V; !slices.Contains(servers, at) {
				after += r.Weight.V
			}
		}
		switch {
		case len(servers) == len(v.RealServers):
			lines = append(lines, name+" loses its last real server")
		case after < before && after < v.Quorum.V:
			lines = append(lines, fmt.Sprintf("%s loses service quorum: the remaining healthy real "+
				"servers have a total weight of %d, but the quorum is %d", name, after, v.Quorum.V))
		}
	}
	if slices.Sort(lines); len(lines) > maxLines {
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more", len(lines)-maxLines))
	}
	return lines
}

// outOfService returns the service and server names of the real servers that are down or drained, in
// the services that use addr. If no director answers, all servers count as up.
func (s *Service) outOfService(ctx context.Context, addr netip.Addr) map[[2]string]bool {
	out, silent := map[[2]string]bool{}, map[string]bool{}
	q := node.ServiceQuery{Match: addr.String(), Down: true}
	for {
		ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget)
		page := api.MergeServices(fleet.Ask(ctx, s.Peers.Fleet, func(name string) bool { return !silent[name] },
			func(ctx context.Context) (p node.ServicePage, err error) {
				err = s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Services: &q}, &p)
				return p, err
			},
			func(ctx context.Context, c *api.Client) (node.ServicePage, error) { return c.OwnServices(ctx, q) }), true)
		cancel()
		for name := range page.Silent {
			silent[name] = true
		}
		for _, v := range page.Services {
			for _, r := range v.Servers {
				if !r.Sorry && (!r.Up || r.Taken) {
					out[[2]string{v.Service, r.Server}] = true
				}
			}
		}
		if page.Next == "" || page.Next == q.After {
			return out
		}
		q.After = page.Next
	}
}

// overrideNotes names the overrides that keep clients from newly added servers.
func (s *Service) overrideNotes(added []config.ServerChange) (notes []string) {
	list, _ := s.Self.Gens.Orders() // the status reports an unreadable file
	for _, c := range added {
		for _, o := range slices.Backward(list) {
			if !o.Covers(c.Server.String(), c.Server.Addr().String(), node.ServiceName(c.Service)) {
				continue
			}
			if o.TakesOut() {
				notes = append(notes, fmt.Sprintf("%s gets no new clients because of an existing override "+
					"(%s); to clear the override, run clusterctl rs ready",
					c.Server, o.String()))
			}
			break
		}
	}
	return notes
}

// dropOverrides deletes the overrides for addr that no longer apply to any server. Otherwise a new
// server that reuses the address of a drained one would get no clients.
func (s *Service) dropOverrides(ctx context.Context, addr netip.Addr, configs map[string]*config.Config) error {
	st, err := s.Store.Get()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), localstore.Timeout)
	defer cancel()
	unused := func(o node.ServerOrder) bool {
		if at, _ := parseServer(o.Server); at.Addr() != addr {
			return false
		}
		for _, c := range configs {
			if len(node.ServersOf(c, o)) > 0 {
				return false
			}
		}
		return true
	}
	for {
		list, rev, err := overrides.Read[node.ServerOrder](ctx, st, cluster.KeyOrders)
		kept := slices.DeleteFunc(list, unused)
		if err != nil || len(kept) == len(list) {
			return err
		}
		if res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyOrders, rev, kept)); err != nil || res.Succeeded {
			return err
		}
	}
}
