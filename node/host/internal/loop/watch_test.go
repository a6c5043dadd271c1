package loop

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/hosttest"
)

// init_file is for the first time: what was written since survives a reload, and the death of a
// worker.
func TestInitFileOnce(t *testing.T) {
	file := func(path string) *config.TrackFile {
		return &config.TrackFile{Name: path, File: config.Value[string]{V: path}}
	}
	names := func(list []*config.TrackFile) (out []string) {
		for _, f := range list {
			out = append(out, f.Name)
		}
		return out
	}
	for _, tt := range []struct {
		adopted bool
		want    [3]string
	}{{false, [3]string{"[a]", "[b]", "[]"}}, {true, [3]string{"[]", "[b]", "[]"}}} {
		e := &TrackFiles{Adopted: tt.adopted}
		got := [3]string{fmt.Sprint(names(e.fresh([]*config.TrackFile{file("a")}))),
			fmt.Sprint(names(e.fresh([]*config.TrackFile{file("a"), file("b")}))),
			fmt.Sprint(names(e.fresh([]*config.TrackFile{file("b"), file("a")})))}
		if got != tt.want {
			t.Errorf("adopted %v: at the start, a reload and one more: %v, want %v", tt.adopted, got, tt.want)
		}
	}
}

// TestWatchPolicy: status has a faulty line of the script policy before anything is to run, and until
// it is repaired.
func TestWatchPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "policy")
		l := New(Config{Log: slog.New(slog.DiscardHandler)}, nil, nil)
		go l.WatchPolicy(t.Context(), scriptpolicy.New(file), pulse.Every)
		for _, c := range []struct{ text, want string }{
			{"run usr/bin/curl\n", file + ` line 1 is invalid and allows nothing: "run usr/bin/curl"`},
			{"run /usr/bin/curl\nrum /x\n", file + ` line 2 is invalid and allows nothing: "rum /x"`},
			{"run /usr/bin/curl\n", ""},
		} {
			hosttest.Must(t, os.WriteFile(file, []byte(c.text), 0o644))
			(<-l.inbox).(func())()
			got := ""
			for _, o := range l.report.Conditions() {
				got += o.Text
			}
			if got != c.want {
				t.Errorf("%q: %q, want %q", c.text, got, c.want)
			}
		}
	})
}
