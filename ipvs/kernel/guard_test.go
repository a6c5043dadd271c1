package kernel

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
)

// TestGuard has somebody who is not root send to the daemons' ports, in a network namespace of its
// own.
func TestGuard(t *testing.T) {
	withFirewall(t)
	master, backup := ipvs.LocalDaemons()
	for _, d := range []struct {
		Addr [4]byte
		Port int
	}{{syncGroup, master.Port}, {syncGroup, backup.Port},
		{kickService.Addr().As4(), int(kickService.Port())}} {
		in, err := listen(d.Addr, d.Port)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = in.Close() }()
		arrives := func(uid int) bool {
			t.Helper()
			before, err := unix.SetfsuidRetUid(uid) // what a socket is made with counts
			if err != nil {
				t.Fatal(err)
			}
			out, err := listen([4]byte{}, 0)
			if _, back := unix.SetfsuidRetUid(before); err != nil || back != nil {
				t.Fatal(errors.Join(err, back))
			}
			defer func() { _ = out.Close() }()
			sent := writeTo(out, d.Addr, d.Port, []byte("hello"))
			alone := writeTo(out, [4]byte{127, 0, 0, 1}, d.Port, nil)
			if d.Addr == syncGroup && (sent == nil) != (alone == nil) {
				t.Errorf("to the group: %v, to one address: %v", sent, alone)
			}
			if err := in.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
				t.Fatal(err)
			}
			_, err = in.Read(make([]byte, 8))
			if (err == nil) != (sent == nil) {
				t.Fatalf("sent: %v, received: %v", sent, err)
			}
			return err == nil
		}
		if !arrives(65534) {
			t.Fatalf("nobody cannot send to port %d without the rule", d.Port)
		}
		for range 2 { // again: as the next process does
			if err := guard(); err != nil {
				t.Fatal(err)
			}
		}
		if arrives(65534) {
			t.Errorf("nobody can send to port %d", d.Port)
		}
		if !arrives(0) {
			t.Errorf("root cannot send to port %d", d.Port)
		}
		if err := RemoveSync(ipvstest.New(nil)); err != nil {
			t.Error(err)
		}
		if !arrives(65534) {
			t.Errorf("the rule for port %d is left", d.Port)
		}
	}
}

// sendTo sends as a daemon does.
func sendTo(f *os.File, port int, b []byte) error { return writeTo(f, syncGroup, port, b) }

func writeTo(f *os.File, addr [4]byte, port int, b []byte) (failed error) {
	raw, err := f.SyscallConn()
	return errors.Join(err, raw.Control(func(fd uintptr) {
		failed = unix.Sendto(int(fd), b, 0, &unix.SockaddrInet4{Addr: addr, Port: port})
	}), failed)
}

// TestGuardOfLoopback: whichever hook the kernel has, only root reaches the sockets of a Sync.
func TestGuardOfLoopback(t *testing.T) {
	withFirewall(t)
	s, err := openSync()
	if err != nil || s.Unguarded != nil {
		t.Fatal(err, s.Unguarded)
	}
	defer func() { _ = s.Close() }()
	master, backup := ipvs.LocalDaemons()
	for _, c := range []struct {
		to     *os.File
		addr   [4]byte
		port   int
		byRoot bool
	}{{s.reports, syncGroup, master.Port, true}, {s.out, syncGroup, backup.Port, true}, {s.out, [4]byte{127, 0, 0, 1}, backup.Port, false}} {
		for _, uid := range []int{65534, 0} {
			before, _ := unix.SetfsuidRetUid(uid)
			out, err := listen([4]byte{}, 0)
			if _, back := unix.SetfsuidRetUid(before); err != nil || back != nil {
				t.Fatal(errors.Join(err, back))
			}
			_ = writeTo(out, c.addr, c.port, []byte("hello")) // only the output hook reports a drop
			_ = out.Close()
			time.Sleep(50 * time.Millisecond)
			err = control(c.to, func(fd int) error {
				_, _, err := unix.Recvfrom(fd, make([]byte, 8), unix.MSG_DONTWAIT)
				return err
			})
			if want := uid == 0 && c.byRoot; (err == nil) != want {
				t.Errorf("user %d to %v port %d: received: %v, want success: %v", uid, c.addr, c.port, err, want)
			}
		}
	}
}
