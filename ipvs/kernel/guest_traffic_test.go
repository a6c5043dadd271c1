package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/ipvs"
)

// testTraffic proves that the kernel does what was programmed: six connections go to two servers by
// their weights, are counted, and none goes to a server of weight 0, nor does the edit that drains
// it close what it has.
func testTraffic(t *testing.T, b ipvs.Backend) {
	defer flush(t)
	var servers []net.Listener
	for _, addr := range []string{"10.1.1.1", "10.1.1.11", "10.1.1.12"} {
		address(t, addr)
		if addr == "10.1.1.1" {
			continue
		}
		l, err := net.Listen("tcp", addr+":8080")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		servers = append(servers, l)
	}
	for _, l := range servers {
		go echoName(l)
	}
	const head = "-A -t 10.1.1.1:80 -s wrr\n"
	want := parse(t, head+"-a -t 10.1.1.1:80 -r 10.1.1.11:8080 -m -w 1\n-a -t 10.1.1.1:80 -r 10.1.1.12:8080 -m -w 2")
	apply1(t, b, want)
	var conns []net.Conn
	answers := map[string]int{}
	connect := func() {
		c, err := net.DialTimeout("tcp", "10.1.1.1:80", 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
		answers[ask(t, c)]++
	}
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for range 6 {
		connect()
	}
	if answers["10.1.1.11:8080"] != 2 || answers["10.1.1.12:8080"] != 4 {
		t.Errorf("six connections went to %v", answers)
	}
	got := table(t, b)
	for i, active := range []uint32{2, 4} {
		if d := got[0].Destinations[i]; d.ActiveConns != active {
			t.Errorf("%s counts %d active connections, want %d", d.AddrPort(), d.ActiveConns, active)
		}
	}
	drained := parse(t, head+"-a -t 10.1.1.1:80 -r 10.1.1.11:8080 -m -w 1\n-a -t 10.1.1.1:80 -r 10.1.1.12:8080 -m -w 0")
	apply1(t, b, drained)
	for _, c := range conns {
		ask(t, c)
	}
	clear(answers)
	for range 3 {
		connect()
	}
	if answers["10.1.1.11:8080"] != 3 {
		t.Errorf("with one server drained, three connections went to %v", answers)
	}
}

// echoName answers every byte with the server's own address.
func echoName(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = c.Close() }()
			for b := make([]byte, 1); ; {
				if _, err := c.Read(b); err != nil {
					return
				}
				if _, err := fmt.Fprintln(c, c.LocalAddr()); err != nil {
					return
				}
			}
		}()
	}
}

// ask returns the address of the server at the other end.
func ask(t *testing.T, c net.Conn) string {
	t.Helper()
	if err := c.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write([]byte{'?'}); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

// address gives lo one more address.
func address(t *testing.T, addr string) {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	bits := 32
	if strings.Contains(addr, ":") {
		bits = 128
	}
	a, err := netlink.ParseAddr(fmt.Sprintf("%s/%d", addr, bits))
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.AddrReplace(lo, a); err != nil {
		t.Fatal(err)
	}
}

// testMoveWindow checks what reordering relies on: a packet that arrives between the two steps of a
// move closes its connection only if expire_nodest_conn is on. This guest has one CPU, so no packet
// would get between the steps of a real MoveDestination.
func testMoveWindow(t *testing.T, b ipvs.Backend) {
	const sysctl = "/proc/sys/net/ipv4/vs/expire_nodest_conn"
	defer flush(t)
	defer os.WriteFile(sysctl, []byte("0"), 0)
	address(t, "10.1.1.1")
	address(t, "10.1.1.11")
	l, err := net.Listen("tcp", "10.1.1.11:8081")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go echoName(l)
	want := parse(t, "-A -t 10.1.1.1:81 -s sh\n-a -t 10.1.1.1:81 -r 10.1.1.11:8081 -m -w 1")
	apply1(t, b, want)
	steps := ipvs.Op{Kind: ipvs.MoveDestination, Service: want[0].Service, Destination: want[0].Destinations[0]}.Steps(nil)
	for expire, survives := range map[string]bool{"0": true, "1": false} {
		c, err := net.DialTimeout("tcp", "10.1.1.1:81", 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ask(t, c)
		err = errors.Join(os.WriteFile(sysctl, []byte(expire), 0), b.Apply(steps[:1]))
		_, written := c.Write([]byte{'?'})
		if !survives {
			// The kernel expires the entry at its next tick, and may deliver the packet after Write has
			// returned. Keep the server out until the packet has had its effect.
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("with expire_nodest_conn=1, a packet sent during the move got no reset: %v", err)
			}
		}
		if err = errors.Join(err, written, b.Apply(steps[1:])); err != nil {
			t.Fatal(err)
		}
		if _, err := bufio.NewReader(c).ReadString('\n'); (err == nil) != survives {
			t.Errorf("with expire_nodest_conn=%s, the answer to a packet sent during the move: %v", expire, err)
		}
	}
}
