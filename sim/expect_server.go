package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/ipvs"
	"quorate/sim/scenario"
)

// ExpectWeight asks the kernel's table of one director, or of every one whose checker works.
func (b backend) ExpectWeight(c scenario.Weight) (string, error) {
	h, err := b.host(c.Server)
	if err != nil {
		return "", err
	}
	if !h.server {
		return "", fmt.Errorf("%s is not a real server", h.Name)
	}
	one, err := b.node(c.Node)
	if err != nil {
		return "", err
	}
	var names []string
	var latest time.Duration
	for _, d := range b.w.hosts {
		if one != nil && d != one || one == nil && (d.checks == nil || d.proc == nil || d.proc.paused) {
			continue
		}
		since, bad := d.weightSince(h, c)
		if bad != "" {
			return "", scenario.Failed("real server %s on %s %s, expected weight=%s",
				h.Name, d.Name, bad, c.Text())
		}
		if took := since - b.mark; c.Within > 0 && took > c.Within {
			return "", scenario.Failed("real server %s on %s reached weight %s at %s (%s after the last "+
				"fault), expected within=%v",
				h.Name, d.Name, c.Text(), stamp(since), seconds(took), c.Within)
		}
		names, latest = append(names, d.Name), max(latest, since)
	}
	if len(names) == 0 {
		return "", scenario.Failed("no director is running health checks")
	}
	if took := latest - b.mark; took >= 0 {
		return fmt.Sprintf("ok: weight of %s is %s on %s, %s after the fault\n", h.Name, c.Text(),
			strings.Join(names, " "), seconds(took)), nil
	}
	return fmt.Sprintf("ok: weight of %s is %s on %s all the while\n", h.Name, c.Text(),
		strings.Join(names, " ")), nil
}

// weightSince returns since when a director's table has a real server as claimed; bad says what it
// has instead.
func (d *Host) weightSince(h *Host, c scenario.Weight) (since time.Duration, bad string) {
	if d.lvs == nil {
		if c.Weight < 0 {
			return 0, ""
		}
		return 0, "has no weight because the IPVS table is empty"
	}
	for i, t := range slices.Backward(d.lvs.history) {
		list := t.weights(h, c.VIP)
		if !c.Holds(list) {
			if i == len(d.lvs.history)-1 {
				bad = "is not in the IPVS table"
				if len(list) > 0 {
					bad = fmt.Sprintf("has weight %v", list)
				}
			}
			return since, bad
		}
		since = t.at
	}
	return since, ""
}

// weights are those of a real server in all services, or those of one VIP.
func (t tableAt) weights(h *Host, vip netip.Addr) (list []int) {
	for _, e := range t.table {
		if vip.IsValid() && e.Service.Addr != vip {
			continue
		}
		for _, d := range e.Destinations {
			if slices.ContainsFunc(h.nics, func(n *nic) bool { return n.owns(d.Addr) }) {
				list = append(list, d.Weight)
			}
		}
	}
	return list
}

// showIPVS prints the kernels' tables with their connections.
func (w *World) showIPVS(b *strings.Builder) {
	for _, h := range w.hosts {
		if h.lvs == nil || !h.on {
			continue
		}
		for _, e := range h.lvs.table {
			fmt.Fprintf(b, "%s ipvsadm -A %s\n", h.Name, e.Service)
			for _, d := range e.Destinations {
				n := connCount{}
				if c := h.lvs.counts[destKey{e.Service.Key, d.AddrPort()}]; c != nil {
					n = *c
				}
				op := ipvs.Op{Kind: ipvs.AddDestination, Service: e.Service, Destination: d}
				fmt.Fprintf(b, "%s %s  active %d inactive %d\n", h.Name, op, n.active, n.inactive)
			}
		}
	}
}
