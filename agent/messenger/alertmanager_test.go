package messenger

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/host/clock"
)

// realAlertmanager is an Alertmanager on loopback, with a webhook that records its notifications.
type realAlertmanager struct {
	t            *testing.T
	dir, address string
	stop         func()

	mu       sync.Mutex
	notified []string // "firing d1"
}

type storedAlert struct {
	Fingerprint      string
	Labels           map[string]string
	StartsAt, EndsAt time.Time
}

func newAlertmanager(t *testing.T) *realAlertmanager {
	testenv.Need(t, "prometheus-alertmanager")
	am := &realAlertmanager{t: t, dir: t.TempDir()}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n struct {
			Status      string
			GroupLabels struct{ Subject string }
		}
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			t.Error(err)
		}
		am.mu.Lock()
		defer am.mu.Unlock()
		am.notified = append(am.notified, n.Status+" "+n.GroupLabels.Subject)
	}))
	t.Cleanup(hook.Close)
	yml := "route: {receiver: test, group_by: [subject], group_wait: 50ms, group_interval: 100ms}\n" +
		"receivers: [{name: test, webhook_configs: [{url: '" + hook.URL + "'}]}]\n"
	if err := os.WriteFile(filepath.Join(am.dir, "am.yml"), []byte(yml), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	am.address = l.Addr().String()
	l.Close()
	am.start()
	return am
}

func (am *realAlertmanager) start() {
	path, _ := testenv.Find("prometheus-alertmanager")
	cmd := exec.Command(path, "--config.file", filepath.Join(am.dir, "am.yml"), "--storage.path", am.dir,
		"--web.listen-address", am.address, "--cluster.listen-address=", "--log.level=warn")
	cmd.Stderr = am.t.Output()
	if err := cmd.Start(); err != nil {
		am.t.Fatal(err)
	}
	am.stop = sync.OnceFunc(func() { cmd.Process.Signal(syscall.SIGTERM); cmd.Wait() })
	am.t.Cleanup(am.stop)
	poll.Eventually(am.t, "Alertmanager answers", func() error {
		_, err := am.get("/-/ready")
		return err
	})
}

// shows waits until the firing alerts have these subjects.
func (am *realAlertmanager) shows(subjects ...string) (alerts map[string]storedAlert) {
	am.t.Helper()
	poll.Eventually(am.t, fmt.Sprint("Alertmanager shows ", subjects), func() error {
		body, err := am.get("/api/v2/alerts")
		if err != nil {
			return err
		}
		var list []storedAlert
		if err := json.Unmarshal(body, &list); err != nil {
			return err
		}
		var got []string
		alerts = map[string]storedAlert{}
		for _, a := range list {
			got, alerts[a.Labels["subject"]] = append(got, a.Labels["subject"]), a
		}
		if slices.Sort(got); !slices.Equal(got, subjects) {
			return fmt.Errorf("it shows %v", got)
		}
		return nil
	})
	return alerts
}

// hasNotified waits until these are all the notifications so far.
func (am *realAlertmanager) hasNotified(want ...string) {
	am.t.Helper()
	poll.Eventually(am.t, fmt.Sprint("Alertmanager has notified ", want), func() error {
		am.mu.Lock()
		defer am.mu.Unlock()
		if !slices.Equal(am.notified, want) {
			return fmt.Errorf("it has notified %v", am.notified)
		}
		return nil
	})
}

// restart waits until Alertmanager has recorded the answers to its notifications, and restarts it.
func (am *realAlertmanager) restart(notifications int) {
	poll.Eventually(am.t, "the notifications are complete", func() error {
		metrics, err := am.get("/metrics")
		want := fmt.Sprintf("\nalertmanager_notification_latency_seconds_count{integration=\"webhook\"} %d\n", notifications)
		if err == nil && !bytes.Contains(metrics, []byte(want)) {
			err = fmt.Errorf("the metrics lack %q", want)
		}
		return err
	})
	am.stop()
	am.start()
}

func (am *realAlertmanager) get(path string) ([]byte, error) {
	res, err := http.Get("http://" + am.address + path)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	return io.ReadAll(res.Body)
}

// fastSender drives a sending Messenger whose machine's clock runs ahead of real time.
type fastSender struct {
	*Messenger
	t     *testing.T
	now   time.Duration
	nodes []health.NodeLine
}

func newFastSender(t *testing.T, rules alert.Rules, before []alert.Told) *fastSender {
	s := &fastSender{Messenger: testMessenger(t, rules, before, nil), t: t, now: clock.Instant()}
	s.setRole(t.Context(), true)
	return s
}

// sees lets d pass while each of the subjects has a problem, and waits until exactly those count as notified.
func (s *fastSender) sees(d time.Duration, subjects ...string) {
	s.t.Helper()
	for end := s.now + d; s.now < end; s.now += 2 * time.Second {
		st := &health.Status{Time: time.Now(), Nodes: s.nodes}
		for _, subject := range subjects {
			st.Problems = append(st.Problems, health.Problem{Verdict: health.Degraded, Code: "store.disk",
				Subject: subject, Text: "the disk is full"})
		}
		s.machine.Step(s.now, alert.Looked{Status: st})
		s.step(s.t.Context(), alert.Tick{})
	}
	poll.Eventually(s.t, fmt.Sprint("the open alerts are ", subjects), poll.True(func() bool {
		for len(s.input) > 0 {
			s.take(s.t.Context(), <-s.input)
		}
		var open []string
		for _, told := range s.machine.Told() {
			if told.State != "" {
				open = append(open, told.Alert.Subject)
			}
		}
		slices.Sort(open)
		return slices.Equal(open, subjects) && !slices.ContainsFunc(s.boxes, func(o *outbox) bool { return !o.idle() })
	}))
}

// Open alerts survive restarts of Alertmanager and a change of the sender, and notify only once.
func TestRealAlertmanager(t *testing.T) {
	am, chat := newAlertmanager(t), newMockService(t, "json")
	rules := alert.Rules{Webhooks: []config.Webhook{{Kind: "alertmanager", URL: "http://" + am.address},
		{Kind: "json", URL: chat.url}}}
	s := newFastSender(t, rules, nil)

	// In a mixed cluster, an alert is opened as release fa8ea598 opens it.
	s.nodes = []health.NodeLine{{Name: "d1", Version: "old"}, {Name: "d2", Version: "new"}}
	s.sees(20*time.Second, "d1")
	am.hasNotified("firing d1")
	s.nodes[0].Version = "new"
	s.sees(20*time.Second, "d1", "d2")
	am.hasNotified("firing d1", "firing d2")
	opened := am.shows("d1", "d2")
	if long, short := time.Until(opened["d1"].EndsAt), time.Until(opened["d2"].EndsAt); long < 23*time.Hour ||
		short > 15*time.Minute {
		t.Errorf("the alerts expire in %v and %v, want a day and 15 minutes", long, short)
	}

	areBack := func() {
		t.Helper()
		for subject, a := range am.shows("d1", "d2") {
			if was := opened[subject]; a.Fingerprint != was.Fingerprint || !a.StartsAt.Equal(was.StartsAt) {
				t.Errorf("%+v is repeated as %+v", was, a)
			}
		}
	}
	am.restart(2)
	s.sees(time.Minute, "d1", "d2")
	areBack()

	record := s.record()
	s.setRole(t.Context(), false)
	am.restart(0)
	s = newFastSender(t, rules, record)
	s.sees(2*time.Second, "d1", "d2")
	areBack()

	// The alert of d3 shows that Alertmanager has processed the repeats before it.
	s.sees(20*time.Second, "d1", "d2", "d3")
	am.hasNotified("firing d1", "firing d2", "firing d3")
	s.sees(20*time.Second, "d2", "d3")
	am.hasNotified("firing d1", "firing d2", "firing d3", "resolved d1")
	am.restart(2)
	s.sees(time.Minute, "d2", "d3")
	am.shows("d2", "d3")

	// An alert with a day's lifetime resolves without a restart in between, too.
	s.nodes = []health.NodeLine{{Name: "d1", Version: "old"}, {Name: "d2", Version: "new"}}
	s.sees(2*time.Second, "d2", "d3")
	poll.Eventually(t, "the lifetime is extended", poll.True(func() bool {
		return time.Until(am.shows("d2", "d3")["d2"].EndsAt) > 23*time.Hour
	}))
	s.nodes = nil
	s.sees(20*time.Second, "d3")
	am.shows("d3")

	chat.mu.Lock()
	defer chat.mu.Unlock()
	if len(chat.accepted) != 5 || strings.Contains(strings.Join(chat.accepted, ""), "lifetime") {
		t.Errorf("the json webhook got %q, want three openings and two resolutions", chat.accepted)
	}
}

// Alertmanager takes the alerts of a request one at a time, and may notify between any two.
func TestAlertmanagerNotifiesWithinRequest(t *testing.T) {
	am := newAlertmanager(t)
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var list []json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&list); err != nil {
			t.Error(err)
		}
		for _, one := range list {
			res, err := http.Post("http://"+am.address+r.URL.Path, "application/json", strings.NewReader("["+string(one)+"]"))
			if err != nil {
				t.Error(err)
				return
			}
			res.Body.Close()
			time.Sleep(250 * time.Millisecond) // more than group_interval
		}
	}))
	defer slow.Close()
	var want []string
	for _, severity := range []string{config.SeverityInfo, config.SeverityWarning, config.SeverityCritical} {
		for _, status := range []string{"firing", "resolved"} {
			m := alert.Message{Time: time.Now(), Alerts: []alert.Alert{{Kind: alert.Problem, Subject: severity,
				Severity: severity, Since: time.Now().Add(-time.Minute), Over: status == "resolved"}}}
			if _, err := webhook.Send(t.Context(), config.Webhook{Kind: "alertmanager", URL: slow.URL}, m, nil); err != nil {
				t.Fatal(err)
			}
			want = append(want, status+" "+severity)
			am.hasNotified(want...)
		}
	}
}
