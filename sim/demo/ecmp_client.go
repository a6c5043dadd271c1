package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
)

const counterPeriod = 2200 * time.Millisecond // the kernel sums up its counters every two seconds

// Conn is a long-lived connection of the client.
type Conn struct {
	*lab.Conn
	Key string // client port, VIP and port, as in /proc/net/ip_vs_conn
}

// Conns is a set of long-lived connections.
type Conns []Conn

// Open opens n connections, spread evenly over the services, and makes one request on each.
func (l *ECMPLab) Open(ctx context.Context, n int) (Conns, error) {
	conns, services := make(Conns, n), len(l.services)
	var all lab.Conns
	for first, s := range l.services {
		client := lab.Client{Host: l.Host(clientName), To: netip.AddrPortFrom(s.VIP, 80)}
		opened, err := client.OpenMany(ctx, (n-first+services-1)/services)
		if err != nil {
			all.Close()
			return nil, err
		}
		all = append(all, opened...)
		addr := s.VIP.StringExpanded()
		if s.VIP.Is4() {
			addr = fmt.Sprintf("%X", s.VIP.AsSlice())
		}
		for i, conn := range opened {
			port := netip.MustParseAddrPort(conn.LocalAddr().String()).Port()
			conns[first+i*services] = Conn{conn, fmt.Sprintf("%04X %s 0050", port, addr)}
		}
	}
	return conns, nil
}

func (c Conns) withoutKeys() (all lab.Conns) {
	for _, conn := range c {
		all = append(all, conn.Conn)
	}
	return all
}

// Ask makes one request on each connection. It returns how many are broken, and one of the errors.
func (c Conns) Ask() (broken int, example error) { return c.withoutKeys().Ask() }

// Talk keeps requests going on every tenth connection until stop is called. The others stay idle.
func (c Conns) Talk(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var talking sync.WaitGroup
	for group := range slices.Chunk(c, 10) {
		talking.Go(func() {
			if poll.Sleep(ctx, rand.N(holdEvery)) == nil {
				group[0].Keep(ctx, holdEvery)
			}
		})
	}
	return func() { cancel(); talking.Wait() }
}

// Close closes all connections.
func (c Conns) Close() { c.withoutKeys().Close() }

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
			if err != nil || poll.Sleep(loading, 2*interval+4*time.Since(began)) != nil {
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
	return poll.Until(ctx, shareLimit, "the directors to sync connections", func() error {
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
	if err := poll.Sleep(ctx, counterPeriod); err != nil {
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
