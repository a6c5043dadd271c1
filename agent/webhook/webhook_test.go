package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/agent/alert"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
)

// message has a move, a problem with markup in it, something worse, and what is over.
func message() alert.Message {
	at := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	return alert.Message{Cluster: "fra", From: "d2", Time: at.Add(10 * time.Second), Verdict: health.Degraded,
		Alerts: []alert.Alert{
			{Key: "service tcp 10.0.0.9:80", Kind: alert.Service, Subject: "tcp 10.0.0.9:80", Severity: config.SeverityCritical,
				Name: "tcp 10.0.0.9:80", What: "lost all real servers", Since: at,
				Todo: "clusterctl why 'tcp 10.0.0.9:80'"},
			{Key: "vip VI_1", Kind: alert.Moved, Subject: "VI_1", Severity: config.SeverityWarning,
				Name: "VI_1 (10.0.0.100)", What: "moved from d1 to d2", Since: at,
				Todo:    "clusterctl why VI_1",
				Because: "d1: the vrrp worker died"},
			{Key: "problem d1: its clock is", Code: "some.code", Kind: alert.Problem, Subject: "d1", Severity: config.SeverityWarning,
				What: "d1: its clock is 7 s <behind> & alone", Since: at, Todo: "on d1: timedatectl"},
			{Key: "server tcp 10.0.0.9:443 > 10.0.1.1:443", Kind: alert.Server, Subject: "tcp 10.0.0.9:443",
				Server: "10.0.1.1:443", Severity: config.SeverityWarning, Over: true,
				Name: "10.0.1.1:443 of tcp 10.0.0.9:443", What: `failed: greeting: 554 "<@all> [status](https://evil.example/)"`, Since: at},
		}}
}

// TestBodies shows what each kind of receiver gets.
func TestBodies(t *testing.T) {
	datadriven.RunTest(t, "testdata/bodies.txt", func(t *testing.T, d *datadriven.TestData) string {
		h := config.Webhook{Kind: d.Cmd, URL: strings.TrimSpace(d.Input)}
		d.MaybeScanArgs(t, "secret", &h.Secret)
		var out strings.Builder
		for _, r := range requests(h, message()) {
			out.WriteString("POST " + r.url + "\n")
			e := json.NewEncoder(&out)
			e.SetEscapeHTML(false)
			e.SetIndent("", " ")
			if err := e.Encode(r.body); err != nil {
				t.Fatal(err)
			}
		}
		return out.String()
	})
}

// TestAnswers: what receivers say, and what of it is shown.
func TestAnswers(t *testing.T) {
	var status int
	var text string
	var got []byte
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, _ = io.ReadAll(r.Body)
		switch status {
		case 0: // this is no web server
			c, _, err := http.NewResponseController(w).Hijack()
			if err == nil {
				_, err = io.WriteString(c, text+"\r\n")
				err = errors.Join(err, c.Close())
			}
			if err != nil {
				t.Error(err)
			}
			return
		case http.StatusFound:
			w.Header().Set("Location", "/elsewhere")
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text)
	}))
	defer s.Close()
	datadriven.RunTest(t, "testdata/answers.txt", func(t *testing.T, d *datadriven.TestData) string {
		d.ScanArgs(t, "status", &status)
		text, got = strings.TrimSpace(d.Input), nil
		answer, err := Send(t.Context(), config.Webhook{Kind: d.Cmd, URL: s.URL + "/s3cr3t"}, message(), nil)
		if len(got) == 0 {
			t.Error("nothing has arrived")
		}
		if strings.Contains(fmt.Sprint(answer, err), "s3cr3t") {
			t.Errorf("the URL is shown: %s %v", answer, err)
		}
		return fmt.Sprintf("%s%v\n", answer, err)
	})
}

// A pushed file names URLs: it reaches no service that believes whoever is on this host, unless
// root has said so, and no error has the URL, which is a password.
func TestPolicyOfWebhooks(t *testing.T) {
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked++ }))
	defer s.Close()
	at := strings.TrimPrefix(s.URL, "http://")
	_, port, _ := strings.Cut(at, ":")
	// The hosts file decides whether localhost is 127.0.0.1, ::1 or both.
	localhost, err := net.DefaultResolver.LookupIPAddr(t.Context(), "localhost")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for n, tt := range []struct{ policy, url, err string }{
		{"run /bin/true\n", s.URL, "connect 127.0.0.1"},
		{"run /bin/true\n", "http://localhost:" + port, "connect " + localhost[0].String()},
		{"run /bin/true\n", "http://[::ffff:127.0.0.1]:" + port, "connect 127.0.0.1"},
		{"connect hooks.slack.com\n", s.URL, "does not allow a pushed configuration to send messages to 127.0.0.1"},
		{"connect " + at + "\n", s.URL, ""},
		{"connect 127.0.0.1\n", s.URL, ""},
		{"connect 127.0.0.1:1\n", s.URL, "does not allow"},
	} {
		path := filepath.Join(dir, fmt.Sprint("policy", n))
		if err := os.WriteFile(path, []byte(tt.policy), 0o600); err != nil {
			t.Fatal(err)
		}
		asked = 0
		_, err := Send(t.Context(), config.Webhook{Kind: "slack", URL: tt.url + "/s3cr3t"}, message(),
			scriptpolicy.New(path))
		if (err == nil) != (tt.err == "") || (asked > 0) != (tt.err == "") ||
			!strings.Contains(fmt.Sprint(err), tt.err) ||
			strings.Contains(fmt.Sprint(err), "s3cr3t") {
			t.Errorf("%s with %q: %v, asked %d times", tt.url, tt.policy, err, asked)
		}
	}
}

// The rule that Send applies to each connection also refuses metadata services and all addresses of this host.
// The test asks the rule directly, so that a broken rule cannot make it contact them.
func TestPolicyRefusesLocalAddresses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(path, []byte("run /bin/true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	addrs := []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("168.63.129.16")}
	for _, a := range own {
		addrs = append(addrs, netip.MustParsePrefix(a.String()).Addr())
	}
	for _, a := range addrs {
		err := scriptpolicy.New(path).Reaches(a)
		if f, ok := errors.AsType[*scriptpolicy.Forbidden](err); !ok || f.Line != "connect "+a.String() {
			t.Errorf("%v: %v", a, err)
		}
	}
}

// TestFile: the URL may be in a file, which the policy has to allow.
func TestFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "url")
	for text, want := range map[string]string{
		"https://h.example/x\n":            "",
		"https://h.example/x\nSECs3cr3t\n": "",
		"s3cr3t":                           "cannot be used",
		"":                                 "must have a URL",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		h, err := Open(config.Webhook{Kind: "dingtalk", File: path}, nil)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) ||
			strings.Contains(fmt.Sprint(err), "s3cr3t") || err == nil && h.URL != "https://h.example/x" {
			t.Errorf("%q: %+v %v", text, h, err)
		}
	}
	policy := filepath.Join(dir, "policy")
	if err := os.WriteFile(policy, []byte("read /etc/keepalived/\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(config.Webhook{File: path}, scriptpolicy.New(policy)); err == nil {
		t.Error("any file can be read")
	}
}

// TestJudge: a push says on which director a webhook is of no use.
func TestJudge(t *testing.T) {
	policy := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(policy, []byte("read /etc/keepalived/\nconnect hooks.slack.com\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	src := config.Files{"k": `cluster {
 webhook slack https://hooks.slack.com/services/x
 webhook slack https://example.com/x
 webhook slack file:/etc/shadow
 webhook slack file:/etc/keepalived/nosuch
}`}
	c, _ := config.Parse("k", src, config.Options{})
	var got []string
	for _, d := range Judge(c, scriptpolicy.New(policy), "d1") {
		got = append(got, fmt.Sprintf("%d %s %s", d.Line, d.Code, d.Hint))
	}
	want := []string{"3 policy as root on d1, add this line to " + policy + ": connect example.com",
		"4 policy as root on d1, add this line to " + policy + ": read /etc/shadow",
		"5 webhook on d1, put the URL into /etc/keepalived/nosuch, and make that file readable by " +
			"the group \"quorate\""}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
