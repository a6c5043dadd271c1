package netnstests

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// beginDraining returns four connections to d1, once both paths to it have passed their test.
func (s *waitingSite) beginDraining() []net.Conn {
	s.Helper()
	s.begin()
	conns := s.wait(localPort, "d1")
	s.eventually(20*time.Second, "no connection would break", func() string {
		r := s.tryCtl("d2", "drain", "d1")
		return either(r.code == 2 && !strings.Contains(r.err, "breaks"), "", r.String())
	})
	return conns
}

// drainInBackground runs clusterctl drain on d1.
func (s *waitingSite) drainInBackground(flags ...string) <-chan result {
	ended := make(chan result, 1)
	d := s.director("d1")
	go func() {
		var out, errOut strings.Builder
		code, _ := d.CtlTo(s.ctx, &out, &errOut, append([]string{"drain", "d1", "--yes"}, flags...)...)
		ended <- result{code, out.String(), errOut.String()}
	}()
	return ended
}

// With drain_connections, clusterctl drain returns only when the director may be stopped.
func TestDrainCommandWaits(t *testing.T) {
	t.Parallel()
	const four = "d1 is finishing 4 connections to VI_A, VI_B"
	t.Run("last connection", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: " drain_connections 300\n"}, onRaft)
		conns := s.beginDraining()
		s.prints("d2", "drain d1 --yes --timeout 5s", 9, four, "do not stop the director yet")
		s.prints("d2", "status", 0, "HEALTHY", four)
		if want := `quorate_draining_connections{vrrp_instance="VI_A"} 2`; !strings.Contains(s.ownMetrics("d1"), want) {
			t.Errorf("the metrics lack %s", want)
		}
		ended := s.drainInBackground()
		time.Sleep(time.Second)
		s.signal(syscall.SIGKILL, s.worker("d1", "checker", nil))
		time.Sleep(2 * time.Second)
		s.check(s.director("d1").Upgrade(s.ctx))
		select {
		case r := <-ended:
			t.Fatalf("drain has returned with open connections: %v", r)
		case <-time.After(12 * time.Second): // longer than a missing report is excused
		}
		s.survive("a crash and an upgrade", conns, "d1")
		for _, c := range conns {
			s.check(c.Close())
		}
		select {
		case r := <-ended:
			bad := r.mismatch([]string{four, "keepalive_time", "d1 has no connection to VI_B left"})
			if bad != "" || r.code != 0 {
				t.Errorf("%s: %v", bad, r)
			}
		case <-time.After(10 * time.Second * patience):
			t.Fatal("drain goes on waiting")
		}
	})
	t.Run("no connection", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: " drain_connections 300\n"}, onRaft)
		for _, c := range s.beginDraining() {
			s.check(c.Close())
		}
		s.prints("d2", "drain d1 --yes --timeout 8s", 0, "d1 has no connection to VI_A left")
	})
	t.Run("undrain", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: " drain_connections 300\n"}, onRaft)
		conns := s.beginDraining()
		ended := s.drainInBackground()
		s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY", four)
		time.Sleep(2 * time.Second) // the command sees the move too
		s.ctl("d2", "undrain", "d1")
		r := <-ended
		if bad := r.mismatch([]string{"moved from d1 to d2", "do not stop d1", "d1 is no longer drained"}); bad != "" ||
			r.code != 1 {
			t.Errorf("%s: %v", bad, r)
		}
		s.survive("an undrain", conns, "d1")
	})
	t.Run("obstacle", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: " release_clients on\n @d1 drain_connections 300\n"}, onRaft)
		s.begin()
		s.wait(localPort, "d1")
		const why = "d2 does not apply drain_connections to the VIP"
		s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY",
			"a move to d2 would break the connections of VI_A, VI_B: "+why)
		time.Sleep(knownAfter)
		s.prints("d2", "drain d1 --yes", 0, "2 connections to VI_A on d1 were reset: "+why,
			"warning: the move breaks 4 connections to VI_A, VI_B on d1 in spite of drain_connections: "+why)
	})
	t.Run("deadline", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: " drain_connections 8\n"}, onRaft)
		s.beginDraining()
		s.prints("d2", "failover VI_A --yes", 0, "d1 is finishing 2 connections to VI_A")
		const reset = " on d1 were reset: the time of drain_connections is up"
		s.prints("d1", "drain --local --yes", 0, "2 connections to VI_A"+reset, "2 connections to VI_B"+reset)
		s.wait(localPort, "d2")
		s.prints("d1", "undrain --local", 0, "d2 is finishing 2 connections to VI_B")
	})
}
