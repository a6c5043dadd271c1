package syncpipe

import (
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/cluster/flows"
	"quorate/ipvs/connsync"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/syncjournal"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

// A new relay and a new checker worker get the last Settled, unless a report may be lost or a VIP has moved.
func TestSettledOutlastsWorkers(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.100")
	for name, c := range map[string]struct {
		after         func(*Manager, flows.Settled)
		relay, worker bool // which successor gets it
	}{
		"nothing happens":  {func(*Manager, flows.Settled) {}, true, true},
		"reports are lost": {func(f *Manager, _ flows.Settled) { f.pipe.lostReports() }, false, false},
		"a late word follows a move": {func(f *Manager, s flows.Settled) {
			f.pipe.moved()
			f.pipe.receive(supervisor.Flows{Settled: &s})
		}, false, false},
		"the backlog has dropped a later report": {func(f *Manager, s flows.Settled) {
			f.pipe.heard.put(0, flows.Heard{Position: s.Position + 1})
			f.pipe.heard.took(f.pipe.heard.next().seq)
			f.pipe.heard.trim(time.Hour)
		}, false, true},
		"the VIP has left":       {func(f *Manager, _ flows.Settled) { f.host.Here = nil }, true, false},
		"a daemon was restarted": {func(f *Manager, _ flows.Settled) { f.undisturbed = false }, true, false},
		"the pipe has ended":     {func(f *Manager, _ flows.Settled) { f.shelve(resumption{}) }, true, false},
	} {
		in, out, err := supervisor.NewPair()
		kernel, failed := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
		hosttest.Must(t, errors.Join(err, failed))
		conn, _ := workertest.Pair(t)
		f := &Manager{cfg: Config{Log: slog.New(slog.DiscardHandler), Shelf: syncjournal.NewShelf(in, out)},
			host: &flows.Host{Here: []netip.Addr{vip}}, undisturbed: true, pipe: newPipe(conn, &fakeConns{})}
		r := f.openJournal()
		r.journal.Socket, f.pipe.resumption = os.NewFile(uintptr(kernel[0]), "reports"), r
		f.shelve(r)
		_, err = unix.Write(kernel[1], connsync.Empty(1))
		_, failed = r.journal.Receive(kernel[0])
		hosttest.Must(t, errors.Join(err, failed, unix.Close(kernel[1])))
		settled := flows.Settled{Position: r.journal.Position(), VIPs: []flows.Batch{{VIP: vip, Epoch: 1, Seq: 2}}}
		f.pipe.receive(supervisor.Flows{Settled: &settled})
		c.after(f, settled)
		greeting := []supervisor.Flows{{Host: &flows.Host{}}}
		f.pipe.restart(greeting)
		next := f.openJournal()
		if relay, worker := greeting[0].Host.Settled != nil, len(next.Settled.VIPs) > 0; relay != c.relay || worker != c.worker {
			t.Errorf("%s: the next relay gets it: %v, the next checker worker: %v", name, relay, worker)
		}
		hosttest.Must(t, errors.Join(r.journal.Socket.Close(), r.journal.Close(), next.journal.Close()))
	}
}
