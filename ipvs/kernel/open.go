package kernel

import (
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/base/fdlimit"
	"quorate/ipvs"
)

// Errors of Open.
var (
	// ErrMissing: this kernel has no IPVS and could not load it.
	ErrMissing = errors.New("the kernel has no IPVS: run \"modprobe ip_vs\", or install a kernel with CONFIG_IP_VS")
	// ErrPermission: there is IPVS, but this process may use neither interface.
	ErrPermission = errors.New("no permission to use IPVS: it needs CAP_NET_ADMIN (run as root)")
)

// Errors of a Backend.
var (
	// ErrTimeout: the kernel did not answer a request in time. Whether it did what it was asked to
	// is not known.
	ErrTimeout = errors.New("the kernel did not answer an IPVS request within " + requestTimeout.String() +
		", or its answer was lost")
	// ErrIPv6: the interface in use cannot do it.
	ErrIPv6 = errors.New(
		"IPv6 services need the IPVS netlink interface, which requires root")
	// ErrOldInterface: the same of what came later than the socket options.
	ErrOldInterface = errors.New("clusterd needs root on the host for this setting; root in a user " +
		"namespace is not enough. This applies to GUE and GRE tunnels, IPv6 real servers, persistence " +
		"engines and lvs_sync_daemon options")
	// ErrClosed: the backend was used after Close.
	ErrClosed = errors.New("ipvs backend is closed")
)

// genlFamily is the name of IPVS in generic netlink.
const genlFamily = "IPVS"

// Open returns a backend for the network namespace of the calling thread. Errors wrap ErrMissing,
// ErrPermission or the kernel's own. Log may be nil.
func Open(log *slog.Logger) (ipvs.Backend, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	// This comes first also for the socket options: it is what loads the module.
	_, familyErr := netlink.GenlFamilyGet(genlFamily)
	if fdlimit.Reached(familyErr) { // the kernel was not asked
		return nil, familyErr
	}
	if familyErr == nil {
		b, err := OpenNetlink()
		if err == nil {
			log.Debug("IPVS is configured through netlink")
			return b, nil
		}
		if !permission(err) {
			return nil, err
		}
		log.Debug("IPVS over netlink is not permitted, trying socket options", "err", err)
	}
	b, err := OpenSockopt()
	switch {
	case err == nil:
		log.Info("IPVS is configured through socket options, which support IPv4 only", "why",
			"netlink requires root on the host; root in a user namespace is not enough")
		return b, nil
	case errors.Is(err, unix.ENOPROTOOPT):
		if familyErr == nil {
			return nil, ErrPermission
		}
		return nil, fmt.Errorf("%w (netlink: %v)", ErrMissing, familyErr)
	case permission(err):
		return nil, ErrPermission
	}
	return nil, err
}

func permission(err error) bool { return errors.Is(err, os.ErrPermission) }

// apply carries out ops in order; do(k) is one interface's way to carry out ops[k].
func apply(ops []ipvs.Op, do func(k int) error) error {
	return ipvs.Each(ops, do, func(err error) bool {
		return errors.Is(err, ErrTimeout) || errors.Is(err, ErrClosed) || permission(err)
	})
}

// applyOne carries out op with do. An operation whose effect is there already succeeds.
func applyOne(op ipvs.Op, do func(ipvs.Op) error) error {
	if err := op.Validate(); err != nil {
		return err
	}
	err := do(op)
	switch op.Kind {
	case ipvs.AddService, ipvs.AddDestination:
		if errors.Is(err, unix.EEXIST) {
			op.Kind++ // the edit of the same thing
			err = do(op)
		}
	case ipvs.DeleteService, ipvs.DeleteDestination:
		// ESRCH: no such service; ENOENT: no such destination.
		if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) {
			return nil
		}
	}
	return explain(op, err)
}

// eachStep sends the kernel commands of op until one fails.
func eachStep(op ipvs.Op, send func(ipvs.Op) error) error {
	for _, step := range op.Steps(nil) {
		if err := send(step); err != nil {
			return err
		}
	}
	return nil
}

// explain adds what the errno does not say.
func explain(op ipvs.Op, err error) error {
	aboutService := op.Kind == ipvs.AddService || op.Kind == ipvs.EditService
	switch {
	case err == nil:
		return nil
	case aboutService && errors.Is(err, unix.ENOENT):
		return fmt.Errorf("%w (module %s): %w", ipvs.ErrNoScheduler, op.Service.Modules(), err)
	case op.Kind == ipvs.AddDestination && errors.Is(err, unix.EINVAL):
		// Without any address of its own, a namespace has no local routing table, and takes no
		// address for unicast.
		return fmt.Errorf("the kernel rejected %s as a real server address (is any interface up?): %w",
			op.Destination.Addr, err)
	case errors.Is(err, unix.ESRCH):
		return fmt.Errorf("no such service (%w)", err)
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("no such destination (%w)", err)
	}
	return err
}
