package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/agent/internal/auth"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host"
	"quorate/node/host/statedir"
)

func auditLines(t *testing.T, m *member) (lines []string) {
	t.Helper()
	all, err := m.Audit(t.Context(), time.Time{})
	if err != nil || len(all.Silent) > 0 {
		t.Fatal(err, all)
	}
	for _, e := range all.Entries {
		lines = append(lines, strings.Join([]string{e.Node, e.Instance, e.Trigger, e.To, e.Detail}, " | "))
	}
	return lines
}

// TestAudit: every change is noted with who is known to have asked for it, also a refused one, on
// whichever director. No flood of others takes it away, and no restart.
func TestAudit(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 2)
	viewer := contextClient(t,
		newUser(t, ms[0], api.UserRequest{Name: "alice", Role: api.Viewer, By: "mallory"}))
	r := request("a", "10.0.0.100")
	r.Message = "first"
	if _, err := viewer.Push(t.Context(), r,
		func(api.PushEvent) {}); api.AsError(err).Code != api.CodeDenied {
		t.Fatal(err)
	}
	if _, err := viewer.Users(t.Context()); api.AsError(err).Code != api.CodeDenied {
		t.Fatal(err)
	}
	if _, err := viewer.Check(t.Context(),
		api.CheckRequest{Main: r.Main, Files: r.Files}); api.AsError(err).Code != api.CodeDenied {
		t.Fatal(err)
	}
	if _, _, err := ms[1].push(t, r); err != nil {
		t.Fatal(err)
	}
	me := auth.UserName(uint32(os.Geteuid()))
	want := []string{
		"join d2 at " + ms[1].addr + " | done",
		"d1 | " + me + "@d1 | control socket | user add alice as viewer | done",
		"d1 | user alice@d1 | 127.0.0.1 | push | denied: user alice@d1 is a viewer, but this request requires an operator",
		"d1 | user alice@d1 | 127.0.0.1 | get users | denied: user alice@d1 is a viewer, but this request requires an admin",
		"d1 | user alice@d1 | 127.0.0.1 | check | denied: user alice@d1 is a viewer, but this request requires an admin",
		"d2 | " + me + "@d2 | control socket | push first | done: generation 1 active",
	}
	check := func(when string) {
		got := auditLines(t, ms[0])
		for k, w := range want {
			if len(got) <= k || !strings.Contains(strings.Replace(got[k], ", logged in as "+me, "", 1), w) {
				t.Errorf("%s, line %d: want %q in\n%s", when, k, w, strings.Join(got, "\n"))
			}
		}
	}
	check("at once")
	es, err := ms[0].Events(t.Context(), time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range es.Entries {
		if e.Event == node.EventAuditChange {
			t.Errorf("a viewer would see it: %+v", e)
		}
	}
	ms[0].stop()
	ms[0] = startMember(t, st, ms[0].dir, nil)
	check("after a restart")
}

// writeSpy calls a function with each write that would reach the client.
type writeSpy struct {
	*httptest.ResponseRecorder
	wrote func(text string)
}

func (w writeSpy) Write(b []byte) (int, error) {
	w.wrote(string(b))
	return w.ResponseRecorder.Write(b)
}

// A client that has seen the outcome of a request finds it in the audit log. The progress of a push
// is not delayed.
func TestAuditPrecedesOutcome(t *testing.T) {
	dryRun, stale := request("a", "10.0.0.100"), request("b", "10.0.0.100")
	dryRun.DryRun, stale.IfRev = true, new(int64(7))
	for _, tc := range []struct {
		path    string
		body    any
		outcome string
	}{
		{"push", dryRun, `"step":"done"`},
		{"push", stale, `"step":"failed"`},
		{"tokens", api.TokenRequest{TTL: time.Hour}, `"token":`},
		{"tokens", api.TokenRequest{}, `"code":"usage"`},
	} {
		s := offlineServer(t, newMemStorage())
		w := writeSpy{httptest.NewRecorder(), func(text string) {
			audited := len(s.self.Journal.Audit(time.Time{})) > 0
			if audited != strings.Contains(text, tc.outcome) {
				t.Errorf("%s: audited=%t when the client gets %s", tc.path, audited, text)
			}
		}}
		s.api.Handler(everyone).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost,
			"/api/v1/"+tc.path, bytes.NewReader(cluster.JSON(tc.body))))
		if !strings.Contains(w.Body.String(), tc.outcome) || w.Flushed != (tc.path == "push") {
			t.Errorf("%s: flushed=%t, want %s in %s", tc.path, w.Flushed, tc.outcome, w.Body)
		}
	}
}

// asNobody runs f on a thread that belongs to the user nobody and a group.
func asNobody(t *testing.T, gid int, f func()) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	set := func(uid, gid int) {
		if _, _, e := unix.RawSyscall(unix.SYS_SETRESGID, ^uintptr(0), uintptr(gid), ^uintptr(0)); e != 0 {
			t.Fatal(e)
		}
		if _, _, e := unix.RawSyscall(unix.SYS_SETRESUID, ^uintptr(0), uintptr(uid), ^uintptr(0)); e != 0 {
			t.Fatal(e)
		}
	}
	set(65534, gid)
	defer func() {
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, ^uintptr(0), 0, ^uintptr(0))
		set(0, 0)
	}()
	f()
}

// TestSocketGroup: the control socket is root's, and the group's that root names, with its role.
func TestSocketGroup(t *testing.T) {
	testenv.NeedRoot(t) // to become another user
	t.Parallel()
	run := ""
	st, ms := testCluster(t, 1)
	ms[0].stop()
	m := startMember(t, st, ms[0].dir, func(c *Config, _ *member) {
		run = c.RunDir
		if err := os.Chmod(run, 0o755); err != nil {
			t.Fatal(err)
		}
	})
	const daemon = 1 // the group's number
	ask := func(method, path string) string {
		var c net.Conn
		var err error
		asNobody(t, daemon, func() { c, err = net.Dial("unix", filepath.Join(run, "ctl.sock")) })
		if err != nil {
			return "cannot connect"
		}
		defer c.Close()
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}}
		req, err := http.NewRequestWithContext(t.Context(), method, "http://clusterd"+path,
			strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		res, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		return res.Status
	}
	if got := ask("GET", "/api/v1/node"); got != "cannot connect" {
		t.Errorf("without a policy: %s", got)
	}
	if err := errors.Join(os.WriteFile(statedir.PolicyPath(m.dir), []byte("socket daemon viewer\n"), 0o600),
		host.ShareControl(run, "daemon")); err != nil { // as clusterd does
		t.Fatal(err)
	}
	poll.Eventually(t, "the group gets in", func() error {
		if got := ask("GET", "/api/v1/node"); got != "200 OK" {
			return fmt.Errorf("%s", got)
		}
		return nil
	})
	if got := ask("POST", "/api/v1/push"); got != "403 Forbidden" {
		t.Errorf("a viewer pushes: %s", got)
	}
}
