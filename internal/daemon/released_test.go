package daemon

import (
	"log/slog"
	"testing"

	"quorate/internal/compat/stored"
)

// A converted director whose unit still has -f starts as a member. With another file it is standalone.
func TestReleasedConversion(t *testing.T) {
	stored.EachSchema6(t, func(t *testing.T, a stored.Archive) {
		for file, member := range map[string]bool{"/run/lab/1.conf": true, "/run/lab/2.conf": false} {
			var s settings
			s.stateDir, s.file = a.Path("d1"), file
			s.followConversion(slog.New(slog.DiscardHandler))
			if s.converted != member || (s.file == "") != member {
				t.Errorf("-f %s: converted is %t, and the file is %q", file, s.converted, s.file)
			}
		}
	})
}
