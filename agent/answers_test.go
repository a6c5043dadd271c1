package agent

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/agent/identity"
	"quorate/api/health"
	"quorate/internal/rules/problem"
)

// TestHostileAnswers has d1 ask a member that answers whatever it likes, with the key that d1
// expects.
//
//	answer PATH     what d2 answers from now on, as JSON; "endless" stands for a text without an end
//	status          what d1's status says of d2
//	events          the events of d2, and of nobody
func TestHostileAnswers(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	d2, err := identity.LoadIdentity(ms[1].dir)
	if err != nil {
		t.Fatal(err)
	}
	ms[1].stop()
	l, err := tls.Listen("tcp", ms[1].addr, identity.ServerTLS(d2.Cert))
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	answers := map[string]string{}
	srv := &http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			text := answers[r.URL.Path]
			mu.Unlock()
			if text == "endless" {
				_, err := io.WriteString(w, `{"version":"`)
				for err == nil {
					_, err = io.WriteString(w, strings.Repeat("A", 64<<10))
				}
				return
			}
			_, _ = io.WriteString(w, cmp.Or(text, "null"))
		})}
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { _ = srv.Close() })

	datadriven.RunTest(t, "testdata/answers.txt", func(t *testing.T, d *datadriven.TestData) string {
		out := ""
		say := func(format string, args ...any) {
			out += strings.ReplaceAll(fmt.Sprintf(format, args...), ms[1].addr, "ADDRESS")
		}
		switch d.Cmd {
		case "answer":
			mu.Lock()
			answers[d.CmdArgs[0].Key] = strings.TrimSpace(d.Input)
			mu.Unlock()
		case "status":
			st, err := health.Of(t.Context(), ms[0].Client)
			if err != nil {
				return err.Error()
			}
			for _, n := range st.Nodes {
				if n.Name == "d2" {
					say("%s %s %q\n", n.Name, n.State, n.Version)
				}
			}
			for _, p := range st.Problems {
				if strings.Contains(p.Text, "d2") && p.Code != problem.Skew { // the answers have a fixed time
					say("%s\n  -> %s\n", p.Text, p.Todo)
				}
			}
		case "events":
			es, err := ms[0].Events(t.Context(), time.Time{})
			if err != nil {
				return err.Error()
			}
			for _, e := range es.Entries {
				if e.Event == "forged" {
					say("%s %s: %s\n", e.Node, e.Instance, e.Detail)
				}
			}
			for name, why := range es.Silent {
				say("%s is silent: %s\n", name, why)
			}
		default:
			d.Fatalf(t, "unknown command")
		}
		return out
	})
}
