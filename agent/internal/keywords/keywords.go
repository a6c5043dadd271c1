package keywords

import (
	"quorate/agent/rules"
	"quorate/config"
)

// Schema returns the store schema version that a configuration needs, and the feature that needs it. The version is 0
// if every release can run the configuration.
func Schema(c *config.Config) (version int, feature string) {
	switch {
	case len(c.Cluster.DrainConnections) > 0:
		return rules.DrainConnections, "drain_connections"
	case len(c.Cluster.ReleaseClients) > 0:
		return rules.ReleaseClients, "release_clients"
	case c.Global.LVSExpireNoDest.Set:
		return rules.ExpireNoDest, "lvs_expire_nodest_conn"
	case len(c.Cluster.Heal) > 0:
		return rules.Heal, `the keyword "heal"`
	case c.KeepsIfSilent():
		return rules.KeepIfSilent, "keep_if_silent"
	case c.NewFeature() != "":
		return rules.NewFeatures, c.NewFeature()
	case c.Cluster.BGP != nil:
		return rules.BGP, "the bgp block"
	}
	return 0, ""
}
