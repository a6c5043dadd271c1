package daemon

import (
	"fmt"
	"os"
	"slices"

	"quorate/config"
	"quorate/node/host/generations"
	"quorate/node/host/netns"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/statedir"
)

// liftOldFence keeps the VIPs of a running c5548a8c reachable while its vrrp worker is replaced. If
// the upgrade fails, call undo, which makes the running worker install its fence again.
//
// The fence stays if the configuration uses leases, because those trade availability for safety.
func liftOldFence(stateDir string) (undo func()) {
	undo = func() {}
	self, err := statedir.Member(stateDir)
	if err != nil {
		return undo
	}
	gens := &generations.Dir{Path: (&settings{stateDir: stateDir}).generations(), Self: self}
	cfg, _, _ := generations.LoadActive(gens, config.Options{ConfigID: self.Name, NoServices: true})()
	if cfg == nil || slices.ContainsFunc(cfg.Instances, func(i *config.Instance) bool { return cfg.Cluster.Leases(i.Name) }) {
		return undo
	}
	namespace := cfg.Global.NetNamespace.V
	err = netns.Do(namespace, func() error {
		// With --namespace, the tables here could belong to another clusterd.
		alive := rtnetlink.Alive()
		if !slices.ContainsFunc(cfg.Instances, func(i *config.Instance) bool {
			return slices.ContainsFunc(i.Addresses(), func(a config.Address) bool {
				return slices.Contains(alive, a.Prefix.Addr())
			})
		}) {
			return nil
		}
		lifted, err := rtnetlink.LiftOldFence()
		if lifted {
			undo = func() { _ = netns.Do(namespace, rtnetlink.RemoveFence) }
		}
		return err
	})
	if err != nil {
		fmt.Fprintf(os.Stderr, "warning: the VIPs might be unreachable during the upgrade, because the old "+
			"version's nftables rules cannot be removed: %v\n", err)
	}
	return undo
}
