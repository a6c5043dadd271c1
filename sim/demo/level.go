package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs/kernel"
	"quorate/sim/uml"
)

// guestTimeout bounds a guest: boot, the whole show at a guest's speed, halt.
const guestTimeout = 4 * time.Minute

// ecmpMemoryMB is the memory of a guest that also runs a router and the bgp workers, or a user's programs.
const ecmpMemoryMB = 768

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

// runGuest runs this program, with these arguments, on a kernel of its own.
func runGuest(ctx context.Context, o Options, g guest) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("--level uml: %w", err)
	}
	job := uml.Job{Argv: append([]string{self}, os.Args[1:]...), Timeout: guestTimeout, Stdout: o.Out}
	if o.ECMP || o.shell {
		job.MemoryMB = ecmpMemoryMB
	}
	if o.shell {
		g.Terminal = userTerminal()
		detach, err := attachConsole(&job, g.Terminal != nil)
		if err != nil {
			return fmt.Errorf("cannot connect to the guest's console: %w", err)
		}
		defer detach()
	}
	g.Programs = o.programs
	text, err := json.Marshal(g)
	if err != nil {
		return err
	}
	job.Env = []string{guestVar + "=" + string(text)}
	code, err := uml.Run(ctx, job)
	if err != nil {
		return fmt.Errorf("--level uml: %w", err)
	}
	if code != 0 {
		return &ExitError{code}
	}
	return nil
}
