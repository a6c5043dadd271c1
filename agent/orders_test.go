package agent

import (
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/storage"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/node"
)

// TestOrdersWithoutQuorum: what an operator has said of a real server stays on a director's disk
// while nobody can say what a majority knows, and follows it afterwards.
func TestOrdersWithoutQuorum(t *testing.T) {
	dir := t.TempDir() + "/d1"
	mem := newMemStorage()
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
		Storage: mem,
		Now:     time.Now()}); err != nil {
		t.Fatal(err)
	}
	s, err := newServer(Config{StateDir: dir, Storage: mem})
	if err != nil {
		t.Fatal(err)
	}
	st, err := mem.Open(storage.Config{Dir: dir, Self: s.self.ID().Self(), Roster: func(raftstore.Roster) {}})
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	list := []node.ServerOrder{{Server: "10.0.0.11:80", Mode: "drain", By: "root@d1"}}
	if _, err := s.self.Gens.SaveOrders(list); err != nil {
		t.Fatal(err)
	}
	mem.down = true
	if changed, err := s.overrides.SaveServers(t.Context(), st); changed || err == nil {
		t.Errorf("without quorum: changed %v, %v", changed, err)
	}
	if kept, err := s.self.Gens.Orders(); err != nil || len(kept) != 1 {
		t.Errorf("the order is lost: %v, %v", kept, err)
	}
	mem.down = false
	if _, err := st.Txn(t.Context(),
		cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyOrders, Value: []byte("[]")}}}); err != nil {
		t.Fatal(err)
	}
	if changed, err := s.overrides.SaveServers(t.Context(), st); !changed || err != nil {
		t.Errorf("with quorum: changed %v, %v", changed, err)
	}
}
