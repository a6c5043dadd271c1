package takeovercmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/rules/advertauth"
	"quorate/node/host/frame"
	"quorate/vrrp"
)

// keepalived's dump has no AH password and no auth_hmac key, and since 2.4 no password at all. The adverts of
// the instance's owner show which one is in use. Whatever they do not show is taken from keepalived's file.

// secretDifferences compares the secrets that the dump lacks. file has the instances of keepalived's file.
func secretDifferences(ctx context.Context, pairs []pair, file []*router) (found []difference, err error) {
	pairs = slices.DeleteFunc(slices.Clone(pairs), func(p pair) bool {
		_, revealed := p.theirs.settings[setPassword]
		return revealed || p.own.cfg.AuthType.V == "" && p.own.cfg.AuthHMAC == nil
	})
	same, err := compareOnWire(ctx, pairs)
	for _, p := range pairs {
		secret := setPassword
		if p.own.cfg.AuthHMAC != nil {
			secret = setHMACKey
		}
		agrees, seen := same[p.own]
		if written := counterpart(p.theirs.router, file); written != nil && (!seen || secret == setHMACKey) {
			agrees = (agrees || !seen) && sameSecrets(written.cfg, p.own.cfg)
		} else if !seen {
			continue
		}
		if !agrees {
			found = append(found, difference{instance: p.theirs.name, setting: secret})
		}
	}
	return found, err
}

// sameSecrets compares the passwords and keys that both instances have.
func sameSecrets(a, b *config.Instance) bool {
	if a.AuthHMAC == nil || b.AuthHMAC == nil {
		return a.AuthType.V != b.AuthType.V || vrrp.Password(a.AuthPass.V) == vrrp.Password(b.AuthPass.V)
	}
	return !slices.ContainsFunc(a.AuthHMAC.Keys, func(x config.HMACKey) bool {
		return !slices.ContainsFunc(b.AuthHMAC.Keys, func(y config.HMACKey) bool {
			return x.ID == y.ID && x.Secret == y.Secret
		})
	})
}

// compareOnWire listens for an advert interval, and reports for each of clusterd's instances whose owner it
// hears whether that has the same secret. On the owner it listens to the end, because clusterd may be
// advertising too.
func compareOnWire(ctx context.Context, pairs []pair) (same map[*router]bool, err error) {
	if len(pairs) == 0 {
		return nil, nil
	}
	fd, err := openAdverts()
	if err != nil {
		return nil, fmt.Errorf("cannot listen for adverts, to compare their authentication: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	var longest time.Duration
	indexes := map[string]int{}
	for _, p := range pairs {
		longest = max(longest, p.own.cfg.AdvertInt.V)
		if i, err := net.InterfaceByName(p.own.iface); err == nil {
			indexes[i.Name] = i.Index
		}
	}
	same = map[*router]bool{}
	buf := make([]byte, 1<<16)
	for end := time.Now().Add(longest*5/4 + 100*time.Millisecond); time.Now().Before(end); {
		if ctx.Err() != nil {
			return nil, errors.New("there was no time to compare the authentication of an advert")
		}
		packet, from, ok := readAdvert(fd, buf)
		if !ok {
			continue
		}
		for _, p := range pairs {
			if from.Ifindex != indexes[p.own.iface] || !p.isFromOwner(packet, from.Pkttype == unix.PACKET_OUTGOING) {
				continue
			}
			if agrees, known := advertauth.Compare(p.own.cfg, packet); known {
				before, seen := same[p.own]
				same[p.own] = agrees && (before || !seen)
			}
		}
	}
	return same, nil
}

// isFromOwner reports whether a packet on the instance's interface is an advert of its owner. Another virtual
// router may have the same VRID.
func (p pair) isFromOwner(packet vrrp.Packet, outgoing bool) bool {
	k := p.theirs
	vrid, _, _ := packet.VRID()
	if int(vrid) != k.vrid || packet.Src.Is6() != k.ipv6 || outgoing != (k.state == "MASTER") {
		return false
	}
	if k.state == "BACKUP" {
		return packet.Src == k.master
	}
	a, _ := advertauth.Decode(packet)
	return outgoing || slices.ContainsFunc(a.Addrs, func(vip netip.Addr) bool { return slices.Contains(k.vips, vip) })
}

// advertFilter passes VRRP and AH. Its offsets count from the IP header.
var advertFilter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtProto},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 2},
	bpf.LoadAbsolute{Off: 9, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_AH, SkipTrue: 3, SkipFalse: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
	bpf.LoadAbsolute{Off: 6, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: vrrp.ProtocolNumber, SkipTrue: 1},
	bpf.RetConstant{Val: 1 << 16},
	bpf.RetConstant{Val: 0},
}

// openAdverts returns a socket that gets the adverts which enter or leave any interface.
func openAdverts() (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // 0: nothing until bound
	if err != nil {
		return 0, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20) // all instances advertise at once
	err = errors.Join(frame.Attach(fd, advertFilter),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(unix.ETH_P_ALL)}))
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

func readAdvert(fd int, buf []byte) (p vrrp.Packet, from *unix.SockaddrLinklayer, ok bool) {
	const ethernetHeader = 14 // which frame.Parse skips
	n, addr, err := unix.Recvfrom(fd, buf[ethernetHeader:], 0)
	if from, ok = addr.(*unix.SockaddrLinklayer); err != nil || !ok {
		return p, nil, false
	}
	p, ok = frame.Parse(buf[:ethernetHeader+n], from.Protocol == frame.Htons(unix.ETH_P_IPV6))
	return p, from, ok
}
