package metrics

import "maps"

// Prometheus cannot see the step from an absent series to 1, so increase() and rate() would miss the
// first event. Every counter is therefore exported from 0, for all label values in this file and in
// node.EventKinds. labels_test.go compares these lists with the code that produces the values.

// transitionReasons are the reasons for which an instance can enter each state.
var transitionReasons = map[string][]string{
	"init": {"shutdown"},
	"backup": {"startup", "fault-cleared", "higher-priority", "higher-address", "stall", "sync-group", "mute",
		"order", "no-lease", "isolated"},
	"master": {"startup", "owner", "master-down", "priority-zero", "preempt", "order", "cut-off"},
	"fault": {"interface-down", "no-address", "no-socket", "not-a-peer", "track-failed", "bad-config",
		"sync-group", "no-priority", "service-stopped"},
}

var repairKinds = []string{"address", "firewall", "interface", "route", "rule", "service", "sysctl"}

var releaseResults = []string{"over_limit", "released", "unanswered"}

var flowDropReasons = []string{
	"another director has newer information",
	"another director has taken over the connections' VIP",
	"overload: closed connections dropped",
	"overload: new connections dropped",
	"overload: refreshes dropped",
	"the cluster worker is not reading the updates",
	"the connection table is full",
	"the connections belong to a service or real server that this director does not have",
	"the connections' VIP is not on this host",
	"the kernel has connections of a service or real server that is not in the configuration",
	"the kernel sent updates faster than the checker worker could read them",
	"the kernel's messages cannot be read: is net.ipv4.vs.sync_version 1?",
	"the sync messages are malformed",
	"they cannot be read",
}

// withZeros returns the counts, plus a zero for each known label value that has none.
func withZeros[K comparable, N int | uint64](counts map[K]N, known []K) map[K]N {
	all := make(map[K]N, len(known))
	for _, k := range known {
		all[k] = 0
	}
	maps.Copy(all, counts)
	return all
}
