package messenger

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/agent/alert"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/cluster"
	"quorate/node"
)

// A director that stops right after it has heard of a sent alert saves it, and tells the others after its restart.
// Otherwise a rolling upgrade could lose the record everywhere, and the alert would be opened twice.
func TestRecordSurvivesQuickRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func(during func(*Messenger)) (published string) {
			m := New(Config{Dir: dir, Log: slog.New(slog.DiscardHandler), Finding: func(node.Condition) {},
				Store:   func() cluster.Store { return nil },
				Fleet:   &fleet.Members{Now: time.Now, Self: func() *identity.Identity { return &identity.Identity{Name: "d1"} }},
				Publish: func(b []byte) error { published += string(b); return nil }})
			ctx, stop := context.WithCancel(t.Context())
			go m.Run(ctx)
			during(m)
			synctest.Wait()
			stop()
			synctest.Wait()
			return published
		}
		run(func(m *Messenger) {
			if err := m.Hear(cluster.JSON([]alert.Told{{Alert: alert.Alert{Key: "the key"}, At: time.Now()}})); err != nil {
				t.Error(err)
			}
		})
		restartAfter := func(age time.Duration) string {
			if err := os.Chtimes(filepath.Join(dir, fileName), time.Time{}, time.Now().Add(-age)); err != nil {
				t.Fatal(err)
			}
			return run(func(*Messenger) { time.Sleep(time.Minute) })
		}
		if n := strings.Count(restartAfter(time.Second), "the key"); n != repeatCount {
			t.Errorf("the record was published %d times", n)
		}
		if published := restartAfter(time.Hour); published != "" {
			t.Errorf("an old record was published: %s", published)
		}
	})
}
