package netnstests

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// Debian's Prometheus scrapes three directors with what "clusterctl prometheus" has printed. When
// an address has two owners the alert fires, and the command in its runbook sentence ends that.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "prometheus", "nft")
	w := newWorld(t, "d1", "d2", "d3", "d4", "client")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := string(readFile(t, filepath.Join("..", "examples", "lvs-dr.conf")))
	w.ctl("d1", "push", w.write("lvs-dr.conf", conf+"cluster {\n takeover vrrp\n}\n"), "-m", "first")
	w.runs(1, directors...)
	w.owned(15*time.Second, "d1", vip, directors...)

	p := w.prometheus("client", w.ctl("d2", "prometheus"))
	p.scrapes("d1:1 d2:1 d3:1")
	p.eventually(20*time.Second, "they agree on one owner", func() string {
		if n := len(p.query(`quorate_vrrp_owners == 1`)); n != 3 {
			return fmt.Sprintf("%d directors see one", n)
		}
		return ""
	})
	if a := p.firing("QuorateTwoOwners"); a != nil {
		t.Errorf("with one owner: %v", a)
	}

	// As behind a broken switch port: d1 hears the others, and its adverts do not arrive.
	w.drops("iifname d1 ip protocol 112")
	var alert map[string]string
	p.eventually(30*time.Second, "the alert fires and names the owners", func() string {
		alert = p.firing("QuorateTwoOwners")
		if !strings.Contains(alert["description"], "d1 and d2 both answer") { // one is scraped before the other
			return fmt.Sprintf("it says %q", alert["description"])
		}
		return ""
	})
	t.Logf(
		"summary      %s\ndescription  %s\nrunbook      %s",
		alert["summary"],
		alert["description"],
		alert["runbook"],
	)
	command := regexp.MustCompile(`clusterctl (drain d\d) -m "two owners" --yes`).
		FindStringSubmatch(alert["runbook"])
	if command == nil {
		t.Fatal("the runbook has no command")
	}
	w.ctl("d3", append(strings.Fields(command[1]), "-m", "two owners", "--yes")...)
	w.owned(5*time.Second, "d2", vip, directors...)
	p.eventually(15*time.Second, "the alert is over", func() string {
		if a := p.firing("QuorateTwoOwners"); a != nil {
			return a["description"]
		}
		return ""
	})
	if v := p.query(`max(quorate_vrrp_two_owners_seconds_total)`); len(v) != 1 || v[0].number() == 0 {
		t.Errorf("seconds with two owners: %v", v)
	}

	// This was d2's first takeover.
	p.eventually(15*time.Second, "increase() shows the first takeover", func() string {
		for _, counter := range []string{`quorate_vrrp_transitions_total{to="master",instance="d2"}`,
			`quorate_events_total{event="vrrp.master",instance="d2"}`} {
			if len(p.query("increase("+counter+"[5m]) > 0")) == 0 {
				return "no increase of " + counter
			}
		}
		return ""
	})

	// What a timer does every minute.
	w.start("client", "/bin/sh", "-c", "while sleep 1; do sh "+filepath.Join(w.dir, "prometheus", "quorate", "refresh")+"; done")
	w.joinAs("d2", "d4", "d4")
	p.scrapes("d1:1 d2:1 d3:1 d4:1")
	w.kill("d1") // whom the host of Prometheus asks first
	p.scrapes("d1:0 d2:1 d3:1 d4:1")
	w.ctl("d2", "member", "remove", "d1", "--yes")
	p.scrapes("d2:1 d3:1 d4:1")
}

// server is a Prometheus.
type server struct {
	*world
	http.Client
}

// prometheus starts one on a host, with Debian's configuration and what a script makes of it.
func (w *world) prometheus(host, script string) *server {
	w.Helper()
	path, _ := testenv.Find("prometheus")
	text := string(readFile(w, "/etc/prometheus/prometheus.yml"))
	text = regexp.MustCompile(`(scrape|evaluation)_interval: *15s`).
		ReplaceAllString(text, "${1}_interval: 1s")
	dir := filepath.Join(w.dir, "prometheus")
	if err := os.Mkdir(dir, 0o755); err != nil {
		w.Fatal(err)
	}
	yml := w.write("prometheus/prometheus.yml", text)
	cmd := w.lab.Host(host).Command(w.ctx, "/bin/sh")
	cmd.Stdin, cmd.Env = strings.NewReader(script), append(os.Environ(), "PROMETHEUS_YML="+yml)
	if out, err := cmd.CombinedOutput(); err != nil {
		w.Fatalf("%v\n%s\n%s", err, out, script)
	}
	w.start(host, path, "--config.file", yml, "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", "127.0.0.1:9090")
	s := &server{world: w, Client: http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return w.lab.Host(host).DialContext(ctx, network, address)
		}}}}
	s.eventually(20*time.Second, "Prometheus answers", func() string {
		if _, err := s.get("query?query=1"); err != nil {
			return err.Error()
		}
		return ""
	})
	return s
}

// scrapes waits until these directors are scraped, with what becomes of it.
func (s *server) scrapes(want string) {
	s.Helper()
	s.eventually(20*time.Second, "Prometheus scrapes "+want, func() string {
		var up []string
		for _, v := range s.query(`up{job="quorate"}`) {
			up = append(up, fmt.Sprint(v.Metric["instance"], ":", v.Value[1]))
		}
		slices.Sort(up)
		if is := strings.Join(up, " "); is != want {
			return "it scrapes " + is
		}
		return ""
	})
}

func (s *server) get(path string) (json.RawMessage, error) {
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://127.0.0.1:9090/api/v1/"+path, nil)
	if err != nil {
		return nil, err
	}
	res, err := s.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	var answer struct {
		Error string
		Data  json.RawMessage
	}
	err = json.NewDecoder(res.Body).Decode(&answer)
	if answer.Error != "" {
		err = fmt.Errorf("%s: %s", path, answer.Error)
	}
	return answer.Data, err
}

// sample is one series of an answer.
type sample struct {
	Metric map[string]string
	Value  [2]any
}

func (s sample) number() (v float64) {
	_, _ = fmt.Sscan(fmt.Sprint(s.Value[1]), &v)
	return v
}

func (s *server) query(expr string) []sample {
	s.Helper()
	data, err := s.get("query?query=" + url.QueryEscape(expr))
	var answer struct{ Result []sample }
	if err == nil {
		err = json.Unmarshal(data, &answer)
	}
	if err != nil {
		s.Fatal(err)
	}
	return answer.Result
}

// firing are the annotations of an alert that fires; nil: it does not.
func (s *server) firing(name string) map[string]string {
	s.Helper()
	data, err := s.get("alerts")
	var answer struct {
		Alerts []struct {
			Labels, Annotations map[string]string
			State               string
		}
	}
	if err == nil {
		err = json.Unmarshal(data, &answer)
	}
	if err != nil {
		s.Fatal(err)
	}
	for _, a := range answer.Alerts {
		if a.Labels["alertname"] == name && a.State == "firing" {
			return a.Annotations
		}
	}
	return nil
}
