package fencing

import (
	"errors"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/advert"
	"quorate/node/host/internal/nft"
)

// Host is what a Fencer needs from its worker.
type Host struct {
	Log    *slog.Logger
	Do     func(func()) // runs a function in the event loop
	Report func(node.Entry)
	// Condition opens a condition of this host, or resolves it if the text is empty.
	Condition func(key string, c node.Condition)
	Idle      func() bool                // no address change is queued or under way
	VIPs      func() map[netip.Addr]bool // all VIPs of the configuration
	// Remains returns the addresses that are still to be removed from the host, including those of a previous worker.
	Remains func() map[netip.Addr]bool
	// Held returns the VIPs that this daemon holds, and whether it is the only VRRP daemon on this host.
	Held func() (vips []netip.Addr, alone bool)
}

// Fencer implements node.ArmFence, node.Heartbeat and node.Fence. Its methods belong to the event
// loop. Transactions run in the background, because another nftables client can block them.
type Fencer struct {
	host   Host
	kernel *nft.Fence // nil: this process may not open its sockets
	want   nft.FenceSpec
	inUse  bool // Configure was called
	needed bool // the configuration fences an instance
	ipv6   bool // want has an IPv6 VIP
	known  bool // the machine has said which VIPs it holds
	dirty  bool // want has to be applied
	lease  leaseFence

	balancer balancer
	exposed  exposure
	nat      natGap

	requests chan request
	idle     chan struct{}  // closed when the last request is done
	busy     bool           // a request is under way
	applied  *nft.FenceSpec // nil: no tables

	verifying bool
	verifyAt  time.Duration

	reclaiming bool
	reclaimAt  time.Duration

	lacks  bool      // the kernel refuses the tables
	said   bool      // lacks, as the machine knows it
	gone   bool      // another program removed or replaced them
	failed time.Time // no new attempt for fenceRetry
	// shortage has the text and the remedy of the last failure, if a lack of file descriptors caused it.
	shortage node.Condition
}

// New opens the fence's sockets. If that fails, the Fencer logs it and fences nothing.
func New(h Host) *Fencer {
	f := &Fencer{host: h}
	var err error
	if f.kernel, err = nft.OpenFence(); err != nil {
		f.fail(err)
	}
	return f
}

// Changed returns an event for the machine if fencing has become unavailable, or available again.
func (f *Fencer) Changed() (ev node.Unfenced, changed bool) {
	changed, f.said = f.lacks != f.said, f.lacks
	return node.Unfenced{Yes: f.lacks}, changed
}

const fenceRetry = time.Minute

func (f *Fencer) fail(err error) {
	if !f.lacks {
		f.host.Log.Warn("Cannot set up the nftables fence. If clusterd dies or hangs, this host keeps "+
			"answering for its VIPs after a takeover. Run clusterctl doctor", "error", err)
	}
	f.lacks, f.failed, f.dirty = true, time.Now(), true
	f.shortage = node.Condition{}
	if fdlimit.Reached(err) {
		f.shortage = node.Condition{Text: err.Error(), Todo: fdlimit.Remedy(err, "")}
	}
}

// Explain corrects the machine's conditions about a missing fence if the cause is a lack of file
// descriptors. The machine knows only that there is no fence, and blames the kernel.
func (f *Fencer) Explain(conditions []node.Condition) []node.Condition {
	if f.shortage.Text == "" {
		return conditions
	}
	for k, c := range conditions {
		if c.Kind == node.EventVRRPNoLease && c.Case == node.CaseUnfenced {
			conditions[k].Text = `"takeover quorum" cannot be enforced (` + f.shortage.Text + "). If " +
				"clusterd hangs, this host keeps answering for the VIPs after its lease expires"
			conditions[k].Todo = f.shortage.Todo
		}
	}
	return conditions
}

// Configure derives the lifetimes from a configuration.
func (f *Fencer) Configure(c *config.Config, clustered bool) {
	next := nft.FenceSpec{VIPs: f.want.VIPs, Heartbeat: node.HeartbeatLife(c)}
	if clustered {
		next.Lifetimes = leaseLifetimes(c)
	}
	f.balancer = balancerOf(c, len(next.Lifetimes) > 0)
	next.NeighboursOnly = f.balancer.is && f.balancer.whole == ""
	needed := slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return c.Cluster.Fences(i.Name) })
	f.dirty = f.dirty || needed != f.needed || !reflect.DeepEqual(next, f.want)
	f.want, f.needed, f.inUse = next, needed, true
}

// Arm sets the VIPs that are silenced if the daemon dies.
func (f *Fencer) Arm(a node.ArmFence) {
	f.want.VIPs, f.ipv6 = a.VIPs, slices.ContainsFunc(a.VIPs, netip.Addr.Is6)
	f.known, f.dirty, f.reclaimAt = true, true, 0
}

// Heartbeat also reaches the tables of a previous worker, before this one has applied its own.
func (f *Fencer) Heartbeat() {
	if f.kernel != nil && !f.lacks {
		f.check(f.kernel.Heartbeat(f.ipv6))
	}
}

// check handles the result of a control packet.
func (f *Fencer) check(err error) {
	switch {
	case err == nil || f.applied == nil || f.busy:
	case advert.Transient(err) && !errors.Is(err, unix.ENETDOWN): // the next packet follows soon
	case errors.Is(err, nft.ErrNoFence):
		f.gone, f.dirty = f.gone || !f.dirty, true
	default: // without heartbeats the tables could silence a running daemon
		f.fail(err)
		f.request(nil)
	}
}

// Sync starts a transaction if one is due. Except for leases it waits until the installer is idle: a
// silenced VIP has to be removed from the host before it leaves the fence.
func (f *Fencer) Sync() {
	if !f.inUse || !f.dirty || f.busy || f.kernel == nil || f.lacks && time.Since(f.failed) < fenceRetry {
		return
	}
	if leases := len(f.want.Lifetimes) > 0 && !f.knowsLifetimes(); !leases && (!f.known || !f.host.Idle()) {
		return
	}
	f.dirty = false
	if spec := f.want; f.needed {
		spec.NeighboursOnly = spec.NeighboursOnly && f.exposed.why == ""
		f.request(&spec)
	} else {
		f.request(nil)
	}
}

// knowsLifetimes reports whether the tables accept the lifetimes that leases need.
func (f *Fencer) knowsLifetimes() bool {
	return f.applied != nil && len(f.applied.Lifetimes) > 0 && slices.Equal(f.applied.Lifetimes, f.want.Lifetimes)
}

type request struct {
	spec     *nft.FenceSpec // nil removes the tables
	balancer balancer
}

func (f *Fencer) request(spec *nft.FenceSpec) {
	if f.requests == nil {
		f.requests, f.idle = make(chan request, 1), make(chan struct{})
		go f.work()
	}
	f.busy = true
	f.requests <- request{spec, f.balancer}
}

func (f *Fencer) work() {
	defer close(f.idle)
	for r := range f.requests {
		var err error
		spec, exposed := r.spec, r.exposure()
		if spec == nil {
			_ = nft.RemoveFence() // it fails only where there can be no tables
		} else {
			spec.NeighboursOnly = spec.NeighboursOnly && exposed == ""
			err = f.kernel.Apply(*spec)
		}
		passesNAT := spec != nil && err == nil && f.kernel.PassesNAT()
		f.host.Do(func() {
			f.noteNAT(passesNAT)
			f.dirty = f.exposed.note(clock.Instant(), exposed) && exposed == "" || f.dirty
			f.done(spec, err)
		})
	}
}

// done takes the result of a request. New tables are empty, so it repeats the control packets.
func (f *Fencer) done(spec *nft.FenceSpec, err error) {
	f.busy, f.applied = false, nil
	f.reclaim()
	if err != nil {
		f.fail(err)
		f.request(nil) // tables of a previous worker would get no heartbeat
		return
	}
	if f.applied = spec; spec == nil {
		return
	}
	f.lacks = false
	f.logScope(spec)
	if f.gone {
		f.gone = false
		f.host.Report(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "firewall",
			Detail: "restored the nftables tables named " + nft.OwnName(nft.FenceTable) + " after another " +
				"program removed or replaced them"})
	}
	f.Heartbeat()
	f.repeatLeases()
	f.Sync()
}

// Close removes the tables.
func (f *Fencer) Close() {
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
