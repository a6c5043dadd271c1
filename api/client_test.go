package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"golang.org/x/sys/unix"

	"quorate/cluster"
	"quorate/internal/program/control"
)

func TestRefusedConnections(t *testing.T) {
	clients := map[string]*Client{
		"peer-refuses": NewMemberClient(cluster.Member{Name: "d2", Address: "10.0.0.2:8377"}, nil),
		"own-refuses":  NewClient("/run/x.sock"),
	}
	datadriven.RunTest(t, "testdata/refused.txt", func(_ *testing.T, d *datadriven.TestData) string {
		e := AsError(clients[d.Cmd].explain(unix.ECONNREFUSED))
		return fmt.Sprintf("%s, exit status %d\n%s\n  %s\n", e.Code, e.Code.ExitCode(), e.Message, e.Hint)
	})
}

func TestTimeoutNamesHostToCheck(t *testing.T) {
	for host, c := range map[string]*Client{
		"d2":           NewMemberClient(cluster.Member{Name: "d2", Address: "10.0.0.2:8377"}, nil),
		"this host":    NewClient("/run/x.sock"),
		"the director": NewRemoteClient("lab", nil),
	} {
		if e := AsError(c.explain(context.DeadlineExceeded)); !strings.Contains(e.Hint, "on "+host+", run") {
			t.Errorf("%s: the hint is %q", host, e.Hint)
		}
	}
}

// Whoever asks a clusterd without a cluster for its status learns that it runs standalone; one that
// has died is not taken for it.
func TestStatusOfStandalone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ask := func() *Error {
		c := NewClient(filepath.Join(dir, "ctl.sock"))
		defer c.Close()
		err := c.Call(t.Context(), http.MethodGet, "/api/v1/status", nil, new(any))
		return AsError(err)
	}
	note := func(b []byte) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, control.LockName), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	note(control.LockContent("/etc/keepalived/keepalived.conf", "/var/lib/quorate"))
	if e := ask(); !strings.Contains(e.Message,
		"runs standalone here, with the configuration file /etc/keepalived/keepalived.conf") ||
		!strings.Contains(e.Hint, fmt.Sprintf("kill -USR1 %d and read", os.Getpid())) {
		t.Errorf("%s\n%s", e.Message, e.Hint)
	}
	for _, other := range []string{string(control.LockContent("", "/var/lib/quorate")), "2147483646 /k.conf\n",
		"0 /k.conf\n", "x", ""} {
		note([]byte(other))
		if e := ask(); !strings.Contains(e.Message, "does not answer") {
			t.Errorf("%q: %s", other, e.Message)
		}
	}
}

// A member without a quorum speaks for itself only.
func TestQuorumOfAnother(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(CodeNoQuorum.HTTPStatus())
		_ = json.NewEncoder(w).Encode(Errorf(CodeNoQuorum, "no quorum: no leader"))
	}))
	defer srv.Close()
	c := NewMemberClient(cluster.Member{Name: "d2"}, roundTrip(func(r *http.Request) (*http.Response, error) {
		r.URL.Scheme, r.URL.Host = "http", srv.Listener.Addr().String()
		return http.DefaultTransport.RoundTrip(r)
	}))
	_, err := c.SetAddress(t.Context(), "d2", "10.0.0.2:8377")
	if e := AsError(err); e == nil || e.Code != CodeNoQuorum ||
		e.Message != "d2 reports: no quorum: no leader" || !strings.Contains(e.Hint, "other members") {
		t.Errorf("%v", err)
	}
}

// The leader refuses a removal with the same code. Its reason and its remedy must reach the operator.
func TestForwardedQuorumErrorKeepsDetail(t *testing.T) {
	t.Parallel()
	sent := Errorf(CodeNoQuorum, "d3 was not removed: d4 does not answer").WithHint("start clusterd on d4")
	c := NewMemberClient(cluster.Member{Name: "d2"}, roundTrip(func(*http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		w.WriteHeader(sent.Code.HTTPStatus())
		err := json.NewEncoder(w).Encode(sent)
		return w.Result(), err
	}))
	_, err := c.RemoveMember(t.Context(), "d3")
	if e := AsError(err); e == nil || e.Code != CodeNoQuorum || e.Code.ExitCode() != 6 ||
		e.Message != "d2 reports: "+sent.Message || e.Hint != sent.Hint {
		t.Errorf("%#v", e)
	}
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
