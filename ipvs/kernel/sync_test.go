package kernel

import (
	"errors"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// alone gives the test a network namespace of its own.
func alone(t testing.TB) {
	t.Helper()
	testenv.NeedRoot(t)
	runtime.LockOSThread() // for good: the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// withFirewall does so where the kernel has nftables.
func withFirewall(t testing.TB) {
	t.Helper()
	alone(t)
	if c, err := nftables.New(); err != nil {
		t.Fatal(err)
	} else if _, err := c.ListTables(); err != nil {
		testenv.Missing(t, "needs a kernel with nf_tables: "+err.Error())
	}
}

func openSync() (*Sync, error) { return openSyncOn(nil) }

// openAlone returns a Sync in a namespace where this test is the kernel's daemons.
func openAlone(t testing.TB) *Sync {
	t.Helper()
	alone(t)
	s, err := openSync()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// daemon opens a socket as the kernel's backup daemon has it, with so much room.
func daemon(t *testing.T, room int) *os.File {
	t.Helper()
	_, backup := ipvs.LocalDaemons()
	f, err := listen(syncGroup, backup.Port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	raw, err := f.SyscallConn()
	if err == nil {
		var failed error
		err = raw.Control(func(fd uintptr) { // which doubles it
			failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, room/2)
		})
		err = errors.Join(err, failed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestInjectLosesNothing has a daemon that is slow, and has less room than usual.
func TestInjectLosesNothing(t *testing.T) {
	testenv.Slow(t)
	const n = 20_000
	s := openAlone(t)
	f := daemon(t, 64<<10)
	ended := make(chan int)
	go func() {
		got := map[string]bool{}
		for b := make([]byte, 64<<10); ; {
			k, err := f.Read(b)
			if err != nil {
				ended <- len(got)
				return
			}
			m, _ := connsync.Open(b[:k])
			for e := m.Next(); e != nil; e = m.Next() {
				got[e.Client().String()] = true
			}
			time.Sleep(100 * time.Microsecond)
		}
	}()
	if err := s.Inject(t.Context(), manyEntries(n), n); err != nil {
		t.Error(err)
	}
	_ = f.Close()
	if got := <-ended; got != n {
		t.Errorf("the daemon has %d of %d connections", got, n)
	}
}

// TestReadMissesNothing has the kernel tell more than is read, and nonsense in between.
func TestReadMissesNothing(t *testing.T) {
	testenv.Slow(t)
	const n = 30_000
	s := openAlone(t)
	master, _ := ipvs.LocalDaemons()
	out, err := listen([4]byte{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	w, m := connsync.Writer{ID: byte(master.ID)}, connsync.Entries(manyEntries(n), n)
	for k := range n {
		if k%1000 == 0 {
			if err := sendTo(out, master.Port, []byte("nonsense")); err != nil {
				t.Fatal(err)
			}
		}
		w.Add(m.Next())
		if err := sendTo(out, master.Port, w.Message()); err != nil {
			t.Fatal(err)
		}
	}
	got, reads := 0, 0
	for ; got < n; reads++ {
		if err := s.in.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		entries, count, err := s.Read(make([]byte, 0, 64<<10))
		if err != nil {
			t.Fatalf("after %d of %d connections: %v", got, n, err)
		}
		m := connsync.Entries(entries, count)
		for m.Next() != nil {
			got++
		}
	}
	if unread, garbled := s.Lost(); got != n || reads > 20 || garbled != n/1000 || unread != 0 {
		t.Errorf("%d connections in %d reads, %d messages garbled, %d lost", got, reads, garbled, unread)
	}
	for k := 0; ; k++ { // nobody reads any more
		if unread, _ := s.Lost(); unread > 0 {
			break
		}
		if err := sendTo(out, master.Port, make([]byte, 1000)); err != nil || k > 1e6 {
			t.Fatalf("after %d messages: %v", k, err)
		}
	}
}

// BenchmarkSyncRead reads what the kernel tells of 10,000 connections, one in a message.
func BenchmarkSyncRead(b *testing.B) {
	const n = 10_000
	s := openAlone(b)
	master, _ := ipvs.LocalDaemons()
	out, err := listen([4]byte{}, 0)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	w := connsync.Writer{ID: byte(master.ID)}
	m := connsync.Entries(manyEntries(1), 1)
	w.Add(m.Next())
	message, buf := w.Message(), make([]byte, 0, 64<<10)
	for b.Loop() {
		b.StopTimer()
		for range n {
			if err := sendTo(out, master.Port, message); err != nil {
				b.Fatal(err)
			}
		}
		b.StartTimer()
		for got := 0; got < n; {
			_, count, err := s.Read(buf)
			if err != nil {
				b.Fatal(err)
			}
			got += count
		}
	}
	b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "conns/s")
}
