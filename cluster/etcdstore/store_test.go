package etcdstore

import (
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/clustertest"
	"quorate/cluster/etcdstore/etcdtest"
)

// TestConformance: the contract holds on the oldest etcd that is supported, with TLS, passwords and
// rights, on a 3.6 likewise, and on the current one with certificates alone.
func TestConformance(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]etcdtest.Config{
		"Oldest":     {Members: 3, Auth: true, Election: 5 * time.Second},
		"Current":    {Version: etcdtest.Current, Auth: true, ByCert: true},
		"RootStatus": {Version: etcdtest.RootStatus, Auth: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Prefix = prefix
			l := &lab{t: t, etcd: etcdtest.Start(t, cfg),
				cfg: func(c *Config) { c.History = clustertest.Small() }}
			l.create(2)
			i := 0
			clustertest.Conformance(t, func(*testing.T) cluster.Store {
				i++
				return l.members[i%2].store
			})
			l.checkPermissions()
		})
	}
}
