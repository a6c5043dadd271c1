package netnstests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node/host/hosttest"
	"quorate/sim/netns"
)

// qemuEnv is set by scripts/qemu-test, whose kernels have both IPVS and nftables.
const qemuEnv = "QUORATE_TEST_QEMU"

var (
	vip6       = netip.MustParseAddr("fd02::240")
	virtualVIP = netip.MustParseAddr("192.168.2.241") // on a virtual MAC
)

// TestKernelFailover moves an IPv4, an IPv6 and a use_vmac instance between three directors: the
// owner's daemon is killed, is started again, and then its host loses power. The killed director must
// be fenced. Under scripts/qemu-test the VIPs also have virtual servers, whose connections must survive
// every move. The test asserts outcomes and their order, not how long they take.
func TestKernelFailover(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		kernel   oldkernel.Kernel // empty: the real one
		takeover string
	}{
		{"native", "", "witness"},
		{"simulated-4.18", oldkernel.Linux418, "witness"},
		{"simulated-4.18-leases", oldkernel.Linux418, "quorum"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newKernelLab(t, c.kernel)
			l.form("d1", "d2", "d3")
			l.ctl("d1", "push", l.write("keepalived.conf", l.conf(c.takeover)), "-m", "first")
			l.ownsAll("d1", "d1", "d2", "d3")
			l.healthy()
			l.onlyAnswerer("d1")
			l.openConnections()
			l.shortSplit()

			t.Log("killing the daemon of d1")
			l.kill("d1")
			l.ownsAll("d2", "d2", "d3")
			l.ownsAll("d1", "d1") // its kernel keeps the VIPs, so only the fence can silence it
			l.onlyAnswerer("d2")
			l.connectionsWork()

			t.Log("starting it again")
			l.clusterd("d1")
			l.ownsAll("d1", "d1", "d2", "d3")
			l.healthy()
			l.onlyAnswerer("d1")
			l.connectionsWork()

			t.Log("cutting the power of d1")
			l.kill("d1")
			hosttest.Must(t, l.lab.Host("d1").Link(false))
			l.ownsAll("d2", "d2", "d3")
			l.onlyAnswerer("d2")
			l.connectionsWork()

			for _, d := range []string{"d1", "d2", "d3"} {
				for _, bad := range []string{"Cannot set up the nftables fence", "FAULT", "protocol not available"} {
					for line := range strings.Lines(l.logOf(d)) {
						if strings.Contains(line, bad) {
							t.Errorf("the log of %s has %q: %s", d, bad, line)
						}
					}
				}
			}
		})
	}
}

// kernelLab has three directors, two real servers and two clients. The client n1 has a permanent
// neighbour entry that maps the VIPs to d1, like a router that missed the announcements.
type kernelLab struct {
	*world
	t     *testing.T
	began time.Time
	ipvs  bool
	conns []net.Conn
}

func address6(host string) netip.Addr {
	return netip.MustParseAddr("fd02::" + strings.TrimPrefix(addresses[host], "192.168.2."))
}

func newKernelLab(t *testing.T, kernel oldkernel.Kernel) *kernelLab {
	t.Helper()
	needLab(t)
	occupy(t, inNamespaces, 40*time.Second)
	w := openWorld(t, netns.Options{IPv6: true}, "d1", "d2", "d3", "rs1", "rs2", "client", "n1")
	w.kernel = kernel
	for _, h := range w.lab.Hosts() {
		hosttest.Must(t, errors.Join(h.Sysctl("net.ipv6.conf.all.accept_dad", "0"),
			h.Sysctl("net.ipv6.conf.eth0.accept_dad", "0"), h.AddAddress("eth0", address6(h.Name()).String()+"/64")))
	}
	for _, a := range []netip.Addr{vip, vip6} {
		hosttest.Must(t, w.lab.Host("n1").Do(func() error {
			link, err := netlink.LinkByName("eth0")
			if err != nil {
				return err
			}
			return netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT,
				IP: a.AsSlice(), HardwareAddr: w.lab.Host("d1").MAC()})
		}))
	}
	l := &kernelLab{world: w, t: t, began: time.Now(), ipvs: os.Getenv(qemuEnv) != ""}
	for _, rs := range []string{"rs1", "rs2"} {
		w.direct(rs)
		hosttest.Must(t, w.lab.Host(rs).AddAddress("lo", vip6.String()+"/128"))
		l.serveEcho(rs)
	}
	return l
}

func (l *kernelLab) serveEcho(host string) {
	for _, network := range []string{"tcp4", "tcp6"} {
		ln, err := l.lab.Host(host).Listen(network, ":7")
		hosttest.Must(l.t, err)
		l.Cleanup(func() { _ = ln.Close() })
		go func() {
			for {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(conn, conn); _ = conn.Close() }()
			}
		}()
	}
}

func (l *kernelLab) conf(takeover string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster {\n takeover %s\n}\n", takeover)
	for k, i := range []struct{ vip, option string }{
		{vip.String() + "/24", ""}, {vip6.String() + "/64", ""}, {virtualVIP.String() + "/32", "use_vmac"},
	} {
		fmt.Fprintf(&b, `vrrp_instance VI_%d {
    interface eth0
    virtual_router_id 5%[1]d
@d1 priority 150
@d2 priority 100
@d3 priority 50
    version 3
    %s
    virtual_ipaddress {
        %s
    }
}
`, k+1, i.option, i.vip)
	}
	if !l.ipvs {
		return b.String()
	}
	for _, s := range [][3]any{{vip, addresses["rs1"], addresses["rs2"]}, {vip6, address6("rs1"), address6("rs2")}} {
		fmt.Fprintf(&b, `virtual_server %s 7 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server %s 7 {
        TCP_CHECK {
        }
    }
    real_server %s 7 {
        TCP_CHECK {
        }
    }
}
`, s[:]...)
	}
	return b.String()
}

// ownsAll waits until, of the hosts, only the owner has the VIPs.
func (l *kernelLab) ownsAll(owner string, hosts ...string) {
	l.Helper()
	l.await(owner+" has the VIPs", func() string {
		for _, h := range hosts {
			var all []netlink.Addr // on every interface
			err := l.lab.Host(h).Do(func() (err error) {
				all, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
				return err
			})
			for _, a := range []netip.Addr{vip, vip6, virtualVIP} {
				has := slices.ContainsFunc(all, func(b netlink.Addr) bool { return b.IP.Equal(a.AsSlice()) })
				if err != nil || has != (h == owner) {
					return fmt.Sprintf("%s has %v (%v)", h, all, err)
				}
			}
		}
		return ""
	})
}

// await is eventually with a long pause, because polling is expensive in an emulated guest.
func (l *kernelLab) await(what string, ok func() string) {
	l.Helper()
	l.eventually(15*time.Second, what, func() string {
		wrong := ok()
		if wrong != "" {
			time.Sleep(500 * time.Millisecond)
		}
		return wrong
	})
	l.Logf("%5.1f s: %s", time.Since(l.began).Seconds(), what)
}

func (l *kernelLab) healthy() {
	l.Helper()
	l.await("the cluster is HEALTHY", func() string {
		if r := l.tryCtl("d2", "status"); r.code != 0 || !strings.Contains(r.out, "HEALTHY") {
			return r.String()
		}
		return ""
	})
}

// onlyAnswerer waits until only the owner answers ARP, neighbour solicitations, and pings that are sent
// to the MAC address of d1. IPVS on d1 must accept connections exactly if d1 is the owner.
func (l *kernelLab) onlyAnswerer(owner string) {
	l.Helper()
	for _, a := range [][2]netip.Addr{{vip, l.lab.Host("client").Addr()}, {vip6, address6("client")}} {
		l.await(fmt.Sprintf("only %s answers for %s", owner, a[0]), func() string {
			if got := l.answerers(a[0], a[1]); len(got) != 1 || got[owner] < 10 {
				return fmt.Sprintf("answers: %v", got)
			}
			return ""
		})
		if !l.ipvs {
			continue
		}
		if owner == "d1" {
			_ = l.connect("n1", a[0]).Close()
		} else if conn, err := l.dial("n1", a[0]); err == nil {
			_ = conn.Close()
			l.Errorf("IPVS on d1 accepted a connection to %s after %s took over", a[0], owner)
		}
	}
}

// answerers counts the answers of each host for 200 ms.
func (l *kernelLab) answerers(target, from netip.Addr) map[string]int {
	var s *hosttest.Sampler
	hosttest.Must(l.t, l.lab.Host("client").Do(func() (err error) {
		s, err = hosttest.Sample("eth0", from, target, [6]byte(l.lab.Host("d1").MAC()))
		return err
	}))
	defer s.Close()
	time.Sleep(200 * time.Millisecond)
	got := map[string]int{}
	for _, a := range s.Since(time.Time{}) {
		got[l.hostOf(a.From[:])]++
	}
	return got
}

func (l *kernelLab) dial(client string, a netip.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, 1500*time.Millisecond) // two SYNs
	defer cancel()
	return l.lab.Host(client).DialContext(ctx, "tcp", netip.AddrPortFrom(a, 7).String())
}

func (l *kernelLab) connect(client string, a netip.Addr) (conn net.Conn) {
	l.Helper()
	l.eventually(5*time.Second, fmt.Sprintf("%s connects to %s", client, a), func() string {
		var err error
		if conn, err = l.dial(client, a); err != nil {
			return err.Error()
		}
		return ""
	})
	return conn
}

// openConnections opens four connections to each virtual server and waits until the backups have them.
func (l *kernelLab) openConnections() {
	l.Helper()
	if !l.ipvs {
		return
	}
	for range 4 {
		l.conns = append(l.conns, l.connect("client", vip), l.connect("client", vip6))
	}
	l.Cleanup(func() {
		for _, c := range l.conns {
			_ = c.Close()
		}
	})
	l.connectionsWork()
	(&farm{world: l.world}).shared(len(l.conns), "d1", "d2", "d3")
}

// connectionsWork sends data over every connection and expects the echo.
func (l *kernelLab) connectionsWork() {
	l.Helper()
	for _, c := range l.conns {
		const text = "still there"
		echo := make([]byte, len(text))
		err := c.SetDeadline(time.Now().Add(time.Minute))
		if err == nil {
			_, err = io.WriteString(c, text)
		}
		if err == nil {
			_, err = io.ReadFull(c, echo)
		}
		if err != nil || string(echo) != text {
			l.Fatalf("connection to %s: read %q: %v", c.RemoteAddr(), echo, err)
		}
	}
	if l.ipvs {
		l.Logf("%d connections work", len(l.conns))
	}
}

// shortSplit separates d1 from the other directors for less than the master-down interval, so that keepalived would
// move nothing. A busy connection that only d1 knows must survive the fast takeover and the healing.
func (l *kernelLab) shortSplit() {
	l.Helper()
	if !l.ipvs {
		return
	}
	isolate := func(on bool) {
		hosttest.Must(l.t, l.lab.Switch().Do(func() error {
			for _, name := range []string{"d1", "d2", "d3"} {
				port, err := netlink.LinkByName(name)
				if err == nil {
					err = netlink.LinkSetIsolated(port, on)
				}
				if err != nil {
					return err
				}
			}
			return nil
		}))
	}
	isolate(true)
	l.conns = append(l.conns, l.connect("client", vip))
	healed := make(chan struct{})
	time.AfterFunc(2500*time.Millisecond, func() {
		isolate(false)
		close(healed)
	})
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		l.connectionsWork()
	}
	<-healed
	time.Sleep(10 * time.Second) // the successor's priority is raised for a few seconds
	l.ownsAll("d1", "d1", "d2", "d3")
	l.healthy()
	l.connectionsWork()
}
