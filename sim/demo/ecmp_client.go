package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/sim/held"
)

const (
	slowTimeout   = 10 * time.Second // of a handshake; allows for a starved guest
	parallelAsks  = 100
	counterPeriod = 2200 * time.Millisecond // the kernel sums up its counters every two seconds
)

// Conn is a long-lived connection of the client.
type Conn struct {
	*held.Conn
	Key string // client port, VIP and port, as in /proc/net/ip_vs_conn
}

// Conns is a set of long-lived connections.
type Conns []Conn

// Open opens n connections, spread evenly over the services, and makes one request on each.
func (l *ECMPLab) Open(ctx context.Context, n int) (conns Conns, err error) {
	dialer := net.Dialer{Timeout: slowTimeout, KeepAlive: -1, Control: connectEarly}
	err = l.Host(clientName).Do(func() error {
		for i := range n {
			s := l.services[i%len(l.services)]
			conn, err := dialer.DialContext(ctx, "tcp", s.String())
			if err != nil {
				return err
			}
			addr := s.VIP.StringExpanded()
			if s.VIP.Is4() {
				addr = fmt.Sprintf("%X", s.VIP.AsSlice())
			}
			port := netip.MustParseAddrPort(conn.LocalAddr().String()).Port()
			conns = append(conns, Conn{held.New(conn), fmt.Sprintf("%04X %s 0050", port, addr)})
		}
		return nil
	})
	if err == nil {
		_, err = conns.Ask()
	}
	if err != nil {
		conns.Close()
		return nil, fmt.Errorf("open %d connections: %w", n, err)
	}
	return conns, nil
}

// connectEarly starts the handshake, which in a lab usually completes within the system call. The dialer
// then need not wait for the poller, which costs two thread switches and up to 40 ms in a busy guest.
func connectEarly(_, address string, raw syscall.RawConn) error {
	to := netip.MustParseAddrPort(address)
	var peer syscall.Sockaddr = &syscall.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())}
	if to.Addr().Is4() {
		peer = &syscall.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}
	}
	return raw.Control(func(fd uintptr) { _ = syscall.Connect(int(fd), peer) }) // the dialer gets any error again
}

// Ask makes one request on each connection. It returns how many are broken, and one of the errors.
// The order is random: in the original order, a new director could repeat the old one's choices by chance.
func (c Conns) Ask() (broken int, example error) {
	errs, slots := make(chan error, len(c)), make(chan struct{}, parallelAsks)
	for _, i := range rand.Perm(len(c)) {
		slots <- struct{}{}
		go func() {
			errs <- c[i].Ask()
			<-slots
		}()
	}
	for range c {
		if err := <-errs; err != nil {
			broken, example = broken+1, err
		}
	}
	return broken, example
}

// Talk keeps requests going on every tenth connection until stop is called. The others stay idle.
func (c Conns) Talk(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var talking sync.WaitGroup
	for group := range slices.Chunk(c, 10) {
		talking.Go(func() {
			if sleep(ctx, rand.N(holdEvery)) == nil {
				group[0].Keep(ctx, holdEvery)
			}
		})
	}
	return func() { cancel(); talking.Wait() }
}

// Close closes all connections.
func (c Conns) Close() {
	for _, conn := range c {
		_ = conn.Close() // it may be broken
	}
}

// Load makes requests to all services, each on a new connection, until one fails or stop is called. It
// pauses for longer than the requests took, so it cannot starve the directors of a slow guest.
func (l *ECMPLab) Load(ctx context.Context) (stop func() (sent int, err error)) {
	loading, cancel := context.WithCancel(ctx)
	sent, result := 0, make(chan error, 1)
	go func() {
		for {
			began := time.Now()
			conns, err := l.Open(ctx, len(l.services))
			conns.Close()
			sent += len(l.services)
			if err != nil || sleep(loading, 2*interval+4*time.Since(began)) != nil {
				result <- err
				return
			}
		}
	}()
	return func() (int, error) {
		cancel()
		err := <-result
		return sent, err
	}
}

// ProcNet reads a file of a host's /proc/net.
func (l *ECMPLab) ProcNet(host, file string) (text string, err error) {
	err = l.Host(host).Do(func() error {
		b, err := os.ReadFile("/proc/thread-self/net/" + file)
		text = string(b)
		return err
	})
	return text, err
}

// Missing counts the connections that a director's kernel does not have as established.
func (l *ECMPLab) Missing(director string, conns Conns) (missing int, err error) {
	table, err := l.ProcNet(director, "ip_vs_conn")
	known := map[string]bool{}
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > 7 && f[7] == "ESTABLISHED" {
			known[strings.Join(f[2:5], " ")] = true
		}
	}
	for _, c := range conns {
		if !known[c.Key] {
			missing++
		}
	}
	return missing, err
}

// WaitSynced waits until the kernels of these directors have all the connections.
func (l *ECMPLab) WaitSynced(ctx context.Context, conns Conns, directors ...string) error {
	return l.s.poll(ctx, shareLimit, "the directors to sync connections", func() error {
		for _, d := range directors {
			if missing, err := l.Missing(d, conns); err != nil || missing > 0 {
				return errors.Join(err, fmt.Errorf("%s lacks %d of %d", d, missing, len(conns)))
			}
		}
		return nil
	})
}

// Table reads the lab's services from a director's kernel.
func (l *ECMPLab) Table(director string) (table ipvs.Table, err error) {
	var keys []ipvs.Key
	for _, s := range l.services {
		keys = append(keys, ipvs.Key{Protocol: ipvs.TCP, Addr: s.VIP, Port: 80})
	}
	err = l.Host(director).Do(func() error {
		k, err := kernel.OpenNetlink()
		if err != nil {
			return err
		}
		table, err = k.Entries(keys)
		return errors.Join(err, k.Close())
	})
	return table, err
}

// Counters returns each director's IPVS counters, summed over the services. It waits until they include
// all traffic from before the call.
func (l *ECMPLab) Counters(ctx context.Context) (map[string]ipvs.Traffic, error) {
	if err := sleep(ctx, counterPeriod); err != nil {
		return nil, err
	}
	all := map[string]ipvs.Traffic{}
	for _, d := range l.Directors() {
		table, err := l.Table(d)
		if err != nil {
			return nil, fmt.Errorf("cannot read the IPVS counters of %s: %w", d, err)
		}
		var sum ipvs.Stats
		for _, e := range table {
			sum.Add(e.Service.Stats)
		}
		all[d] = sum.Traffic
	}
	return all, nil
}
