package prometheus

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// TestDashboard: a Prometheus that has scraped a director finds data for every query of the Grafana
// dashboard.
func TestDashboard(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Need(t, "prometheus")
	path, _ := testenv.Find("prometheus")
	scraped, err := os.ReadFile("../../agent/metrics/testdata/director.txt")
	if err != nil {
		t.Fatal(err)
	}
	director := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = w.Write(scraped)
	}))
	defer director.Close()
	dir := t.TempDir()
	yml := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(yml, fmt.Appendf(nil, `
global: {scrape_interval: 200ms, scrape_timeout: 200ms}
scrape_configs:
  - job_name: quorate
    static_configs: [{targets: [%s], labels: {cluster: lab, instance: d1}}]
`, director.Listener.Addr()), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	_ = l.Close()
	cmd := exec.CommandContext(t.Context(), path, "--config.file", yml, "--storage.tsdb.path",
		filepath.Join(dir, "data"), "--web.listen-address", address)
	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()

	ask := func(expr string) (series int, err error) {
		res, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(expr))
		if err != nil {
			return 0, err
		}
		defer res.Body.Close()
		b, _ := io.ReadAll(res.Body)
		var answer struct {
			Error string
			Data  struct{ Result []any }
		}
		if err := json.Unmarshal(b, &answer); err != nil || answer.Error != "" {
			return 0, fmt.Errorf("%s %w", b, err)
		}
		return len(answer.Data.Result), nil
	}
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if n, err := ask(`sum_over_time(up[1m]) > 3`); n > 0 {
			break
		} else if time.Now().After(end) {
			t.Fatalf("nothing is scraped: %v\n%s", err, log.String())
		}
	}
	queries := dashboardQueries(t, "../grafana/quorate.json")
	if len(queries) < 20 {
		t.Errorf("the dashboard has %d queries", len(queries))
	}
	end := time.Now().Add(time.Minute)
	for _, q := range queries {
		expr := strings.NewReplacer("$cluster", "lab", "$__rate_interval", "1m").Replace(q)
		n, err := ask(expr)
		for n == 0 && err == nil && time.Now().Before(end) { // a scrape that times out hides all series
			time.Sleep(100 * time.Millisecond)
			n, err = ask(expr)
		}
		if err != nil || n == 0 {
			t.Errorf("%s: %d series, %v", q, n, err)
		}
	}
}

// dashboardQueries are all that a dashboard asks.
func dashboardQueries(t *testing.T, path string) (out []string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(b, &d); err != nil {
		t.Fatal(err)
	}
	for _, p := range d.Panels {
		for _, q := range p.Targets {
			out = append(out, q.Expr)
		}
	}
	return out
}
