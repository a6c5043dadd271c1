package neighbour

import (
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Entry is what the kernel knows of a neighbour.
type Entry struct {
	MAC    [6]byte // also of an entry that has not been confirmed; zero if there is none
	Static bool    // the kernel does not ask for it
	Absent bool    // it has not answered Ask
}

const firstPause, longestPause = 2 * time.Millisecond, 200 * time.Millisecond

// Ask waits for a fresh answer from a neighbour. The kernel sends the requests, and goes on using its entry
// meanwhile. If three get no answer, it resolves the address again, as it does for any stale entry.
func Ask(link int, addr netip.Addr, timeout time.Duration) (Entry, error) {
	request := keyOf(link, addr)
	old, mac := lookUp(request)
	switch {
	case isStatic(old):
		return Entry{MAC: mac, Static: true}, nil
	case mac == [6]byte{}:
		request.Flags = unix.NTF_USE
	default:
		request.State, request.Flags = netlink.NUD_PROBE, old.Flags&unix.NTF_ROUTER
	}
	if err := netlink.NeighSet(&request); err != nil {
		return Entry{}, err
	}
	end := time.Now().Add(timeout)
	for pause := firstPause; time.Now().Before(end); pause = min(4*pause, longestPause) {
		time.Sleep(pause)
		entry, now := lookUp(request)
		// A new MAC address comes from an announcement, which leaves the entry stale.
		if now != [6]byte{} && (entry.State == netlink.NUD_REACHABLE || now != mac) {
			return Entry{MAC: now}, nil
		}
	}
	return Entry{MAC: mac, Absent: true}, nil
}

// Cached returns the kernel's entry, and sends nothing.
func Cached(link int, addr netip.Addr) Entry {
	entry, mac := lookUp(keyOf(link, addr))
	return Entry{MAC: mac, Static: isStatic(entry)}
}

func isStatic(n netlink.Neigh) bool { return n.State&(netlink.NUD_PERMANENT|netlink.NUD_NOARP) != 0 }

func keyOf(link int, addr netip.Addr) netlink.Neigh {
	key := netlink.Neigh{LinkIndex: link, Family: unix.AF_INET, IP: addr.AsSlice()}
	if addr.Is6() {
		key.Family = unix.AF_INET6
	}
	return key
}

func lookUp(of netlink.Neigh) (_ netlink.Neigh, mac [6]byte) {
	list, _ := netlink.NeighList(of.LinkIndex, of.Family) // after an error, the caller asks again
	for _, n := range list {
		if n.IP.Equal(of.IP) && len(n.HardwareAddr) == len(mac) {
			return n, [6]byte(n.HardwareAddr)
		}
	}
	return netlink.Neigh{}, mac
}
