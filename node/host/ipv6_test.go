package host

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/neigh"
)

const ipv6Conf = `vrrp_instance VI_6 {
    interface eth0
    virtual_router_id 51
    priority %d
    advert_int 0.1
    garp_master_delay 1
    virtual_ipaddress {
        fe80::51
        2001:db8::100/64
        2001:db8::101
    }
    virtual_ipaddress_excluded {
        10.9.0.100
    }
}
`

// flags returns those of an address, and whether the director has it.
func (d *director) flags(ip string) (flags int, ok bool) {
	addrs, _ := d.h.AddrList(nil, netlink.FAMILY_ALL)
	for _, a := range addrs {
		if a.IP.String() == ip {
			return a.Flags, true
		}
	}
	return 0, false
}

// TestTwoIPv6Directors: elections over IPv6 on two real kernels' network stacks, with a client
// beside them. Addresses can be used the moment they are there, are announced by neighbour
// advertisements, come back when somebody takes them away or claims them, survive their worker, and
// the client is served by the next owner.
func TestTwoIPv6Directors(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	hosttest.Must(t, exec.Command("ip", "addr", "add", "2001:db8::9/64", "dev", "br0", "nodad").Run())
	wire := hosttest.OpenTap(t, br)
	capture := startCapture(t, "br0")

	dir := t.TempDir()
	conf := func(priority int) string {
		path := filepath.Join(dir, fmt.Sprintf("%d.conf", priority))
		hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, ipv6Conf, priority), 0o600))
		return path
	}
	all := []string{"fe80::51", "2001:db8::100", "2001:db8::101", "10.9.0.100"}
	a := startInside(t, "--worker=a", "director", "10.9.0.1/24", conf(150), t.TempDir())
	b := startInside(t, "--worker=b", "director", "10.9.0.2/24", conf(100), t.TempDir())
	why := func() string { return "a:\n" + a.log.String() + "\nb:\n" + b.log.String() }
	owner := func(yes, no *director, what string) {
		t.Helper()
		hosttest.Eventually(t, 15*time.Second, func() bool {
			for _, vip := range all {
				flags, ok := yes.flags(vip)
				if ok && flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
					t.Errorf("%s: %s cannot be used yet (flags %#x)", what, vip, flags)
				}
				if !ok || no != nil && no.holds(vip) {
					return false
				}
			}
			return true
		}, func() string { return what + "\n" + why() })
	}
	owner(a, b, "a has the higher priority")
	for vip, deprecated := range map[string]bool{"fe80::51": true, "2001:db8::100": false,
		"2001:db8::101": true} {
		if flags, _ := a.flags(vip); flags&unix.IFA_F_NODAD == 0 ||
			flags&unix.IFA_F_DEPRECATED != 0 != deprecated {
			t.Errorf("flags of %s are %#x", vip, flags)
		}
	}
	// b may have been first
	f := wire.Next(0x86dd, func(f []byte) bool { return len(f) > 60 && f[20] == 112 && f[56] == 150 })
	if src := netip.AddrFrom16([16]byte(f[22:38])); !src.IsLinkLocalUnicast() || src.String() == "fe80::51" ||
		!bytes.Equal(f[:6], []byte{0x33, 0x33, 0, 0, 0, 0x12}) || f[21] != 255 || f[54] != 0x31 ||
		f[55] != 51 ||
		f[57] != 3 {
		t.Errorf("advert % x", f)
	}
	p := ping6(t, "2001:db8::100")
	hosttest.Eventually(t, 10*time.Second, func() bool { return p.since() < 100*time.Millisecond }, why)

	// Somebody deletes it, somebody else claims it.
	l, err := a.h.LinkByName("eth0")
	hosttest.Must(t, err)
	vip, err := netlink.ParseAddr("2001:db8::100/64")
	hosttest.Must(t, err)
	hosttest.Must(t, a.h.AddrDel(l, vip))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return a.holds("2001:db8::100") && strings.Contains(a.log.String(),
			"2001:db8::100 was removed from eth0 by another program")
	}, why)
	thief := net.HardwareAddr{2, 0, 0, 0, 0, 0x66}
	claim, err := neigh.NeighbourFrame(thief, netip.MustParseAddr("2001:db8::100"), false)
	hosttest.Must(t, err)
	drain := make([]byte, 2000)
	// once: the client's frames never pause that long
	hosttest.Must(t, wire.C.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	for err == nil {
		_, _, err = wire.C.ReadFrom(drain)
	}
	_, err = wire.C.WriteTo(claim, &packet.Addr{HardwareAddr: claim[:6]})
	hosttest.Must(t, err)
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(a.log.String(),
			"02:00:00:00:00:66 claims this director's VIP 2001:db8::100 on eth0 (seen in its neighbour advertisement)")
	}, why)
	vip16 := netip.MustParseAddr("2001:db8::100").As16()
	wire.Next(0x86dd, func(f []byte) bool { // and is answered
		return len(f) > 78 && f[54] == 136 && bytes.Equal(f[62:78], vip16[:]) && !bytes.Equal(f[6:12], thief)
	})
	hosttest.Eventually(t, 10*time.Second, func() bool { return p.since() < 100*time.Millisecond }, why)

	// The cable of the owner is pulled: the client is served by the other one, at another Ethernet
	// address.
	eth0, err := a.h.LinkByName("eth0")
	hosttest.Must(t, err)
	port, err := netlink.LinkByIndex(eth0.Attrs().ParentIndex)
	hosttest.Must(t, err)
	p.longest()
	hosttest.Must(t, netlink.LinkSetDown(port))
	owner(b, a, "a's cable is pulled")
	hosttest.Eventually(t, 5*time.Second, func() bool { return p.since() < 100*time.Millisecond }, why)
	if gap := p.longest(); gap < 200*time.Millisecond || gap > 5*time.Second {
		t.Errorf("the client had no answer for %v, three intervals and the skew are 361ms, and without our announcement it would ask again after 8s", gap)
	}
	hosttest.Must(t, netlink.LinkSetUp(port))
	owner(a, b, "a's cable is back")

	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGTERM))
	if err := a.cmd.Wait(); err != nil {
		t.Errorf("a stops with %v\n%s", err, a.log)
	}
	for _, vip := range all {
		if a.holds(vip) {
			t.Errorf("a was stopped and has %s", vip)
		}
	}
	owner(b, nil, "a was stopped")
	capture(t)
}

// TestIPv6Adoption: the worker is killed, its addresses stay, and the next one goes on as the
// owner: nobody loses a packet.
func TestIPv6Adoption(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	hosttest.Must(t, netlink.LinkSetName(v0, "eth0"))
	wire := hosttest.OpenTap(t, v1)
	dir := t.TempDir()
	path := filepath.Join(dir, "keepalived.conf")
	// The next worker must start within about two intervals, even on a busy machine.
	hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, strings.Replace(ipv6Conf, "0.1", "2", 1), 200),
		0o600))
	start := func() (*exec.Cmd, *hosttest.LogBuffer) {
		log := &hosttest.LogBuffer{}
		c := exec.Command("/proc/self/exe", "--worker=o", "director", "10.9.0.1/24", path, dir)
		c.Stdout, c.Stderr = log, log
		c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		hosttest.Must(t, c.Start())
		t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
		return c, log
	}
	lives := regexp.MustCompile(`valid_lft \d+sec `)
	have := func() string {
		out, _ := exec.Command("ip", "-o", "-6", "addr", "show", "dev", "eth0", "to",
			"2001:db8::/32").CombinedOutput()
		return lives.ReplaceAllString(string(out), "valid_lft N ")
	}
	c, log := start()
	hosttest.Eventually(t, 15*time.Second, func() bool { return strings.Count(have(), "\n") == 2 },
		log.String)
	hosttest.Eventually(t, 5*time.Second, func() bool { // the checkpoint is written in the background
		saved := hosttest.ReadAll(filepath.Join(dir, "vrrp-held.json"))
		return strings.Contains(saved, "2001:db8::101") && strings.Contains(saved, "10.9.0.100")
	}, log.String)
	before := have()
	monitor := exec.Command("ip", "-o", "-6", "monitor", "address")
	changes := &hosttest.LogBuffer{}
	monitor.Stdout = changes
	hosttest.Must(t, monitor.Start())
	t.Cleanup(func() { _ = monitor.Process.Kill(); _ = monitor.Wait() })
	hosttest.Must(t, c.Process.Kill())
	_ = c.Wait()
	_, log = start()
	hosttest.Eventually(t, 5*time.Second, func() bool {
		return strings.Contains(log.String(), "Entering MASTER STATE")
	}, log.String)
	wire.Next(0x86dd, func(f []byte) bool { return len(f) > 60 && f[20] == 112 && f[56] == 200 })
	if got := have(); got != before || strings.Contains(changes.String(), "Deleted") ||
		!strings.Contains(log.String(), "the VIPs are still on this host") {
		t.Errorf("before\n%safter\n%schanges\n%s\n%s", before, got, changes, log)
	}
}

// pinger is a client that asks an address for an answer all the time.
type pinger struct {
	mu   sync.Mutex
	last time.Time
	gap  time.Duration
}

func ping6(t *testing.T, addr string) *pinger {
	t.Helper()
	c, err := net.ListenPacket("ip6:ipv6-icmp", "2001:db8::9")
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	p := &pinger{last: time.Now()}
	go func() {
		for seq := 0; ; seq++ {
			m := icmp.Message{Type: ipv6.ICMPTypeEchoRequest, Body: &icmp.Echo{ID: 7, Seq: seq & 0xffff}}
			b, _ := m.Marshal(nil) // the kernel sums it
			if _, err := c.WriteTo(b, &net.IPAddr{IP: net.ParseIP(addr)}); err != nil &&
				strings.Contains(err.Error(),
					"closed") {
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	go func() {
		b := make([]byte, 1500)
		for {
			n, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			if n < 8 || b[0] != byte(ipv6.ICMPTypeEchoReply) || binary.BigEndian.Uint16(b[4:]) != 7 ||
				from.String() != addr {
				continue
			}
			p.mu.Lock()
			now := time.Now()
			p.gap, p.last = max(p.gap, now.Sub(p.last)), now
			p.mu.Unlock()
		}
	}()
	return p
}

// since is how long ago the last answer was.
func (p *pinger) since() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.last)
}

// longest is the longest time without an answer since it was asked last.
func (p *pinger) longest() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	gap := p.gap
	p.gap = 0
	return gap
}

// startCapture writes all frames to a file; the function it returns lets tshark judge them.
func startCapture(t *testing.T, dev string) func(*testing.T) {
	t.Helper()
	testenv.Need(t, "tcpdump", "tshark")
	path := filepath.Join(t.TempDir(), "wire.pcap")
	dump := exec.Command("tcpdump", "--immediate-mode", "-U", "-n", "-Z", "root", "-i", dev, "-w", path,
		"proto 112 or icmp6 or arp")
	log := &hosttest.LogBuffer{}
	dump.Stderr = log
	hosttest.Must(t, dump.Start())
	t.Cleanup(func() { _ = dump.Process.Kill(); _ = dump.Wait() })
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Contains(log.String(), "listening on") },
		log.String)
	return func(t *testing.T) {
		t.Helper()
		_ = dump.Process.Signal(syscall.SIGINT)
		_ = dump.Wait()
		// One run counts the frames for all filters, because tshark is slow to start.
		out, err := exec.Command("tshark", "-n", "-q", "-r", path, "-z", "io,stat,0,"+
			"ipv6 && vrrp && vrrp.checksum.status == 1,"+
			"icmpv6.type == 136 && icmpv6.nd.na.flag.s == 0 && icmpv6.nd.na.flag.o == 1 && icmpv6.checksum.status == 1,"+
			"_ws.malformed || icmpv6.checksum.status == 0 || vrrp.checksum.status == 0").Output()
		hosttest.Must(t, err)
		_, row, _ := strings.Cut(string(out), "<>") // the interval's end, then frames and bytes per filter
		var end string
		var adverts, announcements, bad, size int
		_, err = fmt.Sscan(strings.ReplaceAll(row, "|", " "), &end, &adverts, &size, &announcements, &size, &bad)
		if err != nil || adverts < 5 || announcements == 0 || bad > 0 {
			t.Errorf("%d good adverts, %d unsolicited neighbour advertisements, %d bad frames (%v)\n%s",
				adverts, announcements, bad, err, out)
		}
	}
}
