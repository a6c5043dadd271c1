package releaser

import (
	_ "embed"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/rules/stranded"
)

//go:embed testdata/standings-1.json
var storedStandings []byte

// During an upgrade, the checker worker reads the file that the vrrp worker of 0.11.0 wrote.
func TestReleasedStandings(t *testing.T) {
	run := t.TempDir()
	if err := os.Mkdir(filepath.Join(run, "release"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(run, "release", "standings.json"), storedStandings, 0o600); err != nil {
		t.Fatal(err)
	}
	want := stranded.Standings{
		netip.MustParseAddr("192.0.2.100"):   stranded.Serving,
		netip.MustParseAddr("192.0.2.101"):   stranded.Standby,
		netip.MustParseAddr("192.0.2.102"):   stranded.Away,
		netip.MustParseAddr("2001:db8::100"): stranded.Arriving,
	}
	var got stranded.Standings
	if err := Board(run).Value(standingsFile, &got); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}
