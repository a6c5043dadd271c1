package diagcmd

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/doctor"
)

// A clusterd that hangs does not hold up the search for what is wrong with its host.
func TestDoctorDoesNotWait(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := &cli.Session{Socket: filepath.Join(t.TempDir(), "ctl.sock")}
	l, err := net.Listen("unix", c.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c.Timeout = time.Hour
	var got *api.Examinations
	poll.Returns(t, "doctor", func() { got, err = examineLocal(t.Context(), c, t.TempDir()) })
	if err != nil || len(got.Reports) != 1 {
		t.Fatalf("%+v %v", got, err)
	}
	if !slices.ContainsFunc(got.Reports[0].Findings, func(f doctor.Finding) bool { return f.Found == noAnswer.Found }) {
		t.Errorf("the hang is not reported without a state directory: %+v", got.Reports[0])
	}
}

// A restart does not repair roster.json: the director has to rejoin.
func TestDoctorDamagedRoster(t *testing.T) {
	t.Parallel()
	for roster, damaged := range map[string]bool{"{}": false, `{"members": [`: true, "": true} {
		dir := t.TempDir()
		files := map[string]string{"node.json": `{"id": "1", "name": "d1", "address": "10.0.0.1:8377"}`}
		if roster != "" { // otherwise the file is missing
			files["roster.json"] = roster
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got, err := examineLocal(t.Context(), &cli.Session{Socket: filepath.Join(dir, "ctl.sock")}, dir)
		if err != nil {
			t.Fatal(err)
		}
		rejoin := false
		for _, f := range got.Reports[0].Findings {
			rejoin = rejoin || strings.Contains(f.Found, "roster.json") && f.Fix == "" &&
				regexp.MustCompile(`stop clusterd.*member remove.*clusterctl join`).MatchString(f.Note)
		}
		if rejoin != damaged {
			t.Errorf("roster.json %q: %+v", roster, got.Reports[0].Findings)
		}
	}
}
