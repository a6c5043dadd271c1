package rtnetlink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/node"
)

// reportFilters keep MLD and IGMP reports from leaving with a virtual MAC address.
//
// The kernel sends reports from a macvlan whether or not it has VIPs: when it comes up, for a second
// after a VIP was removed, and in reply to every query. From a director that is not the owner, each
// one makes the switch send the clients' packets to the wrong port, until the owner next uses the
// address. An egress filter (tc) on the macvlan therefore sends them from the parent instead, with
// the parent's MAC address. Snooping switches still learn the groups on the right port.
//
// The filter does not depend on who the owner is. It stays correct without a worker, and goes away
// with its interface.
type reportFilters struct {
	on       map[string]reportTarget // by name of the virtual interface
	failed   map[string]error        // likewise
	dropOnly bool                    // the kernel cannot move reports
	told     ReportsResult
}

// reportTarget is all that a filter depends on.
type reportTarget struct {
	index     int
	parentMAC string
}

// ReportsResult tells the event loop that the handling of MLD and IGMP reports has changed.
type ReportsResult struct {
	// DropOnly means that the kernel cannot move reports to the parent, so that they are dropped,
	// except those for the solicited-node groups of VIPs.
	DropOnly bool
	Err      error // an interface has no filter
}

// reportPriority leaves room for an operator's filters before and after ours.
const reportPriority = 112

// attach gives a macvlan its filter, or replaces the filter of an earlier worker. The interface is
// usable without one, so a failure is only recorded. It is not retried, because the kernel would run
// modprobe each time.
func (r *reportFilters) attach(l, parent netlink.Link) {
	name := l.Attrs().Name
	target := reportTarget{l.Attrs().Index, string(parent.Attrs().HardwareAddr)}
	if _, ok := l.(*netlink.Macvlan); !ok || r.on[name] == target {
		return
	}
	if r.on == nil {
		r.on, r.failed = map[string]reportTarget{}, map[string]error{}
	}
	r.on[name] = target
	delete(r.failed, name)
	if err := r.install(l.Attrs().Index, parent.Attrs()); err != nil {
		r.failed[name] = fmt.Errorf("cannot filter the MLD and IGMP reports of virtual interface %s: %w. "+
			"While this director is a backup, they can make the switch send it the clients' packets", name, err)
	}
}

func (r *reportFilters) install(index int, parent *netlink.LinkAttrs) error {
	// This keeps an existing clsact qdisc with its filters, and fails if an ingress qdisc is in its place.
	err := netlink.QdiscReplace(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index,
		Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}})
	if err != nil {
		return fmt.Errorf("add qdisc clsact: %w", err)
	}
	if !r.dropOnly {
		rewrite := netlink.NewPeditAction()
		rewrite.SrcMacAddr = parent.HardwareAddr
		err := setEgressFilter(index, matchReports(), rewrite, netlink.NewMirredAction(parent.Index))
		if !errors.Is(err, unix.ENOENT) { // the kernel lacks an action, or the classifier
			return err
		}
	}
	err = setEgressFilter(index, dropBackupReports())
	r.dropOnly = r.dropOnly || err == nil
	return err
}

// setEgressFilter adds or atomically replaces our filter. Without actions, the program's result is
// the verdict. The netlink package has no classic BPF filters, and eBPF would need CAP_BPF.
func setEgressFilter(index int, prog []bpf.Instruction, actions ...netlink.Action) error {
	code, err := bpf.Assemble(prog)
	if err != nil {
		return err
	}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(code))))
	options.AddRtAttr(nl.TCA_BPF_OPS, structure(code))
	if len(actions) == 0 {
		options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	} else if err := netlink.EncodeActions(options.AddRtAttr(nl.TCA_BPF_ACT, nil), actions); err != nil {
		return err
	}
	req := nl.NewNetlinkRequest(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_REPLACE|unix.NLM_F_ACK)
	req.AddData(&nl.TcMsg{Ifindex: int32(index), Handle: 1, Parent: netlink.HANDLE_MIN_EGRESS,
		Info: netlink.MakeHandle(reportPriority, binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}))})
	req.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")))
	req.AddData(options)
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("add tc filter bpf: %w", err)
	}
	return nil
}

// tellReports reports a change in the state of the filters. One failure stands for all, since they
// nearly always have the same cause.
func (q *Installer) tellReports() {
	q.mu.Lock()
	want := q.wantVMACs
	q.mu.Unlock()
	r := &q.virtual.reports
	now := ReportsResult{DropOnly: r.dropOnly}
	for _, name := range slices.Sorted(maps.Keys(r.failed)) {
		if slices.ContainsFunc(want, func(v node.VMAC) bool { return v.Name == name && v.IPVLAN == "" }) {
			now.Err = r.failed[name]
			break
		}
	}
	if now != r.told {
		r.told = now
		q.out(now)
	}
}
