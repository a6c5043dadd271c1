package lab_test

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

func eachProtocol(t *testing.T, test func(*site, lab.Client)) {
	for _, p := range protocols {
		t.Run(string(p), func(t *testing.T) {
			s := newSite(t, "rs1", "rs2", "c1")
			s.must(errors.Join(lab.AcceptDirect(s.Host("rs1"), vip), lab.AcceptDirect(s.Host("rs2"), vip)))
			s.sendTo("rs1")
			test(s, s.client("c1", p, vip))
		})
	}
}

// sendTo routes the client's packets for the VIP to a server, as a director would.
func (s *site) sendTo(server string) {
	s.must(s.Host("c1").Do(func() error {
		return netlink.RouteReplace(&netlink.Route{Dst: netlink.NewIPNet(vip.AsSlice()),
			Gw: s.Host(server).Addr().AsSlice()})
	}))
}

func TestMovedConnectionsBreak(t *testing.T) {
	eachProtocol(t, func(s *site, client lab.Client) {
		conns, err := client.OpenMany(s.Context(), 20)
		s.must(err)
		defer conns.Close()
		s.sendTo("rs2")
		want := map[lab.Protocol]error{lab.TCP: syscall.ECONNRESET, lab.UDP: lab.ErrServerChanged}[client.Protocol]
		if broken, why := conns.Ask(); broken != len(conns) || !errors.Is(why, want) {
			s.Errorf("%d of %d broke: %v", broken, len(conns), why)
		}
		if e := client.Ask(s.Context()); e.Err != nil || e.Server != "rs2" {
			s.Errorf("a new request: %+v", e)
		}
		s.sendTo("rs1")
		if conns[0].Ask() == nil {
			s.Error("a broken connection has recovered")
		}
		if h := conns[0].History(); len(h) != 2 || h[0].Server != "rs1" || h[1].Err == nil || h[1].Sent.Before(h[0].Done) {
			s.Errorf("history: %+v", h)
		}
	})
}

// An outage costs new requests, and only delays a long-lived connection.
func TestOutageIsRecorded(t *testing.T) {
	eachProtocol(t, func(s *site, client lab.Client) {
		const interval = 20 * time.Millisecond
		conn, err := client.Open(s.Context())
		s.must(err)
		defer conn.Close()
		s.must(s.Host("rs1").Forward(false))
		asked := make(chan error, 1)
		go func() { asked <- conn.Ask() }()
		client.Timeout = 300 * time.Millisecond
		load := client.Load(s.Context(), interval)
		defer load.Stop()
		seen := func() lab.Summary { return lab.Summarize(load.Since(time.Time{}), interval) }
		poll.Eventually(s, "three lost requests", poll.True(func() bool { return seen().Lost >= 3 }))
		repaired := time.Now()
		s.must(s.Host("rs1").Forward(true))
		poll.Eventually(s, "an answer", poll.True(func() bool { return seen().Recovered.After(repaired) }))
		if err := <-asked; err != nil || conn.Last().Done.Before(repaired) {
			s.Errorf("the long-lived connection: %+v", conn.Last())
		}
		if got := lab.Summarize(load.Stop(), interval); got.Gap == 0 || got.Served["rs1"]+got.Lost != got.Sent {
			s.Errorf("%+v", got)
		}
	})
}

func TestSourcesTakeTurns(t *testing.T) {
	testenv.Slow(t) // IPv6 may be off on a contributor's machine
	eachProtocol(t, func(s *site, client lab.Client) {
		for host, addrs := range map[string][]string{"rs1": {"fd00::1", "fd00::100"}, "c1": {"fd00::2", "fd00::3"}} {
			h := s.Host(host)
			s.must(errors.Join(h.Sysctl("net.ipv6.conf.eth0.accept_dad", "0"),
				h.Sysctl("net.ipv6.conf.all.disable_ipv6", "0"),
				h.AddAddress("eth0", addrs[0]+"/64"), h.AddAddress("eth0", addrs[1]+"/64")))
		}
		client.To = netip.MustParseAddrPort("[fd00::100]:80")
		client.From = []netip.Addr{netip.MustParseAddr("fd00::2"), netip.MustParseAddr("fd00::3")}
		var conns lab.Conns
		poll.Eventually(s, "the addresses are usable", func() (err error) {
			conns, err = client.OpenMany(s.Context(), 4)
			return err
		})
		defer conns.Close()
		for i, c := range conns {
			if from := netip.MustParseAddrPort(c.LocalAddr().String()); from.Addr() != client.From[i%2] {
				s.Errorf("connection %d is from %v", i, from)
			}
		}
	})
}
