package netnstests

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
)

const (
	manyPort   = 83
	idleSample = time.Minute
)

// Lists 1,000 or 100,000 idle connections, and releases them after a power loss. The owner's cost is compared
// with that of the same directors and connections under release_clients off. A health check connects four
// times a second throughout.
//
//	go test ./netns-tests -run '^$' -bench Release -benchtime 1x
func BenchmarkRelease(b *testing.B) {
	needLab(b)
	testenv.NeedRoot(b)
	for _, count := range []int{1000, 100_000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) { benchmarkRelease(b, count) })
	}
}

func benchmarkRelease(b *testing.B, count int) {
	s := newWaitingSite(b, waitingConf{primary: true, cluster: " release_clients off\n"}, onRaft)
	s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
	s.begin()
	s.openMany(count)
	off := s.cpuShare("d1")
	s.conf.cluster = releaseOn
	s.push()
	time.Sleep(5 * time.Second)
	on := s.cpuShare("d1")

	s.cutPower("d1")
	s.switchTo("d2")
	arrived := s.arrives("d2")
	for s.established("client") > 0 {
		if time.Since(arrived) > time.Minute {
			b.Fatalf("%d clients still wait", s.established("client"))
		}
		time.Sleep(20 * time.Millisecond)
	}
	b.ReportMetric(time.Since(arrived).Seconds(), "s-to-release")
	b.ReportMetric(100*off, "%cpu-off")
	b.ReportMetric(100*on, "%cpu-on")
	b.ReportMetric(0, "ns/op")
	s.eventually(time.Minute, "all are confirmed", func() string {
		time.Sleep(100 * time.Millisecond)
		n := s.releasedMetric("d2")
		return either(n == count, "", strconv.Itoa(n))
	})
	b.ReportMetric(time.Since(arrived).Seconds(), "s-to-confirm")
}

// openMany connects to a listener that accepts nothing, so that only the clients need file descriptors. Those are kept
// in the queue of a socket pair, which needs none either.
func (s *waitingSite) openMany(count int) {
	const perAddress, perMessage = 20_000, 250
	s.check(s.lab.Host("d1").Sysctl("net.core.somaxconn", strconv.Itoa(2*count)))
	s.check(s.lab.Host("d1").Do(func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		s.Cleanup(func() { _ = unix.Close(fd) })
		return errors.Join(err, unix.Bind(fd, &unix.SockaddrInet4{Port: manyPort}), unix.Listen(fd, 2*count))
	}))
	shelf, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	s.check(err)
	s.Cleanup(func() { _, _ = unix.Close(shelf[0]), unix.Close(shelf[1]) })
	s.check(unix.SetsockoptInt(shelf[0], unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<20))
	for n := 0; n < count; n += perMessage {
		from := netip.AddrFrom4([4]byte{203, 0, 113, byte(20 + n/perAddress)})
		if n%perAddress == 0 {
			s.ip("client", fmt.Sprintf("address add %v/24 dev eth0", from))
		}
		s.check(s.lab.Host("client").Do(func() error {
			var fds []int
			defer func() {
				for _, fd := range fds {
					_ = unix.Close(fd)
				}
			}()
			for k := range perMessage {
				fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
				fds = append(fds, fd)
				if err = errors.Join(err, unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4(), Port: 10_000 + n%perAddress + k})); err != nil {
					return err
				}
				_ = unix.Connect(fd, &unix.SockaddrInet4{Addr: vip.As4(), Port: manyPort}) // the result is counted below
			}
			return unix.Sendmsg(shelf[0], []byte{0}, unix.UnixRights(fds...), nil, 0)
		}))
	}
	s.eventually(10*time.Second, "all clients connect", func() string {
		n := s.established("client")
		return either(n == count && s.established("d1") >= n, "", strconv.Itoa(n))
	})
}

// established returns the number of a host's TCP connections.
func (s *waitingSite) established(host string) (n int) {
	s.check(s.lab.Host(host).Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/snmp")
		if err != nil {
			return err
		}
		lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(l string) bool { return !strings.HasPrefix(l, "Tcp:") })
		n, err = strconv.Atoi(strings.Fields(lines[1])[slices.Index(strings.Fields(lines[0]), "CurrEstab")])
		return err
	}))
	return n
}

// cpuShare returns the share of one CPU that all of a director's processes use, in the kernel too.
func (s *waitingSite) cpuShare(d string) float64 {
	used := func() (sum time.Duration) {
		list, err := s.lab.Host(d).Processes()
		s.check(err)
		for _, p := range list {
			var t unix.Timespec
			s.check(unix.ClockGettime(int32(^p.PID<<3|2), &t)) // as clock_getcpuclockid(3) makes it
			sum += time.Duration(t.Nano())
		}
		return sum
	}
	before := used()
	time.Sleep(idleSample)
	return float64(used()-before) / float64(idleSample)
}
