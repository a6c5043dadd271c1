package messenger

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/cluster/stream"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
)

// testMessenger returns a Messenger that the test drives in place of Run. What it publishes goes to
// the follower, if there is one.
func testMessenger(t *testing.T, rules alert.Rules, before []alert.Told, follower *Messenger) *Messenger {
	m := New(Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Finding: func(node.Condition) {},
		Fleet: &fleet.Members{Now: time.Now, Self: func() *identity.Identity { return &identity.Identity{Name: "d1"} }},
		Publish: func(b []byte) error {
			if len(b) > stream.MaxData {
				t.Errorf("a piece has %d bytes", len(b))
			}
			if follower != nil {
				if err := follower.Hear(b); err != nil {
					t.Error(err)
				}
				follower.take(t.Context(), <-follower.input)
			}
			return nil
		}})
	m.rules, m.machine = rules, alert.New(clock.Instant(), before)
	m.inherit(before)
	m.relaying = nil // there is no director to relay through
	m.looking = true // nor one to ask for the status
	return m
}

// A chat has received a resolve and PagerDuty has not, when the leader dies. Both a follower and the
// restarted leader deliver it to PagerDuty, and only there.
func TestNextSenderDeliversPendingResolves(t *testing.T) {
	for _, next := range []string{"follower", "restarted leader"} {
		t.Run(next, func(t *testing.T) {
			pagerDuty := newMockService(t, "pagerduty")
			var throttle atomic.Bool
			throttle.Store(true)
			pagerDuty.inject = func(int) *response {
				return map[bool]*response{true: {status: 429}}[throttle.Load()]
			}
			var chatMessages atomic.Int32
			chat := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { chatMessages.Add(1) }))
			defer chat.Close()
			rules := alert.Rules{Webhooks: []config.Webhook{{Kind: "json", URL: chat.URL},
				{Kind: "pagerduty", URL: pagerDuty.url}}}
			up, resolves := serverAlerts(2, true)
			var told []alert.Told
			for _, a := range up {
				told = append(told, alert.Told{Alert: a, At: time.Now()})
			}

			successor := testMessenger(t, rules, nil, nil)
			leader := testMessenger(t, rules, told, successor)
			leader.setRole(t.Context(), true)
			leader.post(t.Context(), worded{1, messageOf(up...)})
			for seen := make(map[*outbox]bool); len(seen) < 2; { // until each receiver has an outcome
				o := (<-leader.input).(outcome)
				seen[o.from] = true
				leader.take(t.Context(), o)
			}
			leader.share()
			for _, o := range leader.boxes {
				o.stop()
			}

			if next == "restarted leader" {
				b, err := os.ReadFile(filepath.Join(leader.cfg.Dir, fileName))
				if err != nil {
					t.Fatal(err)
				}
				if err := json.Unmarshal(b, &told); err != nil {
					t.Fatal(err)
				}
				successor = testMessenger(t, rules, told, nil)
			}
			throttle.Store(false)
			successor.setRole(t.Context(), true)
			for range resolves {
				select {
				case v := <-successor.input:
					successor.take(t.Context(), v)
				case <-time.After(time.Minute):
					t.Fatal("the next sender does not deliver")
				}
			}
			got := pagerDuty.events(t)
			if !slices.Equal(got, resolves) || chatMessages.Load() != 1 {
				t.Errorf("PagerDuty got %q, the chat %d messages", got, chatMessages.Load())
			}
			if slices.ContainsFunc(successor.record(), func(t alert.Told) bool { return t.Backlog != nil }) {
				t.Errorf("still pending: %+v", successor.record())
			}
		})
	}
}

// A follower learns of every open alert, even if the record changes faster than it can be published.
func TestLargeRecordIsShared(t *testing.T) {
	const open = 3000
	var told []alert.Told
	for n := range open {
		told = append(told, alert.Told{Alert: serverAlert(n, false), State: config.SeverityWarning, At: time.Now()})
	}
	follower := testMessenger(t, alert.Rules{}, nil, nil)
	leader := testMessenger(t, alert.Rules{}, told, follower)
	for range 10 {
		leader.share()
		for range 3 {
			leader.publishPiece()
		}
	}
	if n := len(follower.machine.Told()); n != open {
		t.Errorf("the follower knows %d of %d open alerts", n, open)
	}
}

// A push that moves a webhook to another line must not discard its queue.
func TestPushKeepsTheQueue(t *testing.T) {
	hook := config.Webhook{Kind: "pagerduty", URL: newMockService(t, "pagerduty").url}
	m := testMessenger(t, alert.Rules{Webhooks: []config.Webhook{hook}}, nil, nil)
	m.setRole(t.Context(), true)
	before := m.boxes[0]
	hook.Pos.Line++
	m.take(t.Context(), alert.Rules{Webhooks: []config.Webhook{hook}})
	if m.boxes[0] != before {
		t.Error("the outbox was replaced")
	}
}

// A throttled webhook has neither an alert nor its resolve when the leader dies. It gets both.
func TestNextSenderDeliversAlertBeforeItsResolve(t *testing.T) {
	var throttle atomic.Bool
	throttle.Store(true)
	got := make(chan alert.Message, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if throttle.Load() {
			w.Header().Set("Retry-After", "600")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		var m alert.Message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		got <- m
	}))
	defer hook.Close()
	rules := alert.Rules{Webhooks: []config.Webhook{{Kind: "json", URL: hook.URL}}}
	down, up := serverAlert(1, false), serverAlert(1, true)
	successor := testMessenger(t, rules, nil, nil)
	leader := testMessenger(t, rules, []alert.Told{{Alert: up, At: time.Now()}}, successor)
	leader.setRole(t.Context(), true)
	leader.boxes[0].add([]int{1}, messageOf(down)) // neither is open: another receiver has them
	leader.boxes[0].add([]int{2}, messageOf(up))
	leader.take(t.Context(), <-leader.input)
	leader.boxes[0].stop()

	throttle.Store(false)
	successor.setRole(t.Context(), true)
	for _, want := range []alert.Alert{down, up} {
		select {
		case m := <-got:
			if !slices.Equal(m.Alerts, []alert.Alert{want}) {
				t.Fatalf("got %+v, want %+v", m.Alerts, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("not delivered: %+v", want)
		}
	}
}

// The leader dies while one receiver has an alert and the request to another is still open.
func TestNextSenderRepeatsAnUnansweredRequest(t *testing.T) {
	var requests atomic.Int32
	arrived, died := make(chan struct{}, 2), make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		if requests.Add(1) == 1 {
			<-died
		}
	}))
	defer slow.Close()
	defer close(died)
	rules := alert.Rules{Webhooks: []config.Webhook{{Kind: "json", URL: newMockService(t, "json").url},
		{Kind: "json", URL: slow.URL}}}
	down := serverAlert(1, false)
	successor := testMessenger(t, rules, nil, nil)
	leader := testMessenger(t, rules, []alert.Told{{Alert: down, State: down.Severity, At: time.Now()}}, successor)
	leader.setRole(t.Context(), true)
	leader.post(t.Context(), worded{1, messageOf(down)})
	<-arrived
	leader.take(t.Context(), <-leader.input)
	leader.share()
	for _, o := range leader.boxes {
		o.stop()
	}

	successor.setRole(t.Context(), true)
	select {
	case <-arrived:
	case <-time.After(30 * time.Second):
		t.Fatal("the alert is lost")
	}
}
