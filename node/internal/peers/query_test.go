package peers

import (
	"net/netip"
	"testing"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// A reply goes to the check that asked, and nowhere once that check has asked again or ended.
func TestRepliesAreRoutedByID(t *testing.T) {
	var last event.PeerQuery
	v := NewView(func(a event.Action) { last = a.(event.PeerQuery) })
	v.Members = Members{{Name: "d2", Host: netip.MustParseAddr("10.0.0.2")}}
	vip := netip.MustParseAddr("10.0.0.100")
	a, b := v.Add(vrrp.New(vrrp.Config{})), v.Add(vrrp.New(vrrp.Config{}))
	reply := func(id uint64) []Found {
		v.Reply(time.Second, event.PeerReply{ID: id, From: "d2"})
		return v.Ready()
	}

	a.Audit(0, vip, false)
	old := last.ID
	b.Audit(0, vip, false)
	if found := reply(old); len(found) != 1 || found[0].Instance != a {
		t.Errorf("the reply to the first instance gave %v", found)
	}
	for range 1000 {
		a.Audit(0, vip, false)
	}
	if found := reply(old); len(found) != 0 || len(v.pending) != 2 {
		t.Errorf("the reply to a superseded query gave %v, and %d queries are open", found, len(v.pending))
	}
	a.RequestLease(0)
	if found := reply(last.ID); len(found) != 0 {
		t.Errorf("the reply to another kind of query gave %v", found)
	}
	a.Close()
	b.Close()
	if len(v.pending) != 0 {
		t.Errorf("%d queries are open after Close", len(v.pending))
	}
}
