package raftstore

import (
	"sync"
	"testing"
	"time"
)

// TestUnreachedWhileGreeted reads a peer's state while the peer connects to us. It needs the race
// detector to find unlocked access.
func TestUnreachedWhileGreeted(t *testing.T) {
	p := &peer{link: link{why: "connection refused", known: time.Now().Add(-2 * unreachedAfter)}}
	tr := &transport{peers: map[uint64]*peer{2: p}}
	if !tr.unreached(2) {
		t.Error("a peer that has been down for long is not reported")
	}
	var wg sync.WaitGroup
	wg.Go(func() { p.greeted(1, "") })
	wg.Go(func() { tr.unreached(2) })
	wg.Wait()
	if tr.unreached(2) {
		t.Error("a peer that has just connected to us is reported as unreachable")
	}
}
