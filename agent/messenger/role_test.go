package messenger

import (
	"crypto/ed25519"
	"net"
	"testing"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/stream"
)

type statusStore struct {
	cluster.Store
	status cluster.Status
}

func (s statusStore) Status() cluster.Status { return s.status }

// The host of the other member of a pair, which has the lower ID, answers nothing.
func TestRoleInAPair(t *testing.T) {
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mute.Close() }()
	id := &identity.Identity{ID: 2, Name: "d2", Dir: t.TempDir(), Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	id.Roster.Members = []cluster.Member{{ID: 1, Name: "d1", Address: mute.Addr().String()}, id.Self()}
	members := &fleet.Members{Self: func() *identity.Identity { return id }, Trust: identity.NewTrust(id), Now: time.Now,
		Streams: stream.New(stream.Config{Self: id.ID}),
		Own:     func() api.NodeStatus { return api.NodeStatus{} }, Next: func(cluster.Member) string { return "" }}
	for name, c := range map[string]struct {
		status cluster.Status
		led    time.Duration // ago
		sends  bool
	}{
		"first look without quorum":  {cluster.Status{}, roleEvery, false},
		"second look without quorum": {cluster.Status{}, 2*roleEvery - 100*time.Millisecond, true},
		"the leader is still heard":  {cluster.Status{HasQuorum: true, Leader: 1, Unreached: []uint64{1}}, time.Minute, false},
		"etcd still lists it": {cluster.Status{HasQuorum: true, Leader: 1, Etcd: &cluster.EtcdStatus{}},
			2 * roleEvery, true},
	} {
		m := New(Config{Fleet: members, Store: func() cluster.Store { return statusStore{status: c.status} }})
		m.wanted.Store(true)
		m.led = time.Now().Add(-c.led)
		m.whole = m.led
		if got := m.role(t.Context()); got.sends != c.sends || got.sends && got.silent < c.led {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
