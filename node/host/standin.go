package host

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
	"quorate/node/host/internal/nft"
	"quorate/node/host/rtnetlink"
	"quorate/node/netstate"
)

// RunStandIn takes the place of a vrrp worker that crashes again and again, while the watchdog
// waits before it starts the next one. It knows no configuration, only what the worker noted in
// runDir. It sends nothing. As long as nobody else is owner the addresses stay where they are,
// since that is better than nowhere; when an advert for them is heard, another director has them
// and they are removed here, unless another program of this host is their owner.
func RunStandIn(ctx context.Context, runDir string, log *slog.Logger) error {
	NameProcess("clusterd: stand-in")
	mem, found, err := recollect(runDir)
	if err != nil {
		return err
	}
	defer mem.close()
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
			default: // it is said again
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
			log.Warn("cannot listen for adverts from another owner", "interface", h.Interface, "error", err)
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
			// The note comes last: this process is killed when the next worker starts, and what is
			// forgotten nobody removes any more.
			err := addrs.All(ops)
			if err == nil {
				held = slices.DeleteFunc(held, lost)
				err = mem.save(held)
			}
			if err != nil {
				log.Error("cannot remove the VIPs that another director now owns", "error", err)
				continue
			}
			log.Warn(fmt.Sprintf("%s now owns VRID %d on %s: removed the VIPs from this host, whose vrrp "+
				"worker is not running",
				h.Src, h.VRID, h.Interface),
				"event", node.EventVRRPStandIn, "removed", list(ops))
		}
	}
}

// RunRelease removes the addresses that a vrrp worker left when it died and no other can start,
// before the daemon ends: nobody would advertise them any more, and another director has them soon.
// What another program of this host advertises stays.
func RunRelease(runDir string, log *slog.Logger) error {
	mem, found, err := recollect(runDir)
	if err != nil {
		return err
	}
	defer mem.close()
	defer func() { _ = nft.RemoveFence() }() // there may be none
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
		node.EventVRRPReleased, "removed", list(ops))
	if err := addrs.All(ops); err != nil {
		return err
	}
	return mem.save(nil)
}

// takenOver says whether a sender of adverts has what a worker held: its virtual router, for one of
// its addresses. A stranger who uses the VRID for others takes nothing.
func takenOver(k node.Held, all []node.Held, h node.Heard) bool {
	ofRouter := func(o node.Held) bool {
		return !o.Static && o.Interface == h.Interface && o.VRID == int(h.VRID) && o.Instance == k.Instance
	}
	return ofRouter(k) && h.Priority > 0 && slices.ContainsFunc(all, func(o node.Held) bool {
		return ofRouter(o) && slices.Contains(h.VIPs, o.Address.Prefix.Addr())
	})
}

func list(ops []rtnetlink.Change) string {
	var what []string
	for _, op := range ops {
		what = append(what, op.Thing.String())
	}
	return strings.Join(what, ", ")
}

func changeOf(op *netstate.Op) rtnetlink.Change {
	c := rtnetlink.Change{Op: op}
	if i, err := net.InterfaceByName(op.Dev); err == nil {
		c.Index = i.Index
	}
	return c
}

// removals are the changes that undo what was held, in the order in which the worker makes them.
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
		ops = append(ops, changeOf(op))
	}
	return ops
}
