package connsync

import (
	"context"
	"fmt"
	"os"
	"time"

	"quorate/api"
	"quorate/internal/base/conntab"
	"quorate/internal/base/pulse"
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
	var crowded node.Condition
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
			if now.Serves { // the audit of an owner
				c.Text = "this director's IPVS table lacks " + some + " of the shared connections, so they would " +
					"break at their next packet or in a failover"
			}
			if !now.Joined { // it may be the owner, or lack nothing yet
				c.Text = "this director cannot reach the shared connection table, so new connections would break in a failover"
			}
			c.Todo = "clusterctl sync status"
		} else if now.Audit != nil && now.Audit.Lasting > 0 {
			c.Text, c.Todo = lastingLoss(now, copies.state(uint64(now.Audit.Lasting)))
		}
		s.self.SetCondition(c, "connection sync")
		s.setLacking(now)
		s.self.SetCondition(own.check(last, now), "connection sync")
		crowded = crowdedCondition(conntab.MaxBuckets(os.DirFS("/")), now.Conns, crowded.Text != "")
		s.self.SetCondition(crowded, "IPVS")
		last = now
	}
}

// lastingLoss describes the entries that a repair has not brought into the kernel.
func lastingLoss(now api.Flows, count uint64) (text, todo string) {
	what, effect, todo := "connections", "they would break", "clusterctl sync verify"
	if onlyTemplates := len(now.Audit.LastingVIPs) == 0; onlyTemplates {
		what, effect, todo = "sticky assignments", "those clients could change real servers", "clusterctl sync status"
	}
	return fmt.Sprintf("this director's IPVS table lacks at least %d of the owner's %s even after a repair, so %s in a "+
		"failover", count, what, effect), todo
}

// The remark flows.crowded begins at crowdedFrom connections per bucket, and ends below crowdedUntil.
const crowdedFrom, crowdedUntil = 16, 8

// crowdedCondition returns a remark if the hash chains of the connection table are long and the kernel cannot
// shorten them. Its text omits the number of connections, because each new text is logged.
func crowdedCondition(maxBuckets, conns int, wasCrowded bool) node.Condition {
	c := node.Condition{Kind: node.EventFlowsCrowded, Remark: true}
	perBucket := crowdedFrom
	if wasCrowded {
		perBucket = crowdedUntil
	}
	if maxBuckets > 0 && conns >= perBucket*maxBuckets {
		c.Text = fmt.Sprintf("IPVS is limited to %d hash buckets, so each packet lookup searches %d or more "+
			"connections", maxBuckets, crowdedUntil)
		c.Todo = conntab.Advice(crowdedFrom*maxBuckets) + "; then reboot this director when it owns no VIP"
	}
	return c
}

// isBehind reports whether the kernel lacks connections that were known at the last check.
func isBehind(last, now api.Flows) bool {
	return now.Off == "" && (!now.Joined || !now.Caught || now.Injected < last.Rev)
}
