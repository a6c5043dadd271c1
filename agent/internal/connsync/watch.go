package connsync

import (
	"context"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/pulse"
	"quorate/node"
)

// watchInterval is how often the sync state is checked. A lag is reported when two checks in a row
// find it.
const watchInterval = 5 * time.Second

// Watch reports, until ctx ends, when a takeover by this director would break connections.
func (s *Service) Watch(ctx context.Context) {
	var last api.Flows
	behind, wasInSync := false, false
	var own, copies unsynced
	buckets := 0 // hash buckets of IPVS; 0 while unknown
	for pulse.Sleep(ctx, pulse.Next(watchInterval)) {
		now := s.Status()
		was := behind
		behind = isBehind(last, now)
		wasInSync = wasInSync || now.Off == "" && !behind
		// During an upgrade from an older version there may be no peer to sync with.
		c := node.Condition{Kind: node.EventFlowsBehind, Remark: !wasInSync}
		if behind && was {
			some := "some"
			if now.Audit != nil && now.Audit.Missing > 0 {
				some = fmt.Sprint("at least ", copies.state(uint64(now.Audit.Missing)))
			}
			c.Text = "this director's IPVS table lacks " + some + " of the owner's connections, so they would " +
				"break in a failover"
			c.Todo = "clusterctl sync status"
		} else if now.Audit != nil && now.Audit.Lasting > 0 {
			c.Text = fmt.Sprintf("this director's IPVS table lacks at least %d of the owner's connections even after "+
				"a repair, so they would break in a failover", copies.state(uint64(now.Audit.Lasting)))
			c.Todo = "clusterctl sync verify"
		}
		s.self.SetCondition(c, "connection sync")
		s.self.SetCondition(own.check(last, now), "connection sync")
		if buckets == 0 && now.Conns > 0 {
			head, _ := os.ReadFile("/proc/net/ip_vs")
			buckets = hashBuckets(string(head))
		}
		if c := crowdedCondition(buckets, now.Conns); c.Text != "" { // permanent: only a reboot changes the table size
			s.self.SetCondition(c, "IPVS")
			buckets = math.MaxInt
		}
		last = now
	}
}

// hashBuckets parses the size of the IPVS connection table from /proc/net/ip_vs, or returns 0.
func hashBuckets(procIPVS string) int {
	_, size, _ := strings.Cut(procIPVS, "(size=")
	size, _, _ = strings.Cut(size, ")")
	buckets, _ := strconv.Atoi(size)
	return buckets
}

// crowdedCondition returns a remark if the hash chains of the connection table are long.
func crowdedCondition(buckets, conns int) (c node.Condition) {
	if buckets > 0 && conns/buckets >= 16 {
		c = node.Condition{Kind: node.EventFlowsCrowded, Remark: true,
			Text: fmt.Sprintf("IPVS has %d hash buckets for %d connections: each packet lookup searches "+
				"about %d entries",
				buckets, conns, conns/buckets),
			Todo: "add the line \"options ip_vs conn_tab_bits=18\" to /etc/modprobe.d/ip_vs.conf; the " +
				"setting takes effect after a reboot"}
	}
	return c
}

// isBehind reports whether the kernel lacks connections that were known at the last check.
func isBehind(last, now api.Flows) bool {
	return now.Off == "" && (!now.Joined || !now.Caught || now.Injected < last.Rev)
}
