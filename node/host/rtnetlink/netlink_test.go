package rtnetlink

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/node/host/hosttest"
	"quorate/node/netstate"
)

// A new label removes a VIP and adds it again. Addresses that were read in between must not count as
// settled when a reading of the links alone repeats them: the VIP would seem removed by another program.
func TestRepeatedAddressesStayUnsettled(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	lo, err := netlink.LinkByName("lo") // unlike a new link, it does not change by itself
	hosttest.Must(t, err)
	var news []LinkNews
	l, err := NewLinks(slog.Default(), func(n LinkNews) { news = append(news, n) })
	hosttest.Must(t, err)
	defer l.h.Close()
	changes := 0
	l.Since = func() func() bool {
		before := changes
		return func() bool { return changes == before }
	}
	last := map[string]LinkNews{}
	read := func(full bool) []LinkNews {
		news = nil
		hosttest.Must(t, l.read(last, full))
		return news
	}
	l.Watch("lo")
	read(true)
	vip := netip.MustParsePrefix("10.9.0.100/32")
	hosttest.AddIP(t, lo, vip.String())
	changes++

	l.Watch("lo")
	if got := read(false); len(got) != 0 {
		t.Errorf("Watch was answered with outdated addresses: %+v", got)
	}
	hosttest.Must(t, netlink.LinkSetHardwareAddr(lo, []byte{2, 0, 0, 0, 0, 9}))
	if got := read(false); len(got) != 1 || got[0].Settled() {
		t.Errorf("after a change of the link: %+v, want one unsettled reading", got)
	}
	if got := read(true); len(got) != 1 || !got[0].Settled() || !slices.Contains(got[0].Link.Addrs, vip) {
		t.Errorf("got %+v, want one settled reading with %v", got, vip)
	}
}

// Routes are verified after every reading of an interface, which must not invalidate that of the next one.
func TestOnlyAddressChangesUnsettle(t *testing.T) {
	q := &Installer{slots: map[HostAddress]*slot{}}
	settled := q.Since()
	q.Change(Change{Op: &netstate.Op{Thing: netstate.Thing{Route: &config.Route{Text: "10.30.0.0/16"}}, Look: true}})
	if !settled() {
		t.Error("unsettled by a queued route")
	}
	if q.nextOps(); !settled() {
		t.Error("unsettled by a route in progress")
	}
	vip := config.Address{Prefix: netip.MustParsePrefix("10.9.0.100/32")}
	q.Change(Change{Op: &netstate.Op{Thing: netstate.Thing{Dev: "lo", Address: vip}}})
	if settled() || q.Since()() {
		t.Error("settled with a queued address")
	}
	if q.nextOps(); q.Since()() {
		t.Error("settled with an address in progress")
	}
}
