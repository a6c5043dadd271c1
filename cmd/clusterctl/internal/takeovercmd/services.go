package takeovercmd

import (
	"context"
	"fmt"
	"slices"

	"quorate/config"
	"quorate/node"
)

// ownServices returns all of clusterd's virtual servers.
func (h *handover) ownServices(ctx context.Context) (all []node.ServiceDetail, err error) {
	for q := (node.ServiceQuery{}); ; q.After = all[len(all)-1].Service {
		page, err := h.client.OwnServices(ctx, q)
		if all = append(all, page.Services...); err != nil || !page.More || len(page.Services) == 0 {
			return all, err
		}
	}
}

// leavesServices reports whether clusterd still leaves a service to keepalived.
func (h *handover) leavesServices(ctx context.Context) bool {
	all, _ := h.ownServices(ctx) // without an answer there is nothing to wait for
	return slices.ContainsFunc(all, func(v node.ServiceDetail) bool { return v.Left })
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
