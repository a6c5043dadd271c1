package netnstests

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// VRRP version 2 ignores accept in strict mode, so the owner drops its clients' packets, as keepalived does. check
// and status say so, and both remedies work.
func TestStrictModeDropsClients(t *testing.T) {
	t.Parallel()
	const strict = "global_defs {\n vrrp_strict\n}\n"
	accepting := strings.Replace(pairConf, "interface eth0", "interface eth0\n    accept", 1)
	site := func(t *testing.T) (w *world, connects func() string) {
		t.Parallel()
		w = newWorld(t, "d1", "d2")
		ln, err := w.lab.Host("d1").Listen("tcp4", ":80")
		w.check(err)
		w.Cleanup(func() { _ = ln.Close() })
		return w, func() string {
			err := w.lab.Host("d2").Do(func() error {
				dialer := net.Dialer{Timeout: 2 * time.Second}
				c, err := dialer.DialContext(t.Context(), "tcp4", netip.AddrPortFrom(vip, 80).String())
				if err != nil {
					return err
				}
				return c.Close()
			})
			if err != nil {
				return err.Error()
			}
			return ""
		}
	}
	dropsClients := func(w *world, connects func() string) {
		w.owned(15*time.Second, "d1", vip, "d1")
		if connects() == "" {
			w.Error("a client connects to the VIP")
		}
	}
	t.Run("keepalived", func(t *testing.T) {
		w, connects := site(t)
		w.keepalived("d1", w.write("d1.conf", strict+accepting))
		dropsClients(w, connects)
	})
	t.Run("clusterd", func(t *testing.T) {
		w, connects := site(t)
		w.startFromFile("d1", w.write("d1.conf", strict+accepting))
		dropsClients(w, connects)
		w.prints("d1", "check d1.conf --node d1", 0, "drops all packets", "ignores accept")
		w.prints("d1", "status", 0, "DEGRADED", "drops all packets", "delete vrrp_strict", "version 3")
		for _, remedy := range []string{accepting, strict + strings.Replace(accepting, "accept", "accept\n    version 3", 1)} {
			w.write("d1.conf", remedy)
			w.reload("d1")
			w.comesToPrint(15*time.Second, "d1", "status", "HEALTHY", "!drops all packets")
			w.eventually(15*time.Second, "a client connects", connects)

			w.write("d1.conf", strict+pairConf) // a gateway address needs no accept
			w.reload("d1")
			w.comesToPrint(15*time.Second, "d1", "status", "HEALTHY", "drops all packets", "no_accept")
		}
	})
}
