package ipvstable

import (
	"log/slog"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/internal/workertest"
)

// The queue keeps order, reopens what broke, and does not reopen what only refused.
func TestTableQueue(t *testing.T) {
	table := &workertest.Table{Memory: ipvstest.New(nil), OpenErrs: []error{kernel.ErrMissing}}
	events := make(chan node.Event, 10)
	q := New(Config{Log: slog.New(slog.DiscardHandler), Open: table.Open,
		Post: func(ev node.Event) { events <- ev }})
	svc := func(port uint16) []ipvs.Op {
		return []ipvs.Op{{Kind: ipvs.AddService,
			Service: ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP, Addr: netip.MustParseAddr("10.0.0.1"),
				Port: port},
				Scheduler: "rr"}}}
	}
	q.Read()
	if ev, ok := (<-events).(node.TableFailed); !ok || !ev.Missing {
		t.Errorf("missing: %+v", ev)
	}
	for port := uint16(1); port <= 20; port++ {
		q.Apply(svc(port))
		q.Read()
		if ev, ok := (<-events).(node.TableRead); !ok || len(ev.Table) != int(port) {
			t.Fatalf("after %d: %+v", port, ev)
		}
	}
	table.Locked(func() { table.ApplyErr = syscall.EPIPE; table.OpenErrs = []error{syscall.EMFILE} })
	q.Apply(svc(99))
	q.Read()
	for _, want := range []string{"broken pipe", "too many open files"} {
		if ev, ok := (<-events).(node.TableFailed); !ok || ev.Missing || !strings.Contains(ev.Err, want) {
			t.Errorf("%s: %+v", want, ev)
		}
	}
	table.Locked(func() {
		table.ApplyErr = &ipvs.OpError{Op: svc(99)[0], Err: syscall.ENOENT}
		table.OpenErrs = []error{syscall.EMFILE}
	})
	q.Read() // the failed opening is forgotten …
	if ev, ok := (<-events).(node.TableFailed); !ok {
		t.Errorf("%+v", ev)
	}
	q.Read() // … this one works
	if ev, ok := (<-events).(node.TableRead); !ok {
		t.Errorf("%+v", ev)
	}
	table.Locked(func() { table.OpenErrs = []error{syscall.EMFILE} })
	q.Apply(svc(99))
	q.Read()
	if ev, ok := (<-events).(node.TableFailed); !ok || ev.Missing {
		t.Errorf("%+v", ev)
	}
	if ev, ok := (<-events).(node.TableRead); !ok {
		t.Errorf("a refused operation closed the backend: %+v", ev)
	}
	table.Locked(func() { table.ApplyErr, table.OpenErrs = nil, nil })
	unknown := svc(98)[0]
	unknown.Service.Scheduler = "nosuch"
	q.Apply([]ipvs.Op{unknown, svc(97)[0]})
	if ev, ok := (<-events).(node.OpsRefused); !ok || len(ev.Refused) != 1 || ev.Refused[0].Op != unknown ||
		!strings.Contains(table.Text(), "10.0.0.1:97") {
		t.Errorf("one of two refused: %+v, left\n%s", ev, table.Text())
	}
	gate := make(chan struct{})
	table.Locked(func() { table.Gate = gate })
	q.Apply(svc(100))
	if q.Close(10 * time.Millisecond) {
		t.Error("closed before it was done")
	}
	close(gate)
	if !q.Close(time.Minute) || !strings.Contains(table.Text(), "10.0.0.1:100") {
		t.Error("what was queued is not done")
	}
}
