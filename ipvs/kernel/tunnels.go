package kernel

import (
	"errors"

	"golang.org/x/sys/unix"
)

// TunnelOptions reports whether the kernel knows a real server's tunnel type and tunnel checksum. A kernel
// ignores the options that it lacks, but lists those that it knows with every real server. So this fails
// while IPVS has no real server.
func (n *Netlink) TunnelOptions() (types, checksums bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	services, err := n.services()
	if err != nil {
		return false, false, err
	}
	for _, s := range services {
		found := false
		err := n.c.request(cmdGetDest, unix.NLM_F_DUMP, keyAttrs(s.Key), func(data []byte) {
			found = true
			types, checksums = listsTunnelOptions(parseAttrs(data)[attrDest])
		})
		if err != nil || found {
			return types, checksums, err
		}
	}
	return false, false, errors.New("IPVS has no real server")
}

func listsTunnelOptions(destination []byte) (types, checksums bool) {
	a := parseAttrs(destination)
	return len(a[destTunType]) > 0, len(a[destTunFlags]) > 0
}
