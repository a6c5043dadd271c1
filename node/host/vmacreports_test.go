package host

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"quorate/internal/base/inetsum"
	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/neigh"
)

// TestVMACReports: a switch never sees a virtual MAC address on the port of a director that is not the
// owner, and does learn the owner's solicited-node group.
func TestVMACReports(t *testing.T) {
	if hosttest.InNetns(t) {
		judgeReports(t, false)
	}
}

// TestVMACReportsInGuest uses a kernel that is known to have the tc actions that move reports.
func TestVMACReportsInGuest(t *testing.T) {
	if testenv.InUML(t, testenv.Guest{Modules: []string{"ipv6", "veth", "macvlan"}}) {
		judgeReports(t, true)
	}
}

const reportsConf = `vrrp_track_file out {
 file %s
}
vrrp_instance V4 {
 interface v0
 virtual_router_id 51
 use_vmac
 track_file {
  out weight 0
 }
 version 3
 advert_int 0.1
 virtual_ipaddress {
  10.9.0.100
 }
}
vrrp_instance V6 {
 interface v0
 virtual_router_id 52
 use_vmac
 track_file {
  out weight 0
 }
 version 3
 advert_int 0.1
 virtual_ipaddress {
  2001:db8::100/64
 }
}
`

func judgeReports(t *testing.T, mustMove bool) {
	for name, value := range map[string]string{
		"all/forwarding":     "1", // the interface joins the routers' groups as soon as it is up
		"default/accept_dad": "0", "default/mldv2_unsolicited_report_interval": "100",
	} {
		hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv6/conf/"+name, []byte(value), 0))
	}
	v0, v1 := hosttest.Cable(t)
	port := switchPort{t, hosttest.OpenTap(t, v1).C}
	out, path := filepath.Join(t.TempDir(), "out"), filepath.Join(t.TempDir(), "keepalived.conf")
	setOut := func(value string) { hosttest.Must(t, os.WriteFile(out, []byte(value+"\n"), 0o600)) }
	setOut("1")
	hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, reportsConf, out), 0o600))
	log := runDirector(t, path)
	var vmac6 netlink.Link
	hosttest.Eventually(t, 10*time.Second, func() bool {
		vmac6, _ = netlink.LinkByName("vrrp.52")
		return vmac6 != nil && vmac6.Attrs().Flags&net.FlagUp != 0
	}, log.String)
	vmac4, err := net.InterfaceByName("vrrp.51")
	hosttest.Must(t, err)
	listener, err := net.ListenMulticastUDP("udp4", vmac4, &net.UDPAddr{IP: net.IPv4(239, 1, 2, 3)})
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	virtual := func(f []byte) bool { return bytes.HasPrefix(f[6:], []byte{0, 0, 0x5e}) }
	silent := func(when string, version int, goodbyes int) {
		t.Helper()
		// The last frame that an owner may send is its advert with priority 0.
		gone := map[string]bool{}
		for len(gone) < goodbyes {
			f := port.next(time.Now().Add(20*time.Second), virtual)
			if f == nil {
				t.Fatalf("%s: no advert with priority 0\n%s", when, log)
			}
			if gone[string(f[6:12])] {
				t.Errorf("%s: frame from a virtual MAC address: % x", when, f)
			}
			if f[12] == 8 && f[13] == 0 && f[23] == 112 && f[36] == 0 || f[12] == 0x86 && f[20] == 112 && f[56] == 0 {
				gone[string(f[6:12])] = true
			}
		}
		hosttest.Eventually(t, 5*time.Second,
			func() bool { return !hosttest.HasAddress(t, vmac6, "2001:db8::100") }, log.String)
		port.query(version)
		if f := port.next(time.Now().Add(600*time.Millisecond), virtual); f != nil {
			t.Errorf("%s: frame from a virtual MAC address: % x", when, f)
		}
	}
	silent("after the start", 2, 0)

	group := netip.MustParseAddr("ff02::1:ff00:100").AsSlice()
	for _, version := range []int{2, 1} {
		parent := net.HardwareAddr{2, 0, 0, 0, 1, byte(version)} // as when a bond changes its address
		hosttest.Must(t, netlink.LinkSetHardwareAddr(v0, parent))
		setOut("0")
		reported := func(when string) {
			t.Helper()
			f := port.next(time.Now().Add(20*time.Second), func(f []byte) bool {
				return len(f) > 70 && f[12] == 0x86 && f[20] == 0 && bytes.Contains(f[70:], group)
			})
			if f == nil {
				t.Fatalf("MLDv%d: the owner did not report its group %s\n%s", version, when, log)
			}
			moves := mustMove || !strings.Contains(log.String(), "lacks act_pedit")
			if moves && !bytes.Equal(f[6:12], parent) {
				t.Errorf("MLDv%d: report %s from % x, want %v", version, when, f[6:12], parent)
			}
		}
		port.query(version)
		reported("on takeover")
		port.next(time.Now().Add(500*time.Millisecond), func([]byte) bool { return false }) // its repetitions
		port.query(version)
		reported("when asked")
		port.next(time.Now().Add(100*time.Millisecond), func([]byte) bool { return false })
		setOut("1")
		silent(fmt.Sprintf("MLDv%d, after the release", version), version, 2)
	}
	if strings.Contains(log.String(), "multicast reports") || strings.Contains(log.String(), "cannot filter") {
		t.Errorf("%s", log)
	}
}

// switchPort is the far end of a director's cable.
type switchPort struct {
	t *testing.T
	c *packet.Conn
}

// next returns the next matching frame, or nil at the deadline.
func (p switchPort) next(deadline time.Time, match func([]byte) bool) []byte {
	hosttest.Must(p.t, p.c.SetReadDeadline(deadline))
	for buf := make([]byte, 2000); ; {
		n, _, err := p.c.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		hosttest.Must(p.t, err)
		if match(buf[:n]) {
			return buf[:n]
		}
	}
}

// query sends a general MLD query that allows 50 ms for the replies.
func (p switchPort) query(version int) {
	body := make([]byte, 24)
	body[0], body[5] = 130, 50
	if version == 2 {
		body = append(body, 2, 125, 0, 0)
	}
	addrs := slices.Concat(netip.MustParseAddr("fe80::99").AsSlice(), neigh.AllNodes.AsSlice())
	pseudo := slices.Concat(addrs, []byte{0, 0, 0, byte(len(body)), 0, 0, 0, neigh.ProtocolICMPv6}, body)
	binary.BigEndian.PutUint16(body[2:], inetsum.Of(pseudo))
	to := neigh.MulticastMAC(neigh.AllNodes)
	f := slices.Concat(to[:], []byte{2, 0, 0, 0, 0, 0x99, 0x86, 0xdd},
		[]byte{0x60, 0, 0, 0, 0, byte(8 + len(body)), 0, 1}, addrs,
		[]byte{neigh.ProtocolICMPv6, 0, 5, 2, 0, 0, 1, 0}, body) // router alert
	_, err := p.c.WriteTo(f, &packet.Addr{HardwareAddr: to[:]})
	hosttest.Must(p.t, err)
}
