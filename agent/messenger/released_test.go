package messenger

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"quorate/agent/alert"
	"quorate/config"
	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
)

// The record of sent notifications loads whole, and still names the receiver that lacks an alert.
func TestReleasedAlerts(t *testing.T) {
	testenv.Heavy(t)
	stored.Each(t, func(t *testing.T, a stored.Archive) {
		text := a.Read(t, "d1/alerts.json")
		m := New(Config{Dir: a.Path("d1"), Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		m.Run(ctx) // loads the record and returns
		record := m.record()
		stored.Whole(t, text, record)

		at := slices.IndexFunc(record, func(r alert.Told) bool { return r.Alert.Server == "192.0.2.82:80" })
		if at < 0 || !record[at].Alert.Over {
			t.Fatalf("the real server's recovery is missing in %+v", record)
		}
		if !a.Schema6 {
			return // c5548a8c records no backlog
		}
		cfg, _ := config.Parse("/3.conf", config.Files{"/3.conf": string(a.Read(t, "3.conf"))}, config.Options{})
		down := []string{receivers(new(alert.RulesOf(cfg)), nil, nil, false)[1].id}
		if b := record[at].Backlog; b == nil || b.Opening == nil || !slices.Equal(b.Pending, down) ||
			!slices.Equal(b.Opening.Pending, down) {
			t.Errorf("backlog %+v, want the failure and the recovery pending for %s", b, down)
		}
	})
}
