package daemon

import (
	"log/slog"
	"strings"
	"testing"
)

func TestTextLogSaysDetailOnce(t *testing.T) {
	for _, message := range []string{"VRRP_Script(web) failed (exit 1)", "(WEB) Entering FAULT STATE"} {
		var line strings.Builder
		slog.New(newTextLog(&line, nil)).With("process", "vrrp").Warn(message, "detail", "exit 1", "instance", "WEB")
		if got := line.String(); strings.Count(got, "exit 1") != 1 || !strings.HasSuffix(got, " instance=WEB\n") {
			t.Errorf("got %s", got)
		}
	}
}
