package sim

import (
	"fmt"
	"slices"
	"strings"

	"quorate/node"
	"quorate/node/netstate"
)

// change is the kernel's part of a node.Change: addresses are on cards, routes and rules in a list.
func (h *Host) change(p *process, op *netstate.Op) {
	if op.Kind() != netstate.Address {
		h.changePath(p, op)
		return
	}
	n := h.nic(op.Dev)
	switch {
	case n == nil && !op.Remove:
		p.pending = append(p.pending, node.ChangeFailed{Change: node.Change{Op: op}})
	case n == nil:
	case op.Remove && n.remove(op.Address.Prefix):
		h.w.note(h.Name, EventKernel, ipAddr("del", op.Address, n.name))
		h.addressChanged(n)
	case !op.Remove && n.add(op.Address.Prefix):
		h.w.note(h.Name, EventKernel, ipAddr("add", op.Address, n.name))
		h.addressChanged(n)
	}
}

// changePath adds a route or rule to the list, or removes it. A route needs its interface and its
// source address.
func (h *Host) changePath(p *process, op *netstate.Op) {
	at := slices.IndexFunc(h.paths, op.SameAs)
	switch r := op.Route; {
	case op.Remove && at < 0, !op.Remove && at >= 0:
		return
	case op.Remove:
		h.paths = slices.Delete(slices.Clone(h.paths), at, at+1)
	case r != nil && (r.Dev != "" && h.nic(r.Dev) == nil || r.Src.IsValid() && !h.local(r.Src)):
		p.pending = append(p.pending, node.ChangeFailed{Change: node.Change{Op: op}})
		return
	default:
		h.paths = append(h.paths, op.Thing)
		if op.Look {
			p.pending = append(p.pending, node.Missing{Change: node.Change{Op: op}})
		}
	}
	h.w.note(h.Name, EventKernel, op.String())
}

// dropRoutes is the kernel that forgets routes with their source address.
func (h *Host) dropRoutes() (dropped bool) {
	before := len(h.paths)
	h.paths = slices.DeleteFunc(slices.Clone(h.paths), func(t netstate.Thing) bool {
		return t.Route != nil && t.Route.Src.IsValid() && !h.local(t.Route.Src)
	})
	return len(h.paths) < before
}

// showPaths prints the routes and rules of directors, as the commands that made them.
func (w *World) showPaths(b *strings.Builder) {
	for _, h := range w.hosts {
		for _, t := range h.paths {
			if h.on {
				fmt.Fprintf(b, "%s: %v\n", h.Name, &netstate.Op{Thing: t})
			}
		}
	}
}
