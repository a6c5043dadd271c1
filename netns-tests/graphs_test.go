package netnstests

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/internal/harness/testenv"
)

// dashboard runs "clusterctl dashboard" on a host, logs in, and returns a function that fetches a page.
func (w *world) dashboard(host string) (get func(path string) string) {
	w.start(host, filepath.Join(os.Getenv(binEnv), "clusterctl"), "--socket", w.socket(host), "dashboard")
	var link []string
	w.eventually(10*time.Second, "clusterctl dashboard prints its link", func() string {
		if link = regexp.MustCompile(`(http://\S+)/login#(\S+)\n`).FindStringSubmatch(w.logOf(host)); link == nil {
			return "not yet"
		}
		return ""
	})
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = w.lab.Host(host).Do(func() error {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	jar, _ := cookiejar.New(nil)
	client := http.Client{Jar: jar, Timeout: time.Minute, Transport: &http.Transport{DialContext: dial}}
	res, err := client.PostForm(link[1]+"/login", url.Values{"token": {link[2]}})
	if err != nil || len(res.Cookies()) == 0 {
		w.Fatalf("cannot log in: %v %v", res, err)
	}
	res.Body.Close()
	home := link[1] + res.Cookies()[0].Path
	return func(path string) string {
		res, err := client.Get(home + path)
		if err != nil {
			w.Fatal(err)
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		return string(body)
	}
}

// scheduled returns how many connections to the VIP a host's kernel has counted.
func (w *world) scheduled(host string) (n float64) {
	path, _ := testenv.Find("ipvsadm")
	out, err := w.lab.Host(host).Command(w.ctx, path, "-Ln", "--stats", "--exact").Output()
	_, counters, _ := strings.Cut(string(out), vip.String()+":80")
	if _, scanErr := fmt.Sscan(counters, &n); scanErr != nil {
		w.Fatalf("ipvsadm on %s: %v\n%s", host, err, out)
	}
	return n
}

// The graphs count each connection through IPVS once, whichever director forwarded it. The history of a
// killed director survives on the other one, without a quorum, and is copied back after a restart.
func TestDashboardGraphs(t *testing.T) {
	if !inGuest(t) {
		return
	}
	const name = "tcp 192.168.2.240:80"
	w, users := lvsDR(t)
	w.form("d1", "d2")
	w.ctl("d1", "push", w.example("lvs-dr.conf"))
	w.owned(20*time.Second, "d1", vip, "d1", "d2")
	get, sent := w.dashboard("d2"), 0
	connect := func() {
		t.Helper()
		if got := w.askAll(users); got["rs1"]+got["rs2"] != len(users) {
			t.Fatalf("the clients got %v", got)
		}
		sent += len(users)
	}
	graphed := func(what string) {
		t.Helper()
		w.eventually(40*time.Second, what, func() string {
			var h api.TrafficHistory
			body := get("traffic?service=" + url.QueryEscape(name))
			if err := json.Unmarshal([]byte(body), &h); err != nil {
				return body
			}
			s, points := h.Services[name], 0
			var conns, packets, bytes float64
			for i, rate := range s.Conns {
				if rate != nil {
					points++
					conns += float64(*rate) * h.Step.Seconds()
					packets += float64(*s.PacketsIn[i]) * h.Step.Seconds()
					bytes += float64(*s.BytesIn[i]) * h.Step.Seconds()
				}
			}
			if points > 0 && conns > float64(sent)-1 {
				if n := w.scheduled("d1") + w.scheduled("d2"); conns > n+1 || packets < 2*conns || bytes < 40*packets {
					t.Fatalf("%s: %.1f of %.0f connections, %.0f packets, %.0f bytes", what, conns, n, packets, bytes)
				}
				return ""
			}
			time.Sleep(time.Second) // requests are expensive in a guest
			return fmt.Sprintf("%d points with %.1f of %d connections; missing: %v", points, conns, sent, h.Missing)
		})
	}
	graphed("the directors record")
	connect()
	graphed("d2 shows the traffic through d1")
	details := get("server?name=192.168.2.221:80&of=" + url.QueryEscape(name))
	for _, want := range []string{"as seen by d1", "3 in the IPVS table", "<dd>passed", " ms), at ", "new connections"} {
		if !strings.Contains(details, want) {
			t.Errorf("no %q in\n%s", want, details)
		}
	}

	w.ctl("d1", "drain", "d1", "--yes")
	w.owned(20*time.Second, "d2", vip, "d1", "d2")
	connect()
	graphed("d2 shows the traffic through both directors")
	w.kill("d1")
	graphed("d2 still shows the traffic through d1")
	w.clusterd("d1")
	get = w.dashboard("d1")
	graphed("d1 has the history again")
}
