package standin

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/frame"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
	"quorate/node/host/rtnetlink"
	"quorate/node/netstate"
)

// Run replaces a crash-looping vrrp worker while the supervisor delays its restart. It knows only the
// checkpoint in runDir, and sends nothing. It leaves the VIPs in place until it hears another
// director advertise them. It then removes them, unless another daemon on this host holds them.
func Run(ctx context.Context, runDir string, log *slog.Logger) error {
	saved, found, err := checkpoint.Load(runDir)
	if err != nil {
		return err
	}
	defer saved.Close()
	addrs, err := rtnetlink.NewAddresses()
	if err != nil {
		return err
	}
	defer addrs.Close()
	inbox := make(chan node.Heard, 64)
	news := func(v any) {
		if h, ok := v.(node.Heard); ok {
			select {
			case inbox <- h:
			default: // the next advert repeats it
			}
		}
	}
	var vips atomic.Pointer[map[netip.Addr]bool]
	vips.Store(&map[netip.Addr]bool{})
	listening := map[string]bool{}
	for _, h := range found.Held {
		if h.Static || listening[h.Interface] {
			continue
		}
		listening[h.Interface] = true
		i, err := net.InterfaceByName(h.Interface)
		if err == nil && len(i.HardwareAddr) == 6 {
			var m *frame.Monitor
			if m, err = frame.OpenMonitor(i.Name, i.Index, [6]byte(i.HardwareAddr), &vips, news); err == nil {
				defer func() { _ = m.Close() }()
			}
		}
		if err != nil {
			log.Warn("cannot listen for adverts from other VRRP "+
				"masters", "interface", h.Interface, "error", err)
		}
	}
	owners := beside.OpenOwners(found.Held, log)
	defer owners.Close()
	held := found.Held
	for {
		select {
		case <-ctx.Done():
			return nil
		case h := <-inbox:
			lost := func(k node.Held) bool { return takenOver(k, found.Held, h) && !owners.Owns(k) }
			ops := removals(slices.DeleteFunc(slices.Clone(held), func(k node.Held) bool { return !lost(k) }))
			if len(ops) == 0 {
				continue
			}
			// Save last: this process is killed when the next worker starts, and an address that is
			// missing from the checkpoint would never be removed.
			err := addrs.All(ops)
			if err == nil {
				held = slices.DeleteFunc(held, lost)
				err = saved.Save(held)
			}
			if err != nil {
				log.Error("cannot remove the VIPs that another director now owns", "error", err)
				continue
			}
			log.Warn(fmt.Sprintf("%s now owns VRID %d on %s. This host's vrrp worker is not running, so "+
				"clusterd removed the VIPs from this host",
				h.Src, h.VRID, h.Interface),
				"event", node.EventVRRPStandIn, "removed", describe(ops))
		}
	}
}

// Release removes the VIPs of a dead vrrp worker when no other can start, before the daemon exits:
// nobody advertises them, so another director soon takes over. VIPs that another daemon on this host
// advertises stay.
func Release(runDir string, log *slog.Logger) error {
	saved, found, err := checkpoint.Load(runDir)
	if err != nil {
		return err
	}
	defer saved.Close()
	defer func() { _ = nft.RemoveFence() }() // there may be none
	defer keptaddr.RemoveAll()
	owners := beside.OpenOwners(found.Held, log)
	defer owners.Close()
	owners.Wait()
	ops := removals(slices.DeleteFunc(found.Held,
		func(h node.Held) bool { return h.Static || owners.Owns(h) }))
	if len(ops) == 0 {
		return nil
	}
	addrs, err := rtnetlink.NewAddresses()
	if err != nil {
		return err
	}
	defer addrs.Close()
	log.Warn("removing VIPs from this host because the vrrp worker cannot start", "event",
		node.EventVRRPReleased, "removed", describe(ops))
	if err := addrs.All(ops); err != nil {
		return err
	}
	return saved.Save(nil)
}

// takenOver reports whether an advert is for k's virtual router and lists one of its VIPs. A foreign
// router that uses the VRID for other addresses takes nothing over.
func takenOver(k node.Held, all []node.Held, h node.Heard) bool {
	ofRouter := func(o node.Held) bool {
		return !o.Static && o.Interface == h.Interface && o.VRID == int(h.VRID) && o.Instance == k.Instance
	}
	return ofRouter(k) && h.Priority > 0 && slices.ContainsFunc(all, func(o node.Held) bool {
		return ofRouter(o) && slices.Contains(h.VIPs, o.Address.Prefix.Addr())
	})
}

func describe(ops []rtnetlink.Change) string {
	var what []string
	for _, op := range ops {
		what = append(what, op.Thing.String())
	}
	return strings.Join(what, ", ")
}

// removals returns the changes that undo held, in the order that the worker would use.
func removals(held []node.Held) (ops []rtnetlink.Change) {
	var things []netstate.Thing
	for _, h := range held {
		things = append(things, h.Thing())
	}
	s := netstate.New()
	var owner netstate.Owner
	owner.Inherit(things...)
	s.Step(0, netstate.Want{Owner: &owner})
	for _, op := range s.Ready() {
		c := rtnetlink.Change{Op: op}
		if i, err := net.InterfaceByName(op.Dev); err == nil {
			c.Index = i.Index
		}
		ops = append(ops, c)
	}
	return ops
}
