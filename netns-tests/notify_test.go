package netnstests

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// inbox is what a webhook has got.
type inbox struct {
	mu   sync.Mutex
	list []message
}

type message struct {
	From, Title, Text string
	Alerts            []alert
	arrived           time.Time
}

type alert struct {
	Key, Kind, Code, Severity, Cause, What, Because, Todo string
	Over                                                  bool
}

// hook serves a webhook on a host.
func (w *world) hook(host string) *inbox {
	w.Helper()
	ln, err := w.lab.Host(host).Listen("tcp4", ":8080")
	if err != nil {
		w.Fatal(err)
	}
	box := &inbox{}
	srv := &http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			m := message{arrived: time.Now()}
			if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
				w.Error(err)
			}
			box.mu.Lock()
			defer box.mu.Unlock()
			box.list = append(box.list, m)
		})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			w.Error(err)
		}
	}()
	w.Cleanup(func() { _ = srv.Close(); <-done })
	return box
}

func (b *inbox) all() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.list)
}

// mailServer starts exim on a host. subjects lists the mails that it has accepted.
func (w *world) mailServer(host string) (subjects func() []string) {
	w.Helper()
	exim, _ := testenv.Find("exim4")
	conf := strings.ReplaceAll(string(readFile(w, "testdata/mail.conf")), "DIR", w.dir)
	w.start(host, exim, "-bdf", "-C", w.write("mail.conf", conf))
	return func() (list []string) {
		files, _ := filepath.Glob(filepath.Join(w.dir, "spool/input/*-H"))
		for _, f := range files {
			head := strings.ReplaceAll(string(readFile(w, f)), "\n\t", " ")
			_, subject, _ := strings.Cut(strings.ReplaceAll(head, "\n ", " "), "Subject: ")
			subject, _, _ = strings.Cut(subject, "\n")
			list = append(list, subject)
		}
		return list
	}
}

// The owner of an address dies, once as the leader of the cluster and once as one of the others:
// people get one message, by mail and by webhook, and one when it is back. So they do when the leader
// does not reach them.
func TestOneMessageForAll(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "exim4", "nft")
	w := newWorld(t, "d1", "d2", "d3", "client")
	mails := w.mailServer("client")
	box := w.hook("client")
	w.form("d1", "d2", "d3")
	w.ctl("d1", "push", w.write("k.conf", `global_defs {
    notification_email { ops@example.com }
    notification_email_from lb@example.com
    smtp_server `+addresses["client"]+`
    smtp_alert
}
cluster {
    webhook json http://`+addresses["client"]+`:8080 severity info
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress { `+vip.String()+` }
}
`))
	if out := w.ctl("d2", "notify", "test"); strings.Count(out, "sent ") != 2 {
		t.Error(out)
	}
	told := 1 // the test
	next := func(want ...string) {
		t.Helper()
		w.eventually(40*time.Second, "a message: "+want[0], func() string {
			if all := box.all(); len(all) <= told || len(mails()) <= told {
				return "there is none"
			}
			return ""
		})
		m := box.all()[told]
		for _, part := range want {
			if !strings.Contains(m.Title+"\n"+m.Text, part) {
				t.Errorf("%q is not in the message from %s:\n%s\n%s", part, m.From, m.Title, m.Text)
			}
		}
		if !slices.Contains(mails(), m.Title) {
			t.Errorf("no mail has the subject %q, but there are %q", m.Title, mails())
		}
		told++
	}
	moved := func(from, to string) string {
		return "VI_1 (" + vip.String() + ") moved from " + from + " to " + to
	}
	next("VI_1 (" + vip.String() + ") is now owned by d1")
	// The mail is in the spool before the server accepts it. If the leader dies in between, the next one repeats it.
	w.eventually(10*time.Second, "the others know that all receivers have the message", func() string {
		for _, d := range []string{"d2", "d3"} {
			record, _ := os.ReadFile(filepath.Join(w.director(d).StateDir, "alerts.json"))
			if !strings.Contains(string(record), "VI_1") || strings.Contains(string(record), `"pending"`) {
				return d + " has " + string(record)
			}
		}
		return ""
	})
	for _, leads := range []bool{true, false} {
		if leader := w.status("d1").Leader; (leader == "d1") != leads {
			t.Fatalf("%s leads the cluster", leader)
		}
		w.kill("d1")
		next(moved("d1", "d2"), "d1 does not answer", "\ncause: ", "\nnext: clusterctl why VI_1")
		w.clusterd("d1")
		next(moved("d2", "d1"), "resolved: d1 does not answer", "HEALTHY")
	}
	leader := w.status("d2").Leader
	w.nft(leader, "add table ip cut\ntable ip cut { chain out { type filter hook output priority 0; ip daddr "+
		addresses["client"]+" reject; }\n}\n")
	w.kill("d1")
	next(moved("d1", "d2"), "Sent by "+leader)
	w.eventually(20*time.Second, leader+" does not reach the receivers, and status says so", func() string {
		if out := w.ctl("d2", "status"); strings.Count(out, "this director cannot deliver ") != 2 ||
			strings.Count(out, "delivers them instead") != 2 || strings.Contains(out, "no director can deliver") {
			return out
		}
		return ""
	})
	time.Sleep(10 * time.Second) // for one too many
	if n := len(box.all()); n != told || len(mails()) != told {
		t.Errorf("%d messages and %d mails, want %d: %+v", n, len(mails()), told, box.all())
	}
}

// An operator's failover and its end are no warnings.
func TestPlannedMovesAreInfo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "client")
	box := w.hook("client")
	w.form(pair...)
	w.ctl("d1", "push", w.write("k.conf", pairConf+"cluster {\n webhook json http://"+addresses["client"]+":8080 severity info\n}\n"))
	for _, step := range [][2]string{{"", "owned by d1"}, {"failover VI_1 --yes", "from d1 to d2"}, {"failover --undo VI_1", "from d2 to d1"}} {
		before := 0
		if step[0] != "" {
			before = len(box.all())
			w.ctl("d1", strings.Fields(step[0])...)
		}
		w.eventually(20*time.Second, "an alert says "+step[1], func() (missing string) {
			missing = "none does"
			for _, m := range box.all()[before:] {
				for _, a := range m.Alerts {
					if step[0] != "" && a.Severity != "info" {
						t.Fatalf("%s: %+v", step[0], a)
					} else if strings.Contains(a.What, step[1]) {
						missing = ""
					}
				}
			}
			return missing
		})
	}
}
