package speaker

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/prometheus/procfs"
	"go.uber.org/goleak"

	"quorate/config"
	"quorate/node/announce"
)

func serialize(m *bgp.BGPMessage) []byte {
	raw, err := m.Serialize()
	if err != nil {
		panic(err)
	}
	return raw
}

// greeting is a router's OPEN and first KEEPALIVE.
func greeting(offered ...bgp.Family) []byte {
	list := []bgp.ParameterCapabilityInterface{bgp.NewCapFourOctetASNumber(65000), bgp.NewCapRouteRefresh(),
		bgp.NewCapGracefulRestart(false, false, 120,
			[]*bgp.CapGracefulRestartTuple{bgp.NewCapGracefulRestartTuple(bgp.RF_IPv4_UC, true)})}
	for _, f := range offered {
		list = append(list, bgp.NewCapMultiProtocol(f))
	}
	open, _ := bgp.NewBGPOpenMessage(65000, 90, router4,
		[]bgp.OptionParameterInterface{bgp.NewOptionParameterCapability(list)})
	return append(serialize(open), keepalive...)
}

// update announces one address, which is in its last four bytes.
func update() []byte {
	r := route{announce.Route{VIP: extraVIP}, router4, 0}
	path := bgp.NewPathAttributeAsPath([]bgp.AsPathParamInterface{
		bgp.NewAs4PathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, []uint32{65000})})
	return serialize(bgp.NewBGPUpdateMessage(nil, append(r.path(communities{}, settings{identity: identity{remoteAS: 1}}).Attrs, path), r.prefix()))
}

// mock starts the worker, and returns the router's end of its connection.
func (l *lab) mock(first []byte) net.Conn {
	ln, err := l.router.Listen("tcp4", l.plan.Neighbors[0].Addr.String())
	check(l, err)
	defer ln.Close()
	defer time.AfterFunc(patience, func() { ln.Close() }).Stop()
	l.start()
	conn, err := ln.Accept()
	check(l, err)
	l.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(3 * patience))
	conn.Write(first)
	return conn
}

// tally counts announced and withdrawn routes up to a notification, or End-of-RIB for both families.
func tally(t testing.TB, conn net.Conn) (announced, withdrawn int) {
	t.Helper()
	for ends := 0; ends < len(families); {
		var raw bytes.Buffer
		_, err := io.CopyN(&raw, conn, bgp.BGP_HEADER_LENGTH)
		check(t, err)
		_, err = io.CopyN(&raw, conn, int64(binary.BigEndian.Uint16(raw.Bytes()[16:]))-bgp.BGP_HEADER_LENGTH)
		check(t, err)
		switch m := parse(raw.Bytes()).(type) {
		case *bgp.BGPNotification:
			return announced, withdrawn
		case *bgp.BGPUpdate:
			if end, _ := m.IsEndOfRib(); end {
				ends++
			}
			announced, withdrawn = announced+len(m.NLRI), withdrawn+len(m.WithdrawnRoutes)
			for _, a := range m.PathAttributes {
				switch a := a.(type) {
				case *bgp.PathAttributeMpReachNLRI:
					announced += len(a.Value)
				case *bgp.PathAttributeMpUnreachNLRI:
					withdrawn += len(a.Value)
				}
			}
		}
	}
	return announced, withdrawn
}

func (l *lab) peakMemory() uint64 {
	p, err := procfs.NewProc(l.worker.Process.Pid)
	check(l, err)
	status, err := p.NewStatus()
	check(l, err)
	return status.VmHWM
}

// The table takes longer than the hold time, and has no KEEPALIVE in it.
func TestFullTable(t *testing.T) {
	const prefixes = 1_000_000
	l := newLab(t)
	l.plan.HoldTime = 3 * time.Second
	conn := l.mock(greeting(families...))
	tally(t, conn)
	before, out, raw := l.peakMemory(), bufio.NewWriter(conn), update()
	for i := range uint32(prefixes) {
		binary.BigEndian.PutUint32(raw[len(raw)-4:], 10<<24|i)
		if out.Write(raw); i%(prefixes/40) == 0 {
			time.Sleep(100 * time.Millisecond)
		}
	}
	for _, f := range families {
		out.Write(serialize(bgp.NewEndOfRib(f)))
	}
	check(t, out.Flush())
	l.session(0, func(s announce.Session) bool {
		conn.Write(keepalive)
		return s.Up && s.Flaps == 0 && s.Ignored == prefixes
	})
	after := l.peakMemory()
	t.Logf("peak RSS: %d MiB before, %d MiB after", before>>20, after>>20)
	if after > before+24<<20 {
		t.Error("memory grows with the received routes")
	}
}

// The router sends no End-of-RIB, which must not delay the routes, and does not close after the Cease.
func TestMostRoutes(t *testing.T) {
	l := newLab(t)
	for vip := vip6.Next(); len(l.plan.Routes) < config.MaxBGPRoutes; vip = vip.Next() {
		l.plan.Routes = append(l.plan.Routes, announce.Route{VIP: vip, MED: 100})
	}
	conn := l.mock(append(greeting(families...), update()...))
	if n, _ := tally(t, conn); n != config.MaxBGPRoutes {
		t.Errorf("%d routes before End-of-RIB", n)
	}
	l.session(0, up)
	l.worker.Process.Signal(syscall.SIGTERM)
	if announced, withdrawn := tally(t, conn); announced != 0 || withdrawn != config.MaxBGPRoutes {
		t.Errorf("%d announced and %d withdrawn before the Cease", announced, withdrawn)
	}
	check(t, l.worker.Wait())
}

func TestMissingFamily(t *testing.T) {
	l := newLab(t)
	l.mock(greeting())
	if s := l.session(0, says("does not accept IPv6")); !s.Up || s.Sent != 1 {
		t.Errorf("session: %+v", s)
	}
}

// attemptWith runs one connection to a router on loopback that sends data and hangs up.
func attemptWith(t *testing.T, data []byte) (text, todo string) {
	ln, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	defer ln.Close()
	go func() {
		if conn, err := ln.AcceptTCP(); err == nil {
			defer conn.Close()
			conn.Write(data)
			conn.CloseWrite()
			io.Copy(io.Discard, conn)
		}
	}()
	plan := announce.Plan{LocalAS: 65010, HoldTime: time.Minute, GracefulRestart: time.Minute,
		Routes: []announce.Route{{VIP: vip4}}}
	n := announce.Neighbor{Addr: netip.MustParseAddrPort(ln.Addr().String()), RemoteAS: 65000}
	p := &peer{settings: newSettings(plan, n), plan: plan}
	return p.explain(p.attempt(t.Context()))
}

func cease(subcode uint8, data string) []byte {
	return append(greeting(), serialize(bgp.NewBGPNotificationMessage(bgp.BGP_ERROR_CEASE, subcode, []byte(data)))...)
}

var badRouters = map[string][]byte{
	"closed the connection":    greeting()[:30],
	"not valid BGP":            []byte("SSH-2.0-OpenSSH_9.2p1 Debian\r\n"),
	"this director ended":      update(),
	"prefix limit":             cease(1, ""),
	"BFD is down":              cease(bfdDown, ""),
	"out of resources":         cease(8, ""),
	`reset the session: "\x1b`: cease(4, strings.Repeat("\x1b", 3000)),
}

func TestBadRouters(t *testing.T) {
	for want, data := range badRouters {
		if text, _ := attemptWith(t, data); !strings.Contains(text, want) {
			t.Errorf("got %q, want %q", text, want)
		}
	}
}

func TestFlapsLeakNothing(t *testing.T) {
	heap := func() int64 {
		defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
		for range 15 {
			attemptWith(t, greeting(families...))
			attemptWith(t, nil)
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	if before, after := heap(), heap(); after-before > 4<<20 {
		t.Errorf("the heap grew from %d to %d bytes", before, after)
	}
}
