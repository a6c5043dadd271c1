package events

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/journal"
	"quorate/cluster"
	"quorate/node"
)

type flushHook struct {
	*httptest.ResponseRecorder
	flushed func()
}

func (w flushHook) Flush() { w.flushed() }

// An event that happens right after a watch has begun is delivered, even if the director's journal
// is slow to be followed.
func TestWatchHasNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := &identity.Identity{ID: 1, Name: "d1", Dir: t.TempDir()}
		id.Roster.Members = []cluster.Member{{ID: 1, Name: "d1"}}
		slowSelf := func() *identity.Identity {
			time.Sleep(100 * time.Millisecond)
			return id
		}
		own := journal.New("d1", time.Now)
		f := New(&fleet.Members{Self: slowSelf, Trust: identity.NewTrust(id), Now: time.Now}, own,
			func(*http.Request, string) string { return "alice" })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		serve, err := f.Events(httptest.NewRequestWithContext(ctx, http.MethodGet, "/?watch=true", nil))
		if err != nil {
			t.Fatal(err)
		}
		w := flushHook{httptest.NewRecorder(), sync.OnceFunc(func() {
			own.Add(node.Entry{Time: time.Now(), Event: node.EventVRRPMaster})
		})}
		serve.(func(http.ResponseWriter))(w)
		if n := strings.Count(w.Body.String(), string(node.EventVRRPMaster)); n != 1 {
			t.Errorf("the event was sent %d times:\n%s", n, w.Body)
		}
	})
}
