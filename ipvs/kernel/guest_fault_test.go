package kernel

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

const helperPath = "/proc/sys/kernel/modprobe"

func testMissing(t *testing.T) {
	helper, err := os.ReadFile(helperPath)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(helperPath, []byte("/bin/false\n"), 0); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := os.WriteFile(helperPath, helper, 0); err != nil {
			t.Fatal(err)
		}
	}()
	if _, err := Open(nil); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want ErrMissing", err)
	}
}

func testAutoload(t *testing.T) {
	if modules := read(t, "/proc/modules"); strings.Contains(modules, "ip_vs") {
		t.Fatal("ip_vs is loaded already")
	}
	b, err := Open(nil)
	if err != nil {
		t.Fatal(err)
	}
	if b.Name() != "netlink" {
		t.Errorf("root got %s", b.Name())
	}
	apply1(t, b, parse(t, "-A -t 10.0.0.1:80 -s wrr"))
	if modules := read(t, "/proc/modules"); !strings.Contains(modules, "ip_vs_wrr") {
		t.Errorf("the scheduler is not loaded:\n%s", modules)
	}
	flush(t)
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

// testNamespace proves that a backend stays in the namespace it was opened in, whichever thread
// uses it later.
func testNamespace(t *testing.T) {
	opened := make(chan ipvs.Backend)
	go func() {
		// The thread is not unlocked, so it ends with the goroutine and its namespace.
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			t.Error(err)
			opened <- nil
			return
		}
		b, err := OpenNetlink()
		if err != nil {
			t.Error(err)
			opened <- nil
			return
		}
		opened <- b
	}()
	b := <-opened
	if b == nil {
		return
	}
	want := parse(t, "-A -t 10.0.0.1:80 -s rr")
	apply1(t, b, want)
	if got := table(t, b); got.String() != want.String() {
		t.Errorf("in its namespace: %q", got)
	}
	if got := ipvsadm(t, "-Sn"); got != "" {
		t.Errorf("outside:\n%s", got)
	}
	if _, err := b.SetTimeouts(ipvs.Timeouts{TCP: 77 * time.Second}); err != nil {
		t.Error(err)
	}
	if inside, err := b.SetTimeouts(ipvs.Timeouts{}); err != nil || inside.TCP != 77*time.Second {
		t.Errorf("timeouts in its namespace: %v, %v", inside, err)
	}
	if got := ipvsadm(t, "-L", "--timeout"); got != "Timeout (tcp tcpfin udp): 900 120 300\n" {
		t.Errorf("outside: %s", got)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

// testLostAnswer proves that a request whose answer never comes ends, and that the next one is
// answered. A filter on the backend's socket loses everything that the kernel sends.
func testLostAnswer(t *testing.T) {
	n, err := openNetlink(300 * time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	drop := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0}
	if err := unix.SetsockoptSockFprog(n.c.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: 1, Filter: &drop}); err != nil {
		t.Fatal(err)
	}
	want := parse(t, "-A -t 10.0.0.1:80 -s rr")
	if err := n.Apply(ipvs.Plan(want, nil, nil)); !errors.Is(err, ErrTimeout) {
		t.Errorf("got %v, want ErrTimeout", err)
	}
	if err := unix.SetsockoptInt(n.c.fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0); err != nil {
		t.Fatal(err)
	}
	// What the kernel did without telling is no obstacle.
	if err := n.Apply(ipvs.Plan(want, nil, nil)); err != nil {
		t.Error(err)
	}
	if got := table(t, n); got.String() != want.String() {
		t.Errorf("got %q", got)
	}
	flush(t)
}

// testBatches proves that operations of which the kernel refuses many, in several batches, have the
// effect that they have one by one: an addition of what exists sets it, one that is refused keeps
// back its destinations only, and what follows on the same thing sees it.
func testBatches(t *testing.T, b ipvs.Backend) {
	defer flush(t)
	var before, want strings.Builder
	var bad []ipvs.Op
	for i := range 2 * batchSize {
		service := fmt.Sprintf("-t 10.0.%d.%d:80", i/200, i%200+1)
		fmt.Fprintf(&before, "-A %s -s rr\n-a %s -r 10.1.0.1:80 -m -w 1\n", service, service)
		fmt.Fprintf(&want, "-A %s -s wrr\n-a %s -r 10.1.0.1:80 -m -w 7\n", service, service)
	}
	apply1(t, b, parse(t, before.String()))
	ops := ipvs.Plan(parse(t, want.String()), nil, nil) // as if nothing were there
	for k, op := range ipvs.Plan(parse(t,
		"-A -t 10.9.9.9:80 -s nosuch\n-a -t 10.9.9.9:80 -r 10.1.0.1:80 -m -w 1"), nil, nil) {
		ops = slices.Insert(ops, 3+k, op)
		bad = append(bad, op)
	}
	last := ops[len(ops)-1]
	last.Kind = ipvs.DeleteDestination
	again := ops[len(ops)-1]
	again.Destination.Weight = 9
	ops = append(ops, last, again)
	var refused ipvs.Refused
	if err := b.Apply(ops); !errors.As(err, &refused) || len(refused) != 1 || refused[0].Op != bad[0] {
		t.Errorf("got %v, want %s refused", err, bad[0])
	}
	text := strings.TrimSuffix(want.String(), "7\n") + "9\n"
	if got, want := ipvsadm(t, "-Sn"), parse(t, text).String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
