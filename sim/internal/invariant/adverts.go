package invariant

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/vrrp"
)

// Advert checks S4 for an outgoing advert (RFC 9568 5.1, 6.4). It goes to the VRRP group with
// TTL 255 unless it is unicast, comes from an address of the interface that is not a VIP, and is sent
// by a MASTER unless its priority is 0. The payload of p starts at the VRRP header. unblocked marks
// the first advert to pass the packet filter again, which is what makes its sender MASTER.
func (j *Checker) Advert(h *Host, iface string, p vrrp.Packet, unblocked bool) {
	segment, _ := h.SegmentOf(iface)
	var wrong string
	switch {
	case len(p.Payload) < 8:
		wrong = fmt.Sprintf("of only %d bytes", len(p.Payload))
	case p.Dst.IsMulticast() && p.TTL != vrrp.TTL:
		wrong = fmt.Sprintf("with TTL %d", p.TTL)
	case p.Dst.IsMulticast() && p.Dst != vrrp.Group(p.Dst.Is6()):
		wrong = fmt.Sprintf("to %v", p.Dst)
	case !h.HasOn(segment, p.Src) && (p.Payload[2] != vrrp.PriorityStop || !h.bootsWithOn(segment, p.Src)) ||
		slices.Contains(j.vips, p.Src):
		wrong = fmt.Sprintf("from %v, which is not one of its own addresses on %s", p.Src, iface)
	case unblocked:
	case p.Payload[2] != vrrp.PriorityStop && !h.IsMaster(iface, p.Payload[1], p.Src.Is6()):
		for _, s := range h.Status() {
			if s.VRID == int(p.Payload[1]) && h.isIPv6(s.Name) == p.Src.Is6() &&
				s.State != vrrp.Master.String() && !h.mayAdvertise(s, j.world.Now()) {
				wrong = fmt.Sprintf("with priority %d while %s is %s", p.Payload[2], s.Name, s.State)
			}
		}
	}
	if wrong != "" {
		j.violate(validAdverts, "%s sends an advert %s", h.Name(), wrong)
		return
	}
	j.sampleElection(h, iface, p)
}

// isIPv6 reports whether an instance uses IPv6, whose VRIDs are separate from those of IPv4.
func (h *Host) isIPv6(instance string) bool {
	return slices.ContainsFunc(h.Config().Instances,
		func(i *config.Instance) bool { return i.Name == instance && i.Family.V == 6 })
}

// mayAdvertise reports whether an instance that is not MASTER may send an advert. That is the case
// just after it has yielded (higher_prio_send_advert), when it retries because its adverts were not
// delivered, and when a paused master resumes and sends an overdue advert before it reads its
// socket.
func (h *Host) mayAdvertise(s node.InstanceStatus, now time.Duration) bool {
	return h.ResumedAt() == now && h.order.of(s.Name).state == vrrp.Master.String() ||
		s.State == vrrp.Backup.String() && s.Reason == vrrp.ReasonMute.String() ||
		s.State == vrrp.Backup.String() && s.ChangedAt == h.Mono() &&
			slices.ContainsFunc(h.Config().Instances, func(i *config.Instance) bool {
				return i.Name == s.Name && i.HigherPrioSendAdvert.V
			})
}

func (h *Host) bootsWithOn(segment int, a netip.Addr) bool {
	return slices.ContainsFunc(h.OwnAddrs(segment), func(p netip.Prefix) bool { return p.Addr() == a })
}
