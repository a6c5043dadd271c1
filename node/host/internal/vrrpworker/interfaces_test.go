package vrrpworker

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/report"
	"quorate/node/host/rtnetlink"
)

// linkLog is a machine that records its link events.
type linkLog struct {
	stepLog
	links []node.Link
}

func (m *linkLog) Step(_ time.Duration, ev node.Event) {
	if l, ok := ev.(node.Link); ok {
		m.links = append(m.links, l)
	}
}

func linkWorker(t *testing.T) (*worker, *linkLog) {
	t.Helper()
	links, err := rtnetlink.NewLinks(slog.Default(), func(rtnetlink.LinkNews) {})
	hosttest.Must(t, err)
	m := &linkLog{}
	w := testWorker(m, nil)
	w.links, w.report, w.cfg.Log = links, report.New(slog.Default(), "d1", "vrrp", nil), slog.Default()
	return w, m
}

func readingOf(l node.Link) rtnetlink.LinkNews {
	return rtnetlink.LinkNews{Link: l, Index: 7, Began: time.Now(), Settled: func() bool { return true }}
}

// A reading of a half-created virtual interface can arrive after the installer's result. It must not
// put the instance into FAULT.
func TestReadingOvertakenByVMACResult(t *testing.T) {
	w, m := linkWorker(t)
	w.vmacs.set([]node.VMAC{{Name: "vrrp.51", Parent: "eth0"}})
	down := node.Link{Name: "vrrp.51", Exists: true}
	stale := readingOf(down)
	stale.Began = stale.Began.Add(-time.Millisecond)
	w.Input(rtnetlink.VMACResult{Name: "vrrp.51"})
	if w.Input(stale); len(m.links) != 0 {
		t.Fatalf("the machine got the stale reading: %+v", m.links)
	}
	if w.Input(readingOf(down)); len(m.links) != 1 {
		t.Fatalf("after a current reading, the machine has %+v", m.links)
	}
}

// If duplicate address detection ends while the installer is busy, the machine must not see an
// interface whose link-local address is neither tentative nor usable.
func TestDADEndsDuringInstall(t *testing.T) {
	w, m := linkWorker(t)
	link := node.Link{Name: "eth0", Exists: true, Up: true, Trying: true}
	w.Input(readingOf(link))
	link.Trying, link.Addrs6 = false, []netip.Prefix{netip.MustParsePrefix("fe80::1/64")}
	busy := readingOf(link)
	busy.Settled = func() bool { return false }
	w.Input(busy)
	w.Input(readingOf(link))
	for _, l := range m.links {
		if !l.Trying && len(l.Addrs6) == 0 {
			t.Errorf("the machine saw no link-local address: %+v", l)
		}
	}
	if last := m.links[len(m.links)-1]; last.Trying {
		t.Errorf("the address is still tentative: %+v", last)
	}
}
