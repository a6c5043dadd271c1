package takeovercmd

import (
	"context"
	"fmt"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/node"
)

// ownServices returns all of clusterd's virtual servers.
func ownServices(ctx context.Context, client *api.Client) (all []node.ServiceDetail, err error) {
	for q := (node.ServiceQuery{}); ; q.After = all[len(all)-1].Service {
		page, err := client.OwnServices(ctx, q)
		if all = append(all, page.Services...); err != nil || !page.More || len(page.Services) == 0 {
			return all, err
		}
	}
}

// leavesServices reports whether clusterd still leaves a service to keepalived.
func (h *handover) leavesServices(ctx context.Context) bool {
	all, _ := ownServices(ctx, h.client) // without an answer there is nothing to wait for
	return slices.ContainsFunc(all, func(v node.ServiceDetail) bool { return v.Left })
}

// revived returns a failed real server to which a starting keepalived would send this host's clients, or "".
func revived(theirs *config.Config, own []node.ServiceDetail) string {
	for _, v := range own {
		waitsForChecks := slices.ContainsFunc(theirs.VirtualServers,
			func(o *config.VirtualServer) bool { return node.ServiceName(o) == v.Service && o.Alpha.V })
		at := slices.IndexFunc(v.Servers, func(s node.RealServerStatus) bool { return !s.Up && !s.Sorry })
		if at >= 0 && v.At != node.Away && !waitsForChecks {
			return v.Servers[at].Server + " of " + v.Service
		}
	}
	return ""
}

// serviceDifferences lists keepalived's IPVS services that clusterd lacks or would balance differently.
func serviceDifferences(theirs *config.Config, own []node.ServiceDetail) (found []string) {
	listed := map[string]bool{}
	sizes := map[string]int{} // of the groups whose services are not all listed
	for _, v := range own {
		for _, f := range v.Fronts {
			listed[f.Protocol+" "+f.Address] = true
		}
		if v.More > 0 {
			sizes[v.Service] = len(v.Fronts) + v.More
		}
	}
	for _, v := range theirs.VirtualServers {
		fronts := node.Frontends(v, theirs.ServerGroups)
		if sizes[node.ServiceName(v)] >= len(fronts) {
			continue
		}
		for _, f := range fronts {
			if protocol, address, _ := f.Listing(); !listed[protocol+" "+address] {
				found = append(found, fmt.Sprintf("clusterd lacks the service %s %s", protocol, address))
			}
		}
	}
	for _, v := range own {
		for _, difference := range v.Differences {
			found = append(found, fmt.Sprintf("for %s, clusterd %s", v.Service, difference))
		}
	}
	return found
}
