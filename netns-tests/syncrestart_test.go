package netnstests

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
)

// readBy returns how many bytes a process has read from files, such as the kernel's list of connections.
func (s *syncSite) readBy(pid int) (bytes int) {
	s.Helper()
	_, err := fmt.Sscanf(string(readFile(s.TB, fmt.Sprintf("/proc/%d/io", pid))), "rchar: %d", &bytes)
	s.check(err)
	return bytes
}

// A restart loses no report, so it needs no scan. Each time, connections open while the worker is down or stopped.
func TestSyncOfLargeTableRestarts(t *testing.T) {
	inSyncSite(t, false, func(s *syncSite) {
		const meanwhile, bytesPerLine = 200, 70
		idle, conns := s.open("idle"), testenv.SoakSize(32_000, 200_000)
		inSync := func(limit time.Duration) {
			s.Helper()
			s.eventually(limit, "both are in sync", func() string {
				time.Sleep(time.Second) // the guest has one CPU
				if r := s.tryCtl("d1", "sync", "status"); strings.Count(r.out, " in sync\n") != 2 {
					return r.String()
				}
				return ""
			})
		}
		s.handshakes(conns)
		inSync(5 * time.Minute)
		restart := func(worker string) func() {
			return func() {
				pid := s.worker("d1", worker, nil)
				s.check(syscall.Kill(pid, syscall.SIGKILL))
				s.worker("d1", worker, map[int]bool{pid: true})
			}
		}
		for k, c := range []struct {
			what, stopped string
			do            func()
		}{
			{"an upgrade", "cluster", func() { s.check(s.director("d1").Upgrade(s.ctx)) }},
			{"an upgrade of the backup", "", func() { s.check(s.director("d2").Upgrade(s.ctx)) }},
			{"the checker worker's death", "checker", restart("checker")},
			{"the cluster worker's death", "cluster", restart("cluster")},
		} {
			time.Sleep(3 * time.Second) // the table has settled
			checker := s.worker("d1", "checker", nil)
			read := s.readBy(checker)
			if c.stopped != "" {
				s.check(syscall.Kill(s.worker("d1", c.stopped, nil), syscall.SIGSTOP))
			}
			s.sendRawFrom(conns+k*meanwhile, meanwhile, unix.IPPROTO_TCP, 84, tcpSegment(0x02), tcpSegment(0x10))
			began := time.Now()
			c.do()
			inSync(time.Minute)
			took := time.Since(began)
			if now := s.worker("d1", "checker", nil); now != checker {
				checker, read = now, 0
			}
			own, _ := s.counters("d1", "-t", 84)
			copied, _ := s.counters("d2", "-t", 84)
			read = s.readBy(checker) - read
			s.Logf("in sync %v after %s, with %d connections; %d kB read", took.Round(100*time.Millisecond), c.what, own, read>>10)
			if own < conns+(k+1)*meanwhile || copied != own || read > conns*bytesPerLine {
				s.Errorf("after %s: the backup's kernel has %d of %d connections", c.what, copied, own)
			}
		}
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2")
		s.survive("power loss", idle)
	})
}
