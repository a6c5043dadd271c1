package releaser

import (
	"sync"

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
)

// kernelTest remembers that the kernel has accepted the rules of a drain. Until then it is asked again,
// because an administrator may load the missing module.
type kernelTest struct {
	mu     sync.Mutex
	passed bool
}

func (k *kernelTest) run(probe func() error) (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.passed {
		err = probe()
	}
	k.passed = err == nil
	return err
}

// inspect performs stranded.Inspect.
func (r *Releaser) inspect(vips []stranded.VIP) stranded.Inspection {
	found, ports := stranded.Inspection{}, map[string]stranded.MAC{}
	if len(vips) == 0 {
		return found
	}
	keptaddr.RemoveIdleRules()
	refusal, arpRefusal := r.kernel.run(nft.ProbeForward), r.arpKernel.run(nft.ProbeSilence)
	r.remarks.failed(probing, refusal)
	r.remarks.failed(silencing, arpRefusal)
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
		switch {
		case ready.Port == stranded.MAC{}:
			ready.CannotKeep, ready.CannotForward = stranded.NotEthernet, stranded.NotEthernet
		case v.Addr.Is4() && arpRefusal != nil:
			ready.CannotKeep = stranded.NotSilent
		}
		found[v.Addr] = ready
	}
	r.remarks.failed(forwarding6, familyRefusal)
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
			_ = unforward(a) // otherwise the machine removes it, once it hears the others
		}
		ready.ForwardsTo, _ = nft.ForwardsTo(a)
		found[a] = ready
	}
	for _, a := range nft.DrainedVIPs() { // what stays after an error is harmless
		if _, isDrained := found[a]; !isDrained {
			r.inOrder(func() { _ = unforward(a) })
		}
		if _, isNeeded := r.deaf[a]; !isNeeded && kept[a] == 0 {
			r.inOrder(func() { _ = nft.Undeafen(a) })
		}
	}
	return found
}
