package real

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"quorate/sim"
	"quorate/sim/netns"
	"quorate/sim/wire"
)

// port is a host's end of one wire: a TAP device in its namespace, or a veth pair where this user
// may not make one.
type port struct {
	name    string // "d1 eth0"
	mac     wire.MAC
	link    int // index of the device
	tap     *os.File
	carrier func(up bool) error
	// by a guest, which goes on: the file is not closed, and a frame that cannot be written at once
	// is lost
	lent bool
}

// fabric switches frames between ports in real time.
type fabric struct {
	mu    sync.Mutex
	lans  []*wire.LAN
	ports [][]*port // of each segment, in the order of hosts
	start time.Time
	queue []delivery    // in the order of arrival
	lag   time.Duration // the most that a delivery was overdue since takeLag
	wake  chan struct{}
	done  chan struct{}
	wg    sync.WaitGroup
	sight func(now time.Duration, lan, port int, sent bool, frame []byte) // called with mu held
	pcap  *wire.Pcap
	// mine takes a frame that is for nobody on the segment, see probe.go
	mine func(lan, port int, frame []byte) bool
}

// delivery is a frame on its way.
type delivery struct {
	at    time.Duration
	lan   int
	port  int
	frame []byte
}

func newFabric(lans []*wire.LAN) *fabric {
	return &fabric{lans: lans, ports: make([][]*port, len(lans)), start: time.Now(),
		wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (f *fabric) now() time.Duration { return time.Since(f.start) }

// open makes the device.
func (p *port) open(h *netns.Host, card string) error {
	err := h.Do(func() (err error) { p.tap, err = openTAP(card); return err })
	if err == nil {
		p.carrier = p.tapCarrier
		return nil
	}
	if !errors.Is(err, os.ErrPermission) && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// Some hosts keep /dev/net/tun for root, and containers often have none.
	c, err := h.Cable(card)
	if err != nil {
		return err
	}
	p.tap, p.carrier = c.File, c.Carrier
	return nil
}

func openTAP(card string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	req, err := unix.NewIfreq(card)
	if err == nil {
		req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a TAP device: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), card), nil
}

// plug gives a host a card on a segment, in the place of the lab's own cable or beside it.
func (f *fabric) plug(h *netns.Host, lan int, card sim.CardInfo) (*port, error) {
	p := &port{name: h.Name() + " " + card.Name, mac: wire.MAC(netns.MAC(card.Addr.Addr()))}
	var err error
	if lan == 0 {
		err = unplug(h)
	}
	if err == nil {
		err = p.open(h, card.Name)
	}
	if err == nil {
		p.link, err = setUp(h, card)
	}
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", p.name, err)
	}
	// A new interface takes its settings from "default", which the lab has set for the namespace.
	f.add(h.Name(), lan, p)
	return p, nil
}

// plugGuest gives the network device of a guest a port.
func (f *fabric) plugGuest(g *guest, lan int, card sim.CardInfo, link int) *port {
	p := &port{name: g.name + " " + card.Name, mac: wire.MAC(netns.MAC(card.Addr.Addr())), link: link,
		tap: g.frames[lan], lent: true}
	p.carrier = func(up bool) error { return g.carrier(card.Name, up) }
	f.add(g.name, lan, p)
	return p
}

func (f *fabric) add(host string, lan int, p *port) {
	f.lans[lan].AddPort(host, p.mac)
	f.ports[lan] = append(f.ports[lan], p)
}

// run switches until close.
func (f *fabric) run() {
	f.start = time.Now()
	for lan, ports := range f.ports {
		for i, p := range ports {
			f.wg.Go(func() { f.read(lan, i, p) })
		}
	}
	f.wg.Go(f.deliver)
}

func (f *fabric) read(lan, i int, p *port) {
	buf := make([]byte, 1<<16)
	for {
		n, err := p.tap.Read(buf)
		if errors.Is(err, unix.ENETDOWN) {
			continue // a pulled cable, told once
		}
		if err != nil {
			return // closed
		}
		if !f.mine(lan, i, buf[:n]) {
			f.send(lan, i, append([]byte(nil), buf[:n]...))
		}
	}
}

// send takes a frame that left a port.
func (f *fabric) send(lan, from int, frame []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.lans[lan].Port(from).Up {
		return // it was still in the device's queue when the link went down
	}
	now := f.now()
	f.seen(now, lan, from, true, frame)
	f.put(now, lan, f.lans[lan].Send(now, from, frame), frame)
}

// put queues what a switch wants delivered; the lock is held.
func (f *fabric) put(now time.Duration, lan int, out []wire.Delivery, frame []byte) {
	for _, d := range out {
		at := now + d.After
		i := sort.Search(len(f.queue), func(i int) bool { return f.queue[i].at > at })
		f.queue = slices.Insert(f.queue, i, delivery{at, lan, d.Port, d.Content(frame)})
	}
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *fabric) seen(now time.Duration, lan, port int, sent bool, frame []byte) {
	if f.pcap != nil {
		f.pcap.Write(now, port*len(f.lans)+lan, frame)
	}
	if f.sight != nil {
		f.sight(now, lan, port, sent, frame)
	}
}

// deliver writes frames to their ports when their time has come.
func (f *fabric) deliver() {
	for {
		f.mu.Lock()
		now := f.now()
		var due []delivery
		for ; len(f.queue) > 0 && f.queue[0].at <= now; f.queue = f.queue[1:] {
			if d := f.queue[0]; f.lans[d.lan].Port(d.port).Up {
				f.seen(now, d.lan, d.port, false, d.frame)
				due, f.lag = append(due, d), max(f.lag, now-d.at)
			}
		}
		wait := time.Hour
		if len(f.queue) > 0 {
			wait = f.queue[0].at - now
		}
		f.mu.Unlock()
		for _, d := range due {
			f.ports[d.lan][d.port].write(d.frame)
		}
		select {
		case <-f.done:
			return
		case <-f.wake:
		case <-time.After(wait):
		}
	}
}

// takeLag returns the longest delay that the switch has added to a frame since the last call, beyond
// what the scenario asks for. The switch is an ordinary process, and waits for a CPU.
func (f *fabric) takeLag() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	lag := f.lag
	f.lag = 0
	return lag
}

// notableLag is the shortest advert interval.
const notableLag = 10 * time.Millisecond

// withLag adds a notable lag of the switch to a failed expectation, which remains a failure.
func withLag(failure error, lag time.Duration) error {
	if lag < notableLag {
		return failure
	}
	return fmt.Errorf("%w\nthis machine was busy: the lab's switch delivered frames up to %v late", failure,
		lag.Round(time.Millisecond))
}

// write hands a frame to the card. One that is down takes nothing, as a real one; nor does that
// of a guest that is not quick enough.
func (p *port) write(frame []byte) {
	if !p.lent {
		_, _ = p.tap.Write(frame)
		return
	}
	if rc, err := p.tap.SyscallConn(); err == nil {
		_ = rc.Write(func(fd uintptr) bool { _, _ = unix.Write(int(fd), frame); return true })
	}
}

// unread reports whether the host has sent frames that the switch has not read yet.
func (p *port) unread() (waiting bool) {
	_ = withFD(p.tap, func(fd int) error { // a closed port has none
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		_, err := unix.Poll(ready, 0)
		waiting = ready[0].Revents&unix.POLLIN != 0
		return err
	})
	return waiting
}

// carrier plugs the cable of a port in or pulls it.
func (f *fabric) carrier(lan, i int, up bool) error {
	f.mu.Lock()
	f.lans[lan].SetUp(i, up)
	f.mu.Unlock()
	return f.ports[lan][i].carrier(up)
}

func (p *port) tapCarrier(up bool) error {
	on := 0
	if up {
		on = 1
	}
	err := withFD(p.tap, func(fd int) error { return unix.IoctlSetPointerInt(fd, unix.TUNSETCARRIER, on) })
	if err != nil {
		return fmt.Errorf("carrier of %s: %w", p.name, err)
	}
	return nil
}

// withFD calls f with the descriptor of a file. Unlike File.Fd, it never makes the file blocking.
func withFD(file *os.File, f func(fd int) error) error {
	rc, err := file.SyscallConn()
	if err != nil {
		return err
	}
	ctlErr := rc.Control(func(fd uintptr) { err = f(int(fd)) })
	return errors.Join(ctlErr, err)
}

func (f *fabric) close() {
	close(f.done)
	for _, ports := range f.ports {
		for _, p := range ports {
			if p.lent {
				_ = p.tap.SetReadDeadline(time.Unix(1, 0))
			} else {
				_ = p.tap.Close()
			}
		}
	}
	f.wg.Wait()
}
