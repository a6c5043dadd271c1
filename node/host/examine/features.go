package examine

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/ipvs/kernel"
	"quorate/node/doctor"
	"quorate/node/host/internal/nft"
)

// features asks the kernel for what the configuration needs. Its version cannot tell, because distributions
// backport features. A probe that fails for another reason leaves its feature unknown.
func features(f *doctor.Facts, c *config.Config) {
	if c == nil {
		return
	}
	f.Features = map[string]bool{}
	switch fd, err := unix.PidfdOpen(os.Getpid(), 0); {
	case err == nil:
		f.Features["pidfd_open"] = true
		_ = unix.Close(fd)
	case errors.Is(err, unix.ENOSYS):
		f.Features["pidfd_open"] = false
	}
	if slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return c.Cluster.Fences(i.Name) }) {
		if err := nft.ProbeUntrack(); err == nil || errors.Is(err, nft.ErrNoUntrack) {
			f.Features["notrack"] = err == nil
		}
	}
	if slices.ContainsFunc(c.Instances,
		func(i *config.Instance) bool { return c.Cluster.DrainTime(i.Name) > 0 }) {
		if err := nft.ProbeForward(); err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
			f.Features["dup_netdev"] = err == nil
		}
	}
	if len(c.VirtualServers) > 0 {
		tunnelFeatures(f.Features)
	}
}

func tunnelFeatures(features map[string]bool) {
	if _, err := os.Stat("/proc/thread-self/net/ip_vs"); err != nil {
		return // a request would load the module
	}
	ipvs, err := kernel.OpenNetlink()
	if err != nil {
		return
	}
	defer func() { _ = ipvs.Close() }()
	if types, checksums, err := ipvs.TunnelOptions(); err == nil {
		features["tun_type"], features["tun_flags"] = types, checksums
	}
}
