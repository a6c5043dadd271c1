package releaser

import (
	"slices"
	"sync"

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
	"quorate/node/host/rtnetlink"
)

// kernelTest remembers that the kernel has accepted the rules of a drain. Until then it is asked again,
// because an administrator may load the missing module.
type kernelTest struct {
	mu     sync.Mutex
	passed bool
}

func (k *kernelTest) run() (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.passed {
		err = nft.ProbeForward()
	}
	k.passed = err == nil
	return err
}

// inspect performs stranded.Inspect.
func (r *Releaser) inspect(vips []stranded.VIP) stranded.Inspection {
	found, ports := stranded.Inspection{}, map[string]stranded.MAC{}
	if len(vips) == 0 {
		r.remarks.unsilent(nil)
		return found
	}
	networks, _ := rtnetlink.Networks() // Keep looks again
	refusal := r.kernel.run()
	r.remarks.failed(probing, refusal)
	var missing []string
	var familyRefusal error
	for _, v := range vips {
		if _, known := ports[v.Link]; !known {
			ports[v.Link] = portOf(v.Link)
		}
		ready := stranded.Readiness{Port: ports[v.Link]}
		if refusal != nil {
			ready.CannotForward = stranded.NoForwarding
		} else if err := nft.CheckForward(v.Addr); err != nil {
			ready.CannotForward, familyRefusal = stranded.NoForwarding, err
		}
		settings := keptaddr.Missing(v.Addr, v.Link, networks)
		switch {
		case ready.Port == stranded.MAC{}:
			ready.CannotKeep, ready.CannotForward = stranded.NotEthernet, stranded.NotEthernet
		case len(settings) > 0:
			ready.CannotKeep, missing = stranded.NotSilent, append(missing, settings...)
		}
		found[v.Addr] = ready
	}
	r.remarks.failed(forwarding6, familyRefusal)
	slices.Sort(missing)
	if r.hasInspected.Swap(true) { // at first, the vrrp worker may not have applied the configuration yet
		r.remarks.unsilent(slices.Compact(missing))
	}
	return found
}

func portOf(name string) stranded.MAC {
	link, err := netlink.LinkByName(name)
	if err != nil || !hasARP(link) {
		return stranded.MAC{}
	}
	return macOf(link)
}

// adopt adds what a previous worker has left of its drains to an inspection. It removes what belongs to a VIP
// without drain_connections, except for an address, whose lifetime ends.
func (r *Releaser) adopt(found stranded.Inspection) stranded.Inspection {
	if len(found) == 0 {
		return found
	}
	kept := keptaddr.List()
	for a, ready := range found {
		ready.KeptFor = kept[a] - stranded.KeepMargin
		if nft.HasExpired(a) {
			_ = nft.Unforward(a) // otherwise the machine removes it, once it hears the others
		}
		ready.ForwardsTo, _ = nft.ForwardsTo(a)
		found[a] = ready
	}
	for _, a := range nft.DrainedVIPs() { // what stays after an error is harmless
		if _, isDrained := found[a]; !isDrained {
			r.inOrder(func() { _ = nft.Unforward(a) })
		}
		if _, isNeeded := r.deaf[a]; !isNeeded && kept[a] == 0 {
			r.inOrder(func() { _ = nft.Undeafen(a) })
		}
	}
	return found
}
