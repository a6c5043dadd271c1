package supervisor

import (
	"testing"
)

// However long a worker stays dormant, its queue has room and holds the newest messages.
func TestBacklogKeepsNewest(t *testing.T) {
	w := &watchdog{WatchConfig: WatchConfig{Pairs: [][2]string{{"vrrp", "cluster"}},
		Workers: []Worker{{Name: "vrrp"}, {Name: "cluster", Demand: make(chan struct{})}}}}
	if err := w.prepare(); err != nil {
		t.Fatal(err)
	}
	defer w.closePairs()
	open := func(name string) *Conn {
		c, err := OpenConn(w.find(name).conns[0].f)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	const total = 20000
	sender := open("vrrp")
	for id := uint64(1); id <= total; id++ {
		if err := sender.Send(Message{Kind: KindEntry, ID: id}); err != nil {
			t.Fatalf("message %d: %v", id, err)
		}
		if id%50 == 0 {
			w.trimBacklog(w.find("cluster"))
		}
	}
	receiver := open("cluster")
	first, err := receiver.Recv(t.Context())
	if rest := receiver.Drain(); err != nil || rest < 100 || first.ID+uint64(rest) != total {
		t.Errorf("the queue holds message %d and %d more: %v", first.ID, rest, err)
	}
}
