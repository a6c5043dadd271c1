package hosttest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/base/inetsum"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// AppendLine adds a line to a file.
func AppendLine(path, line string) {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	_, _ = fmt.Fprintln(f, line)
	_ = f.Close()
}

// Eventually waits until ok returns true, and fails the test with the text of what otherwise. limit
// is what an idle machine needs, and is multiplied by four.
func Eventually(t *testing.T, limit time.Duration, ok func() bool, what func() string) {
	t.Helper()
	if poll.Until(context.Background(), 4*limit, "", poll.True(ok)) != nil {
		t.Fatalf("not within %v: %s", 4*limit, what())
	}
}

// WriteScript writes an executable file. A process that was forked while the file is open would make
// its execution fail with ETXTBSY, so forks wait.
func WriteScript(t *testing.T, path, text string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	Must(t, os.WriteFile(path, []byte(text), 0o700))
}

// ReadAll is the content of a file; nothing if there is none.
func ReadAll(path string) string {
	b, _ := os.ReadFile(path)
	return string(b)
}

// InNetns runs the calling test a second time, in a process with a network namespace of its own,
// and reports whether this is that second time. Every thread of that process is in the namespace,
// as in a daemon; a locked OS thread would leave out the goroutines under test.
func InNetns(t *testing.T) bool {
	t.Helper()
	return inNetns(t, t.Parallel) // they mostly wait, and share nothing
}

// AloneInNetns is InNetns with no other test beside it. All namespaces share the kernel's lock for
// addresses and routes (RTNL), so a test that needs it for seconds delays the others, and they it.
func AloneInNetns(t *testing.T) bool {
	t.Helper()
	return inNetns(t, func() {})
}

func inNetns(t *testing.T, await func()) bool {
	t.Helper()
	const env = "HOST_TEST_NETNS"
	if os.Getenv(env) == t.Name() {
		link, err := netlink.LinkByName("lo")
		Must(t, err)
		Must(t, netlink.LinkSetUp(link))
		return true
	}
	testenv.NeedRoot(t)
	await()
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$",
		"-test.v", "-test.timeout=90s")
	cmd.Env = append(os.Environ(), env+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("in a network namespace of its own: %v\n%s", err, out)
	}
	testenv.LogRepeats(t, string(out))
	return false
}

// Must ends the test at an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Cable makes a veth pair v0-v1, both up; v0 has the address 10.9.0.1/24 and a MAC that can be
// told.
func Cable(t *testing.T) (v0, v1 netlink.Link) {
	t.Helper()
	Must(t, netlink.LinkAdd(&netlink.Veth{
		LinkAttrs:        netlink.LinkAttrs{Name: "v0", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}},
		PeerName:         "v1",
		PeerHardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 2},
	}))
	for _, name := range []string{"v0", "v1"} {
		l, err := netlink.LinkByName(name)
		Must(t, err)
		Must(t, netlink.LinkSetUp(l))
	}
	Eventually(t, 10*time.Second, func() bool { // until the kernel reports the carrier, it drops frames
		var err0, err1 error
		v0, err0 = netlink.LinkByName("v0")
		v1, err1 = netlink.LinkByName("v1")
		Must(t, errors.Join(err0, err1))
		return v0.Attrs().OperState == netlink.OperUp && v1.Attrs().OperState == netlink.OperUp
	}, func() string { return "no carrier" })
	AddIP(t, v0, "10.9.0.1/24")
	return v0, v1
}

// Bridge is br0, to which every director of the test is plugged in.
func Bridge(t *testing.T) netlink.Link {
	t.Helper()
	Must(t, netlink.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}))
	br, err := netlink.LinkByName("br0")
	Must(t, err)
	Must(t, netlink.LinkSetUp(br))
	return br
}

// AddIP gives an interface an address.
func AddIP(t *testing.T, l netlink.Link, cidr string) {
	t.Helper()
	a, err := netlink.ParseAddr(cidr)
	Must(t, err)
	Must(t, netlink.AddrAdd(l, a))
}

// LogBuffer is an slog target that tests read while others write.
type LogBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *LogBuffer) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// NewSMTP starts a mail server that refuses the first connections.
func NewSMTP(t *testing.T, address string, down int) *SMTPServer {
	t.Helper()
	ln, err := net.Listen("tcp4", address)
	Must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	s := &SMTPServer{Ln: ln, down: down}
	go func() {
		for n := 0; ; n++ {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			if n < down {
				_, _ = fmt.Fprint(c, "421 not now\r\n")
				_ = c.Close()
				continue
			}
			s.session(c)
		}
	}()
	return s
}

// HasAddress reports whether an interface has an address.
func HasAddress(t *testing.T, link netlink.Link, ip string) bool {
	t.Helper()
	addrs, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	for errors.Is(err, netlink.ErrDumpInterrupted) { // something changed meanwhile
		addrs, err = netlink.AddrList(link, netlink.FAMILY_ALL)
	}
	Must(t, err)
	for _, a := range addrs {
		if a.IP.String() == ip {
			return true
		}
	}
	return false
}

// tap captures and injects whole frames on an interface.
type tap struct {
	t *testing.T
	C *packet.Conn
}

// OpenTap listens on an interface.
func OpenTap(t *testing.T, l netlink.Link) *tap {
	t.Helper()
	c, err := packet.Listen(&net.Interface{Index: l.Attrs().Index, Name: l.Attrs().Name}, packet.Raw,
		unix.ETH_P_ALL, nil)
	Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return &tap{t, c}
}

// Next returns the next frame of an Ethernet type that came in by the cable.
func (p *tap) Next(etherType uint16, want func([]byte) bool) []byte {
	p.t.Helper()
	Must(p.t, p.C.SetReadDeadline(time.Now().Add(40*time.Second)))
	buf := make([]byte, 2000)
	for {
		n, _, err := p.C.ReadFrom(buf)
		Must(p.t, err)
		f := buf[:n]
		if n >= 14 && uint16(f[12])<<8|uint16(f[13]) == etherType && want(f) {
			return append([]byte(nil), f...)
		}
	}
}

// Put sends a frame with an IPv4 packet of the VRRP protocol.
func (p *tap) Put(src, dst string, ttl, proto byte, payload string) {
	p.t.Helper()
	mac := []byte{1, 0, 0x5e, 0, 0, 0x12}
	if !netip.MustParseAddr(dst).IsMulticast() {
		mac = []byte{2, 0, 0, 0, 0, 1}
	}
	s, d := netip.MustParseAddr(src).As4(), netip.MustParseAddr(dst).As4()
	ip := []byte{0x45, 0xc0, 0, byte(20 + len(payload)), 0, 1, 0, 0, ttl, proto, 0, 0}
	ip = append(append(ip, s[:]...), d[:]...)
	binary.BigEndian.PutUint16(ip[10:], inetsum.Of(ip))
	f := append(append(append([]byte(nil), mac...), 2, 0, 0, 0, 0, 2, 8, 0), ip...)
	_, err := p.C.WriteTo(append(f, payload...), &packet.Addr{HardwareAddr: mac})
	Must(p.t, err)
}
