package bench

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// tell says what the kernel of director k (0: d1) would say of new connections, a message for each, and returns how
// long that took. Packets cost a guest far more.
func (f *balancing) tell(k, conns, rate int) time.Duration {
	f.Helper()
	master, _ := ipvs.LocalDaemons()
	var fd int
	f.try(f.lab.Host(fmt.Sprint("d", k+1)).Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		return err
	}))
	defer func() { _ = unix.Close(fd) }()
	const loopback = 1 // index of lo
	f.try(unix.SetsockoptIPMreqn(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: loopback}))
	to := &unix.SockaddrInet4{Addr: [4]byte{224, 0, 0, 81}, Port: master.Port}
	w := connsync.Writer{ID: byte(master.ID)}
	start := time.Now()
	for n := range conns {
		client := netip.AddrFrom4([4]byte{10, byte(20 + k), byte(n >> 8), byte(n)})
		e, err := established(netip.AddrPortFrom(client, uint16(1024+n>>16)), vip+":80", "10.9.0.21:80")
		f.try(err)
		w.Add(e)
		if (n+1)%max(1, rate/20_000) == 0 || n == conns-1 { // a guest cannot send more messages
			f.try(unix.Sendto(fd, w.Message(), 0, to))
		}
		if n%100 == 0 {
			time.Sleep(time.Until(start.Add(time.Duration(n) * time.Second / time.Duration(rate))))
		}
	}
	return time.Since(start)
}

// wait returns when a kernel has so many connections, or has got none for half a minute.
func (f *balancing) wait(director string, conns int) {
	f.Helper()
	for n, came := 0, time.Now(); n < conns &&
		time.Since(came) < 30*time.Second; time.Sleep(10 * time.Millisecond) {
		if now := f.has(director); now > n {
			n, came = now, time.Now()
		}
	}
}

// BenchmarkFlowsMany has an owner's kernel tell of 100,000 connections, 10,000 a second if the
// guest can, until the other director's kernel has them all. Then that one loses its power, and
// gets them again when it is back.
func BenchmarkFlowsMany(b *testing.B) {
	if !onIPVS(b) {
		return
	}
	const conns = 100_000
	m := newMembers(b, 2)
	m.push(balancedFile)
	f := newBalancing(m.pair)
	all, owner := f.has("d2")+conns, []string{"d1"}
	before := m.used(owner)[0]
	took := f.tell(0, conns, 10_000)
	told := time.Now()
	f.wait("d2", all)
	late, work := time.Since(told), m.used(owner)[0]-before
	lost := all - f.has("d2")
	fmt.Printf("\n%d connections, %.0f new/s: the other kernel lacks %d of them %.1f s after the last; "+
		"the owner's clusterd works %.0f us for each\n", conns, conns/took.Seconds(), lost, late.Seconds(),
		float64(work.Microseconds())/conns)

	m.try(m.lab.Remove("d2"))
	delete(f.tables, "d2")
	_, err := m.lab.AddHost("d2", "10.9.0.2/24")
	m.try(err)
	m.try(m.director("d2").Launch(m.Context()))
	began := time.Now()
	f.wait("d2", 1)
	first := time.Now()
	f.wait("d2", all)
	joined := time.Since(first)
	fmt.Printf("\na director that starts has the first connection after %.1f s, and lacks %d of them %.1f s later\n",
		first.Sub(began).Seconds(), all-f.has("d2"), joined.Seconds())
	judge(b, []row{
		{what: "connections lost of 100,000", unit: "-", most: 1, got: [2][]float64{{float64(lost)}, {0}}},
		{what: "and of those when a director starts", unit: "-", most: 1,
			got: [2][]float64{{float64(all - f.has("d2"))}, {0}}},
		{what: "100,000 connections to a director that starts", unit: "s", got: [2][]float64{{joined.Seconds()}}}})
}
