package events

import (
	"context"
	"testing"

	"quorate/api"
)

// A client that does not read keeps nobody waiting, and costs a bounded queue.
func TestWatchersAreBounded(t *testing.T) {
	var w watchers
	asking := make(chan context.Context, 9)
	ask := func(ctx context.Context, _ chan<- struct{}) { asking <- ctx }
	slow := w.join(ask, "root")
	for range maxWatchers - 1 {
		if w.join(ask, "alice") == nil {
			t.Fatal("refused too early")
		}
	}
	if w.join(ask, "alice") != nil {
		t.Error("no end of watchers")
	}
	if w.join(ask, "root") == nil || w.join(ask, "bob") == nil || len(w.all) != maxWatchers {
		t.Errorf("who has all keeps others out; there are %d", len(w.all))
	}
	for range watcherQueue + 1 {
		w.tell(api.News{Node: "d1"})
	}
	n := 0
	for range slow {
		n++
	}
	if n != watcherQueue {
		t.Errorf("%d events waited", n)
	}
	if ctx := <-asking; ctx.Err() == nil {
		t.Error("the directors are asked although nobody watches")
	}
	if len(asking) > 0 {
		t.Error("they were asked twice")
	}
}
