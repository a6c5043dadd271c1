package demo

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// A download counts as broken if it ends early, even without a reset.
func TestShortDownloadIsBroken(t *testing.T) {
	server := httptest.NewServer(sendBlocks("d1"))
	defer server.Close()
	from := netip.MustParseAddrPort(server.Listener.Addr().String())
	start := func(length time.Duration) func() []download {
		wait, err := startDownloads(t.Context(), &http.Transport{}, from, []time.Duration{length})
		if err != nil {
			t.Fatal(err)
		}
		return wait
	}
	if whole := start(2 * blockEvery)()[0]; whole.err != nil || whole.server != "d1" {
		t.Errorf("a whole download: %+v", whole)
	}
	wait := start(time.Hour)
	server.CloseClientConnections()
	if cut := wait()[0]; !errors.Is(cut.err, io.ErrUnexpectedEOF) {
		t.Errorf("a download that was cut: %+v", cut)
	}
}

// The report counts what the clients saw, and a broken connection fails the demo.
func TestMaintenanceReport(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	reset := errors.New("connection reset")
	for want, c := range map[string]struct {
		m     maintenance
		fails bool
	}{
		"0 broken connections among 2 downloads and 2 requests\n           d1 finished 1 downloads": {maintenance{
			downloads: []download{{"d1", at(2), nil}, {"d1", at(4), nil}},
			requests:  []lab.Exchange{{Done: at(1), Server: "d1"}, {Done: at(3), Server: "d2"}}}, false},
		"2 broken connections among 1 downloads and 2 requests\n           d1 finished 0 downloads": {maintenance{
			downloads: []download{{"d1", at(4), reset}},
			requests:  []lab.Exchange{{Done: at(1), Err: reset}, {Done: at(3), Server: "d2"}}}, true},
		"drain      not shown: no nftables\n": {m: maintenance{skipped: "no nftables"}},
	} {
		c.m.from = "d1"
		r := report{from: "d1", to: "d2", recovered: true, planned: &c.m,
			measure: lab.Summary{Served: map[string]int{"d2": 1}}}
		var out strings.Builder
		if err := r.write(&out); errors.Is(err, reset) != c.fails || !strings.Contains(out.String(), want) {
			t.Errorf("%v; want %q in:\n%s", err, want, &out)
		}
	}
}
