package host

import (
	"errors"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/internal/nft"
)

// fence implements node.ArmFence and node.Heartbeat, and owns the tables that leaseFence uses too.
// Transactions run beside the event loop, because another nftables client can block them.
type fence struct {
	kernel *nft.Fence // nil: this process may not open its sockets
	want   nft.FenceSpec
	needed bool // the configuration fences an instance
	ipv6   bool // want has an IPv6 VIP
	known  bool // the machine has said which VIPs it holds
	dirty  bool // want has to be applied
	lease  leaseFence

	requests chan *nft.FenceSpec // nil removes the tables
	idle     chan struct{}       // closed when the last request is done
	busy     bool                // a request is under way
	applied  *nft.FenceSpec      // nil: no tables

	lacks  bool      // the kernel refuses the tables
	said   bool      // lacks, as the machine knows it
	gone   bool      // another program removed or replaced them
	failed time.Time // no new attempt for fenceRetry
}

// fenceApplied is the result of a request.
type fenceApplied struct {
	spec *nft.FenceSpec
	err  error
}

const fenceRetry = time.Minute

// GiveGrace does nothing.
//
// Deprecated: a host keeps answering for its VIPs while a crashed worker is restarted.
func GiveGrace(_, _ string) {}

func (f *fence) open(log *slog.Logger) {
	kernel, err := nft.OpenFence()
	if err != nil {
		f.fail(log, err)
		return
	}
	f.kernel = kernel
}

func (f *fence) fail(log *slog.Logger, err error) {
	if !f.lacks {
		log.Warn("No fence: if clusterd dies or hangs, this host keeps answering for its VIPs after another "+
			"director has taken over. Run clusterctl doctor", "error", err)
	}
	f.lacks, f.failed, f.dirty = true, time.Now(), true
}

// configure takes the lifetimes that a configuration needs.
func (f *fence) configure(c *config.Config, clustered bool) {
	next := nft.FenceSpec{VIPs: f.want.VIPs, Heartbeat: node.HeartbeatLife(c)}
	if clustered {
		next.Lifetimes = leaseLifetimes(c)
	}
	needed := slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return c.Cluster.Fences(i.Name) })
	f.dirty = f.dirty || needed != f.needed || !reflect.DeepEqual(next, f.want)
	f.want, f.needed = next, needed
}

func (f *fence) arm(a node.ArmFence) {
	f.want.VIPs, f.ipv6 = a.VIPs, slices.ContainsFunc(a.VIPs, netip.Addr.Is6)
	f.known, f.dirty = true, true
}

// heartbeat also goes to the tables of a previous worker, before this one has applied its own.
func (f *fence) heartbeat(e *elector) {
	if f.kernel != nil && !f.lacks {
		f.check(e, f.kernel.Heartbeat(f.ipv6))
	}
}

// check handles the result of a control packet.
func (f *fence) check(e *elector, err error) {
	switch {
	case err == nil || f.applied == nil || f.busy:
	case passing(err) && !errors.Is(err, unix.ENETDOWN): // the next packet follows soon
	case errors.Is(err, nft.ErrNoFence):
		f.gone, f.dirty = f.gone || !f.dirty, true
	default: // without heartbeats the tables could silence a running daemon
		f.fail(e.log, err)
		f.request(e, nil)
	}
}

// sync starts a transaction if one is due. Except for leases it waits until the installer is idle:
// a silenced VIP has to be removed from the host before it leaves the fence.
func (f *fence) sync(e *elector) {
	if !f.dirty || f.busy || f.kernel == nil || f.lacks && time.Since(f.failed) < fenceRetry {
		return
	}
	if leases := len(f.want.Lifetimes) > 0 && !f.knowsLifetimes(); !leases && (!f.known || !e.install.Since()()) {
		return
	}
	f.dirty = false
	if spec := f.want; f.needed {
		f.request(e, &spec)
	} else {
		f.request(e, nil)
	}
}

// knowsLifetimes reports whether the tables accept the lifetimes that leases need.
func (f *fence) knowsLifetimes() bool {
	return f.applied != nil && len(f.applied.Lifetimes) > 0 && slices.Equal(f.applied.Lifetimes, f.want.Lifetimes)
}

func (f *fence) request(e *elector, spec *nft.FenceSpec) {
	if f.requests == nil {
		f.requests, f.idle = make(chan *nft.FenceSpec, 1), make(chan struct{})
		go f.work(e.post)
	}
	f.busy = true
	f.requests <- spec
}

func (f *fence) work(post func(any)) {
	defer close(f.idle)
	for spec := range f.requests {
		if spec == nil {
			_ = nft.RemoveFence() // it fails only where there can be no tables
			post(fenceApplied{})
		} else {
			post(fenceApplied{spec, f.kernel.Apply(*spec)})
		}
	}
}

// done takes the result of a request. New tables are empty, so it repeats the control packets.
func (f *fence) done(e *elector, r fenceApplied) {
	f.busy, f.applied = false, nil
	if r.err != nil {
		f.fail(e.log, r.err)
		f.request(e, nil) // tables of a previous worker would get no heartbeat
		return
	}
	if f.applied = r.spec; r.spec == nil {
		return
	}
	f.lacks = false
	if f.gone {
		f.gone = false
		e.Report(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "firewall",
			Detail: "restored the nftables tables " + nft.FenceTable + ", which another program removed or replaced"})
	}
	f.heartbeat(e)
	f.repeatLeases(e)
	f.sync(e)
}

// close removes the tables.
func (f *fence) close() {
	if f.kernel == nil {
		return
	}
	if f.requests != nil {
		close(f.requests)
		<-f.idle
		_ = nft.RemoveFence()
	}
	f.kernel.Close()
}
