package takeovercmd

import (
	"context"
	"net/netip"
	"os"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/node/host/beside"
	"quorate/node/host/proc"
)

// Verify checks that a keepalived answers, and runs the instances of its file. It returns the other routers that
// the keepalived knows of: its unicast peers, and the owners that it hears.
func Verify(ctx context.Context, k proc.Keepalived) (routers []netip.Addr, err error) {
	theirs := beside.Config(k, config.Options{Outline: true})
	if len(theirs.Instances) == 0 {
		return nil, nil // without VRRP there is no dump
	}
	h := &handover{keepalived: k}
	if h.parent, err = os.FindProcess(k.PID); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	running, err := h.dump(ctx)
	if err != nil {
		return nil, api.Errorf(api.CodeConflict, "nothing was changed: %v", err)
	}
	for _, i := range running {
		at := slices.IndexFunc(theirs.Instances, func(c *config.Instance) bool { return c.Name == i.name })
		if at < 0 || theirs.Instances[at].VRID.V != i.vrid || slices.ContainsFunc(i.vips, func(vip netip.Addr) bool {
			return !slices.ContainsFunc(theirs.Instances[at].Addresses(),
				func(a config.Address) bool { return a.Prefix.Addr() == vip })
		}) {
			return nil, api.Errorf(api.CodeConflict, "nothing was changed: keepalived (pid %d) does not run its "+
				"instance %s as %s has it", k.PID, i.name, k.File).
				WithHint("reload keepalived, or undo the edit of that file. Then repeat the command")
		}
		if err := i.checkAuthentication(theirs); err != nil {
			return nil, api.Errorf(api.CodeConflict, "nothing was changed: %v", err)
		}
		if i.state == "BACKUP" && i.master.IsValid() {
			routers = append(routers, i.master)
		}
		for _, p := range theirs.Instances[at].UnicastPeers {
			routers = append(routers, p.Addr)
		}
	}
	slices.SortFunc(routers, netip.Addr.Compare)
	return slices.Compact(routers), nil
}
