package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// TestSync runs on a kernel with IPVS and has two directors there, which are network namespaces.
// What the first one's kernel tells of its connections is given to that of the second.
func TestSync(t *testing.T) {
	t.Parallel()
	if !testenv.InUML(t, testenv.Guest{Modules: []string{"ipv6", "ip_vs"}, Timeout: 2 * time.Minute}) {
		return
	}
	one, two := newDirector(t), newDirector(t)
	t.Run("IPv4", func(t *testing.T) { testThereAndBack(t, one, two, "10.1.1.1:80", "10.1.1.11:8080") })
	t.Run("IPv6", func(t *testing.T) { testThereAndBack(t, one, two, "[fd00::1]:80", "[fd00::11]:8080") })
	t.Run("dump", func(t *testing.T) { testDump(t, one, two) })
	// These mostly wait, so they run at the same time. t.Parallel would not do that on one CPU.
	var waiting sync.WaitGroup
	for name, test := range map[string]func(*testing.T, *director){
		"1 a second":  func(t *testing.T, d *director) { testLatency(t, d, 1) },
		"20 a second": func(t *testing.T, d *director) { testLatency(t, d, 20) },
		"idle":        testIdle,
		"emptied":     testEmptied,
	} {
		d := newDirector(t)
		waiting.Go(func() { t.Run(name, func(t *testing.T) { test(t, d) }) })
	}
	waiting.Wait()
	t.Run("200 a second", func(t *testing.T) { testLatency(t, one, 200) })
	t.Run("rules", func(t *testing.T) { testRules(t, newDirector(t)) })
	t.Run("given template", func(t *testing.T) { testGivenTemplate(t, newDirector(t)) })
	t.Run("many", func(t *testing.T) { testInjectMany(t, two) })
	t.Run("no daemon", func(t *testing.T) {
		if _, err := two.b.RunDaemons(nil, nil); err != nil {
			t.Fatal(err)
		}
		if err := two.sync.Inject(t.Context(), manyEntries(1), 1); !errors.Is(err, ErrNoDaemon) {
			t.Errorf("got %v, want ErrNoDaemon", err)
		}
	})
}

// syncedServices are on both directors. Their real server is the director itself.
const syncedServices = `
-A -t 10.1.1.1:80 -s rr
-a -t 10.1.1.1:80 -r 10.1.1.11:8080 -m -w 1
-A -t [fd00::1]:80 -s rr
-a -t [fd00::1]:80 -r [fd00::11]:8080 -m -w 1`

type director struct {
	ns   netns.NsHandle
	b    ipvs.Backend
	sync *Sync
}

// do calls f in the director's namespace.
func (d *director) do(t *testing.T, f func()) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = before.Close() }()
	if err := netns.Set(d.ns); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := netns.Set(before); err != nil {
			panic(err)
		}
	}()
	f()
}

func newDirector(t *testing.T) *director {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	d := &director{}
	if d.ns, err = netns.New(); err != nil {
		t.Fatal(err)
	}
	if err := netns.Set(before); err != nil {
		t.Fatal(err)
	}
	d.do(t, func() {
		lo, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(lo)
		}
		if err == nil {
			d.b, err = OpenNetlink()
		}
		if err == nil {
			d.sync, err = OpenSync()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = errors.Join(d.sync.Close(), d.b.Close()) })
		for _, a := range []string{"10.1.1.1", "10.1.1.11", "fd00::1", "fd00::11"} {
			address(t, a)
		}
		for name, value := range map[string]string{"sync_threshold": "3 0", "sync_refresh_period": "10"} {
			if err := os.WriteFile("/proc/sys/net/ipv4/vs/"+name, []byte(value), 0); err != nil {
				t.Fatal(err)
			}
		}
	})
	apply1(t, d.b, parse(t, syncedServices))
	master, backup := ipvs.LocalDaemons()
	if _, err := d.b.RunDaemons([]ipvs.SyncDaemon{master, backup}, nil); err != nil {
		t.Fatal(err)
	}
	return d
}

// conns returns the director's connections.
func (d *director) conns(t *testing.T) (list []ipvs.Conn) {
	t.Helper()
	d.do(t, func() {
		if err := Conns(t.Context(), func(c ipvs.Conn) { list = append(list, c) }); err != nil {
			t.Fatal(err)
		}
	})
	return list
}

func testThereAndBack(t *testing.T, one, two *director, service, server string) {
	var l net.Listener
	var conns []net.Conn
	one.do(t, func() {
		var err error
		if l, err = net.Listen("tcp", server); err != nil {
			t.Fatal(err)
		}
		go echoName(l)
		for range ipvs.LocalBatch + 1 { // the last one pushes the first out of the kernel's buffer
			c, err := net.DialTimeout("tcp", service, 5*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c)
			ask(t, c)
		}
	})
	defer func() { _ = l.Close() }()
	client := conns[0].LocalAddr().(*net.TCPAddr).AddrPort()
	if err := one.sync.in.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		t.Fatal(err)
	}
	for told := false; !told; {
		entries, count, err := one.sync.Read(make([]byte, 0, 64<<10))
		if err != nil {
			t.Fatalf("the kernel does not tell of the connection from %v: %v", client, err)
		}
		m := connsync.Entries(entries, count)
		for e := m.Next(); e != nil; e = m.Next() {
			told = told || e.Client() == client && e.Virtual().String() == service && e.State() == 1
		}
		if err := two.sync.Inject(t.Context(), entries, count); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range two.conns(t) {
		if c.Client == client && c.State == "ESTABLISHED" && c.Server.String() == server {
			return
		}
	}
	t.Errorf("the other kernel has %v", two.conns(t))
}

// testDump gives the second kernel what /proc says of the first one's connections.
func testDump(t *testing.T, one, two *director) {
	want := one.conns(t)
	one.do(t, func() {
		err := Dump(t.Context(), func(entries []byte, count int) {
			if err := two.sync.Inject(t.Context(), entries, count); err != nil {
				t.Error(err)
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
	got := two.conns(t)
	for _, list := range [][]ipvs.Conn{want, got} {
		slices.SortFunc(list, func(a, b ipvs.Conn) int { return a.Client.Compare(b.Client) })
		for k := range list {
			list[k].Expires = 0
		}
	}
	if len(want) < 2 || !slices.Equal(got, want) {
		t.Errorf("the second kernel has\n%v\nwant\n%v", got, want)
	}
}

// testGivenTemplate shows what node.FlowServices.Renew goes by: a template that was injected lasts as
// long as was said then, also when its client comes, the kernel tells of it as one that it was given,
// and another injection changes that.
func testGivenTemplate(t *testing.T, d *director) {
	apply1(t, d.b, parse(t, "-A -t 10.1.1.1:80 -s rr -p 600\n-a -t 10.1.1.1:80 -r 10.1.1.11:8080 -m -w 1"))
	client := netip.MustParseAddrPort("10.1.1.1:0")
	var l net.Listener
	d.do(t, func() {
		var err error
		if l, err = net.Listen("tcp", "10.1.1.11:8080"); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = l.Close() }()
	go echoName(l)
	for _, seconds := range []uint32{300, 600} {
		e, err := connsync.Conn{Protocol: 6, Flags: connsync.Template, State: 1, Client: client, Timeout: seconds,
			Virtual: netip.MustParseAddrPort("10.1.1.1:80"), Server: netip.MustParseAddrPort("10.1.1.11:8080"),
		}.Entry()
		if err == nil {
			err = d.sync.Inject(t.Context(), e, 1)
		}
		if err == nil {
			err = d.sync.in.SetReadDeadline(time.Now().Add(10 * time.Second))
		}
		if err != nil {
			t.Fatal(err)
		}
		d.do(t, func() {
			c, err := net.DialTimeout("tcp", "10.1.1.1:80", 5*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			ask(t, c)
		})
		for told := false; !told; {
			entries, count, err := d.sync.Read(make([]byte, 0, 64<<10))
			if err != nil {
				t.Fatalf("the kernel does not tell of the template: %v", err)
			}
			m := connsync.Entries(entries, count)
			for e := m.Next(); e != nil; e = m.Next() {
				if e.IsTemplate() {
					if told = true; e.Timeout() != seconds || e.Flags()&connsync.Synced == 0 {
						t.Errorf("given for %d s, and told of as %+v", seconds, e.Conn())
					}
				}
			}
		}
	}
}

// testLatency measures how long after its first packets a connection is known here. The kernel
// alone takes up to two seconds.
func testLatency(t *testing.T, d *director, rate int) {
	ctx, stop := context.WithCancel(t.Context())
	kicked := make(chan error, 1)
	go func() { kicked <- d.sync.Kick(ctx, d.b) }()
	defer func() {
		if stop(); <-kicked != nil {
			t.Error("kicking ended with an error")
		}
		if slices.ContainsFunc(d.conns(t), func(c ipvs.Conn) bool { return c.Protocol != "TCP" }) {
			t.Error("Conns has those of the private service")
		}
		if got := table(t, d.b); len(got) != 2 {
			t.Errorf("the private service is left:\n%s", got)
		}
	}()
	n := max(4, min(400, 2*rate))
	began := make([]atomic.Int64, n) // in nanoseconds
	port := 20_000 + 10*rate         // of the first client
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	var l net.Listener
	d.do(t, func() {
		var err error
		if l, err = net.Listen("tcp", "10.1.1.11:8080"); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		var late []time.Duration
		heard := make(chan struct{})
		go func() {
			defer close(heard)
			for buf := make([]byte, 0, 64<<10); len(late) < n; {
				_ = d.sync.in.SetReadDeadline(time.Now().Add(5 * time.Second))
				entries, count, err := d.sync.Read(buf)
				if err != nil {
					t.Errorf("after %d of %d connections: %v", len(late), n, err)
					return
				}
				for m := connsync.Entries(entries, count); ; {
					e := m.Next()
					if e == nil {
						break
					}
					if k := int(e.Client().Port()) - port; k >= 0 && k < n && e.State() == 1 {
						late = append(late, time.Duration(time.Now().UnixNano()-began[k].Load()))
					}
				}
			}
		}()
		service := net.IPv4(10, 1, 1, 1)
		for k := range n {
			next := time.Now().Add(time.Second / time.Duration(rate))
			began[k].Store(time.Now().UnixNano())
			c, err := net.DialTCP("tcp", &net.TCPAddr{IP: service, Port: port + k},
				&net.TCPAddr{IP: service, Port: 80})
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c)
			time.Sleep(time.Until(next))
		}
		<-heard
		slices.Sort(late)
		if len(late) == 0 {
			return
		}
		p50 := late[len(late)/2]
		t.Logf("%d connections, %d a second: known after %v, 90%% after %v, all after %v", len(late), rate,
			p50.Round(time.Millisecond), late[len(late)*9/10].Round(time.Millisecond),
			late[len(late)-1].Round(time.Millisecond))
		if p50 > 500*time.Millisecond {
			t.Error("that is as slow as without Kick")
		}
	})
}

// testIdle shows that Kick does not take its own packets for those of others.
func testIdle(t *testing.T, d *director) {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Second)
	defer stop()
	before := d.sync.kick.client
	if err := d.sync.Kick(ctx, d.b); err != nil {
		t.Error(err)
	}
	if n := d.sync.kick.client - before; n > 2 {
		t.Errorf("%d packets in two seconds in which no others came", n)
	}
}

// testEmptied has somebody remove all services. The private one comes back while packets flow.
func testEmptied(t *testing.T, d *director) {
	ctx, stop := context.WithCancel(t.Context())
	kicked := make(chan error, 1)
	go func() { kicked <- d.sync.Kick(ctx, d.b) }()
	defer func() { stop(); <-kicked }()
	services := func() int { n, _, _ := d.b.Count(ipvs.Key{}); return n }
	for services() < 2 {
		time.Sleep(10 * time.Millisecond)
	}
	d.do(t, func() {
		flush(t)
		apply1(t, d.b, parse(t, syncedServices))
		var c net.Conn
		for began := time.Now(); services() < 2; time.Sleep(20 * time.Millisecond) {
			if time.Since(began) > 2*kickCalm {
				t.Fatal("the private service does not come back")
			}
			var err error
			if c, err = net.DialTimeout("tcp", "10.1.1.1:80", time.Second); err == nil {
				_ = c.Close()
			}
		}
	})
}

// manyEntries returns n connections to the service, as in a message.
func manyEntries(n int) (b []byte) {
	for k := range n {
		client := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 2, byte(k >> 8), byte(k)}),
			uint16(1024+k>>16))
		e, err := connsync.Conn{Protocol: 6, State: 1, Client: client, Timeout: 900,
			Virtual: netip.MustParseAddrPort("10.1.1.1:80"),
			Server:  netip.MustParseAddrPort("10.1.1.11:8080"),
		}.Entry()
		if err != nil {
			panic(err)
		}
		b = connsync.AppendEntry(b, e)
	}
	return b
}

func testInjectMany(t *testing.T, d *director) {
	const n = 100_000
	entries, before := manyEntries(n), time.Now()
	if err := d.sync.Inject(context.Background(), entries, n); err != nil {
		t.Fatal(err)
	}
	took := time.Since(before)
	t.Logf("%d connections in %v, %.0f/s", n, took, n/took.Seconds())
	table, err := d.b.Table()
	if err != nil {
		t.Fatal(err)
	}
	if got := table[0].Destinations[0].ActiveConns; got < n {
		t.Errorf("the kernel has %d of %d connections", got, n)
	}
}
