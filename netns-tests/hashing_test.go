package netnstests

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
)

// The services of TestHashSchedulers. Each director is its own client and has the VIP and the real
// servers on lo.
const (
	hashVIP       = "10.1.1.1"
	portSH        = 1001
	portMH        = 1002
	portInhibited = 1003 // mh with inhibit_on_failure
	portLarge     = 1004 // mh with 200 servers
	portTCP       = 1005 // mh; holds connections
)

// hashConf returns the file of TestHashSchedulers. Servers are not listed in address order. The
// third one of each service follows two files: one takes it out, and one changes its weight.
func hashConf(down, weight string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "track_file down {\n file %s\n weight 0\n}\ntrack_file weight {\n file %s\n weight 1\n}\n", down, weight)
	for _, s := range []struct {
		port, servers, weight int
		protocol, algo, extra string
	}{
		{portSH, 10, 2, "UDP", "sh", ""},
		{portMH, 10, 100, "UDP", "mh", ""},
		{portInhibited, 10, 100, "UDP", "mh", "inhibit_on_failure"},
		{portLarge, 200, 100, "UDP", "mh", ""},
		{portTCP, 10, 2, "TCP", "mh", ""},
	} {
		fmt.Fprintf(&b, "virtual_server %s %d {\n lb_algo %s\n %[3]s-port\n lb_kind NAT\n protocol %s\n %s\n",
			hashVIP, s.port, s.algo, s.protocol, s.extra)
		for i := range s.servers {
			fmt.Fprintf(&b, " real_server 10.1.2.%d 8080 {\n  weight %d\n", 1+i*7%s.servers, s.weight)
			if i == 2 {
				b.WriteString("  FILE_CHECK {\n   track_file down\n  }\n  FILE_CHECK {\n   track_file weight\n  }\n")
			}
			b.WriteString(" }\n")
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// hashLab asks the kernels of several directors where they send the same clients.
type hashLab struct {
	*world
	round int // each round has a client address of its own, because UDP flows stay in the table
}

// choices sends a datagram from each of n source ports, and returns the server that each one got.
func (l *hashLab) choices(host string, port uint16, n int) []netip.Addr {
	l.Helper()
	client := netip.AddrFrom4([4]byte{10, 1, byte(3 + l.round/250), byte(1 + l.round%250)})
	service := netip.AddrPortFrom(netip.MustParseAddr(hashVIP), port)
	const firstPort = 2000
	got := make([]netip.Addr, n)
	err := l.lab.Host(host).Do(func() error {
		for i := range n {
			from := net.UDPAddrFromAddrPort(netip.AddrPortFrom(client, uint16(firstPort+i)))
			c, err := net.DialUDP("udp", from, net.UDPAddrFromAddrPort(service))
			if err != nil {
				return err
			}
			_, err = c.Write([]byte{0})
			if _ = c.Close(); err != nil {
				return err
			}
		}
		return kernel.Conns(l.ctx, func(c ipvs.Conn) {
			if c.Virtual == service && c.Client.Addr() == client {
				got[c.Client.Port()-firstPort] = c.Server.Addr()
			}
		})
	})
	if err != nil || slices.Contains(got, netip.Addr{}) {
		l.Fatalf("%s: not every client of %s got a server: %v", host, service, err)
	}
	return got
}

// listing is the table in the kernel's order, which ipvsadm would sort.
func (l *hashLab) listing(host string) string {
	l.Helper()
	var text []byte
	err := l.lab.Host(host).Do(func() (err error) {
		text, err = os.ReadFile("/proc/thread-self/net/ip_vs")
		return err
	})
	if err != nil {
		l.Fatal(err)
	}
	var services []string
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case f[0] == "TCP" || f[0] == "UDP":
			services = append(services, f[1])
		case len(services) > 0:
			services[len(services)-1] += " " + f[1] + "/" + f[3]
		}
	}
	slices.Sort(services)
	return strings.Join(services, "\n")
}

// agree waits until two directors list the same servers in the same order, and then requires that
// they choose the same server for each of 300 clients of each service.
func (l *hashLab) agree(when, a, b string) {
	l.Helper()
	l.eventually(20*time.Second, when+": "+a+" and "+b+" have the same table", func() string {
		if x, y := l.listing(a), l.listing(b); x != y || x == "" {
			return x + "\nand\n" + y
		}
		return ""
	})
	l.round++
	for _, port := range []uint16{portSH, portMH, portInhibited, portLarge} {
		x, y, differ := l.choices(a, port, 300), l.choices(b, port, 300), 0
		for i := range x {
			if x[i] != y[i] {
				differ++
			}
		}
		if differ > 0 {
			l.Errorf("%s: %s and %s disagree on %d of %d clients of port %d", when, a, b, differ, len(x), port)
		}
	}
}

// keepBusy opens connections to the TCP service and exchanges bytes on all of them until stop is
// called, which returns how many there were and how many broke. It leaves out those to one server.
func (l *hashLab) keepBusy(host, except string) (stop func() (total, broken int)) {
	l.Helper()
	h := l.lab.Host(host)
	ln, err := h.Listen("tcp", ":8080")
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { _ = ln.Close() })
	var clients []net.Conn
	for range 30 {
		client, err := h.DialContext(l.ctx, "tcp", net.JoinHostPort(hashVIP, strconv.Itoa(portTCP)))
		if err != nil {
			l.Fatal(err)
		}
		server, err := ln.Accept()
		if err != nil {
			l.Fatal(err)
		}
		l.Cleanup(func() { _, _ = client.Close(), server.Close() })
		if server.LocalAddr().String() != except {
			clients = append(clients, client)
			go func() { _, _ = io.Copy(server, server) }()
		}
	}
	done, failed := make(chan struct{}), make(chan error, len(clients))
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() {
			for b, last := []byte{0}, false; !last; {
				select {
				case <-done:
					last = true
				case <-time.After(100 * time.Millisecond):
				}
				_ = c.SetDeadline(time.Now().Add(20 * time.Second))
				_, err := c.Write(b)
				if err == nil {
					_, err = c.Read(b)
				}
				if err != nil {
					failed <- err
					return
				}
			}
		})
	}
	return func() (int, int) {
		close(done)
		wg.Wait()
		return len(clients), len(failed)
	}
}

// With sh and mh, a client gets the same server as under keepalived, also after a server has failed and returned.
// Until that return, a director agrees with one that has just started. Connections to the other servers survive.
func TestHashSchedulers(t *testing.T) {
	if !inGuest(t) {
		return
	}
	l := &hashLab{world: newWorld(t, "d1", "d2", "d3")}
	down, weight := l.write("down", "0\n"), l.write("weight", "0\n")
	conf := l.write("hash.conf", hashConf(down, weight))
	for _, d := range []string{"d1", "d2", "d3"} {
		l.sh(d, "ip address add 10.1.0.1/16 dev lo")
	}
	start := func(host string) {
		l.start(host, program(l, "clusterd"), "-n", "-l", "-C", "-f", conf, "--run-dir", l.runDir(host))
	}
	restart := func(host string) {
		l.end(host, "clusterd", termSignal)
		l.tableIs(10*time.Second, host)
		start(host)
	}
	const third = "10.1.2.5:8080" // of the services with ten servers
	set := func(file, value string, port int, want string) {
		t.Helper()
		l.write(file, value+"\n")
		l.eventually(20*time.Second, file+" "+value+" is in effect", func() string {
			line := fmt.Sprintf("%s:%d -r %s -m -w %s\n", hashVIP, port, third, want)
			if table := l.table("d1") + "\n"; !strings.Contains(table, line) {
				return "no " + line
			}
			return ""
		})
	}
	start("d1")
	keepalived, _ := testenv.Find("keepalived")
	l.start("d3", keepalived, "-n", "-l", "-C", "-f", conf, "-p", down+".pid", "-c", weight+".pid")
	l.agree("at the start", "d1", "d3")
	stop := l.keepBusy("d1", third)

	set("weight", "-1", portMH, "99")
	start("d2")
	l.agree("with one weight of 99", "d1", "d2")
	l.round++
	shares := map[netip.Addr]int{}
	for _, server := range l.choices("d1", portLarge, 2500) {
		shares[server]++
	}
	if len(shares) != 200 {
		t.Errorf("with one weight of 99, %d of 200 servers get clients", len(shares))
	}

	set("down", "1", portInhibited, "0")
	restart("d2")
	l.agree("while a server is down", "d1", "d2")

	l.write("weight", "0\n")
	set("down", "0", portMH, "100")
	l.agree("after it has returned", "d1", "d3")

	if total, broken := stop(); total < 15 || broken > 0 {
		t.Errorf("%d of %d connections to the other servers broke", broken, total)
	}
}
