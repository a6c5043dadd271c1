package push

import (
	"log/slog"
	"testing"

	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
)

func TestReleasedRefusals(t *testing.T) {
	testenv.Heavy(t)
	stored.Each(t, func(t *testing.T, a stored.Archive) {
		var r refusals
		r.open(a.Path("d1"), slog.New(slog.NewTextHandler(t.Output(), nil)))
		stored.Whole(t, a.Read(t, "d1/refusals.json"), r.list)
		var again push
		again.req.Path = "/run/lab/late.conf"
		if base, ok := r.find(again.file()); !ok || base != 2 {
			t.Errorf("the file is based on generation %d (found: %t), want 2", base, ok)
		}
	})
}
