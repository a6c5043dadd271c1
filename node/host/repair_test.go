package host

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/rtnetlink"
	"quorate/sim/wire"
)

// TestRepair: an address that somebody deletes by hand is back within milliseconds of the kernel's
// word of it, in both families, and a client that asks every two milliseconds hardly sees that. The
// bounds apply to quantiles of seven rounds: a worker that only polled would miss them in most.
func TestRepair(t *testing.T) {
	if !hosttest.AloneInNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	hosttest.AddIP(t, br, "10.9.0.9/24")
	conf := filepath.Join(t.TempDir(), "conf")
	hosttest.Must(t, os.WriteFile(conf,
		[]byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n version 3\n advert_int 0.2\n virtual_ipaddress {\n 10.9.0.100\n }\n"+
			" virtual_ipaddress_excluded {\n 2001:db8::100\n }\n}\n"), 0o600))
	d := startDirector(t, "o", "10.9.0.1/24,2001:db8::1/64", conf)
	ns, err := netns.GetFromPid(d.cmd.Process.Pid)
	hosttest.Must(t, err)
	defer func() { _ = ns.Close() }()
	changes, done := make(chan netlink.AddrUpdate, 64), make(chan struct{})
	hosttest.Must(t, netlink.AddrSubscribeWithOptions(changes, done,
		netlink.AddrSubscribeOptions{Namespace: &ns, ListExisting: true}))
	defer close(done)
	// back waits until an address is added; with deleted, after it was deleted.
	back := func(vip string, deleted bool) {
		t.Helper()
		for end := time.After(40 * time.Second); ; {
			select {
			case u := <-changes:
				switch here := u.LinkAddress.IP.String() == vip; {
				case here && u.NewAddr && !deleted:
					return
				case here && !u.NewAddr:
					deleted = false
				}
			case <-end:
				t.Fatalf("%s is not there\n%s", vip, d.log)
			}
		}
	}
	remove := func(vip string) {
		t.Helper()
		d.remove(t, vip+map[bool]string{true: "/128", false: "/32"}[strings.Contains(vip, ":")])
	}
	// A moment after it appeared, see TestDeletedUnseen.
	back("10.9.0.100", false)
	time.Sleep(rtnetlink.LinkPause / 3)
	remove("10.9.0.100")
	back("10.9.0.100", true)
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return d.holds("10.9.0.100") && d.holds("2001:db8::100") },
		d.log.String)

	client, err := net.ListenPacket("ip4:icmp", "10.9.0.9")
	hosttest.Must(t, err)
	answers := make(chan time.Time, 1<<16)
	go func() {
		b := make([]byte, 2000)
		for {
			if _, _, err := client.ReadFrom(b); err != nil {
				close(answers)
				return
			}
			answers <- time.Now()
		}
	}()
	go func() {
		for seq := uint16(1); ; seq++ {
			ask := wire.EchoMessage(wire.Echo{Type: wire.EchoRequest, ID: 7, Seq: seq}, false)
			if _, err := client.WriteTo(ask, &net.IPAddr{IP: net.IPv4(10, 9, 0, 100)}); err != nil {
				return
			}
			time.Sleep(2 * time.Millisecond)
		}
	}()
	defer func() { _ = client.Close() }()

	measure := func(vip string) error {
		var took, pause []time.Duration
		for range 7 {
			for last := <-answers; time.Since(last) > 5*time.Millisecond; last = <-answers { // those of now
			}
			deleted := time.Now()
			remove(vip)
			back(vip, true)
			took = append(took, time.Since(deleted))
			last, longest := deleted, time.Duration(0)
			for last.Before(deleted.Add(100 * time.Millisecond)) {
				select {
				case at := <-answers:
					last, longest = at, max(longest, at.Sub(last))
				case <-time.After(20 * time.Second):
					t.Fatalf("no answer\n%s", d.log)
				}
			}
			pause = append(pause, longest)
		}
		slices.Sort(took)
		slices.Sort(pause)
		t.Logf("%s: back after %v, a client's pause %v", vip, took, pause)
		if took[1] > 20*time.Millisecond || pause[1] > 40*time.Millisecond || took[3] > 250*time.Millisecond {
			return fmt.Errorf("%s: back after %v, a client's pause %v\n%s", vip, took, pause, d.log)
		}
		return nil
	}
	for _, vip := range []string{"10.9.0.100", "2001:db8::100"} {
		testenv.Measure(t, 20*time.Millisecond, func() error { return measure(vip) })
	}
}
