package asynclog

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"quorate/node/host/hosttest"
)

// stuck is a log target nobody reads until it is let go.
type stuck struct {
	hosttest.LogBuffer
	gate chan struct{}
}

func (s *stuck) Write(p []byte) (int, error) {
	<-s.gate
	return s.LogBuffer.Write(p)
}

// The clock of the bubble stands still while records are written, so flush cannot time out.
func TestAsyncLogNeverWaits(t *testing.T) { synctest.Test(t, asyncLogNeverWaits) }

func asyncLogNeverWaits(t *testing.T) {
	target := &stuck{gate: make(chan struct{})}
	log, flush := New(t.Context(), slog.New(slog.NewTextHandler(target, nil)))
	for range 5000 {
		log.With("a", 1).WithGroup("g").Info("line", "b", 2)
	}
	close(target.gate)
	flush()
	got := target.String()
	if n := strings.Count(got, "msg=line a=1 g.b=2"); n < 4096 || n > 4097 {
		t.Errorf("%d lines", n)
	}
	if !strings.Contains(got, "log lines were dropped") || !strings.Contains(got, "dropped=90") {
		t.Errorf("drops are not told: %s", got[max(0, len(got)-300):])
	}
}
