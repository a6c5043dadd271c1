package demo

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"quorate/ipvs/kernel"
	"quorate/sim/uml"
)

// chooseLevel applies the needs of each mode to choose.
func (o Options) chooseLevel() (Level, string, error) {
	if o.shell && !o.ECMP && o.Level != UML { // a guest is slow, so this shell uses one only on request
		if o.Level != VIP && ipvsUsable() == nil {
			return Netns, "", nil
		}
		return VIP, "", nil
	}
	level, why, err := choose(o.Level, ipvsUsable, umlAvailable)
	if o.ECMP && level == VIP {
		err = fmt.Errorf("--ecmp needs IPVS, which is not available at --level vip (%s)\n  remedy: run "+
			"modprobe ip_vs and start the demo as root, or install the package user-mode-linux. Then run "+
			"the demo with --level auto", why)
	}
	return level, why, err
}

// choose picks the level and says why not a better one. The probes say why they fail.
func choose(want Level, ipvs, guest func() error) (Level, string, error) {
	if want == VIP {
		return VIP, "set with --level", nil
	}
	if want == UML {
		if err := guest(); err != nil {
			return "", "", fmt.Errorf("--level uml: %w", err)
		}
		return UML, "set with --level", nil
	}
	noIPVS := ipvs()
	if noIPVS == nil {
		return Netns, "this kernel has IPVS", nil
	}
	if want == Netns {
		return "", "", fmt.Errorf("--level netns: %w\n  remedy: run modprobe ip_vs and start the demo as "+
			"root, or use --level uml or --level vip", noIPVS)
	}
	noGuest := guest()
	if noGuest == nil {
		return UML, fmt.Sprintf("netns unavailable: %v", noIPVS), nil
	}
	return VIP, fmt.Sprintf("netns unavailable: %v; %v", noIPVS, noGuest), nil
}

// ipvsUsable tries the kernel's IPVS in this network namespace.
func ipvsUsable() error {
	b, err := kernel.OpenNetlink() // this loads the module where that is allowed
	switch {
	case err == nil:
		return b.Close()
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("this kernel has no IPVS (%w)", err)
	case errors.Is(err, unix.EPERM):
		// Generic netlink asks for CAP_NET_ADMIN in the first user namespace.
		return fmt.Errorf("IPVS needs root on the host (%w)", err)
	}
	return err
}

func umlAvailable() error { return uml.Available() }
