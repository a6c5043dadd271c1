package messenger

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/config"
)

// delivery is an outbox that posts to a mock service in simulated time.
type delivery struct {
	*outbox
	relayed, dropped int
}

func deliverTo(t *testing.T, kind string, s *mockService) *delivery {
	r := receivers(&alert.Rules{Webhooks: []config.Webhook{{Kind: kind, URL: s.url, Secret: "key"}}}, nil, nil, false)[0]
	send := r.send
	r.send = func(ctx context.Context, m alert.Message) (string, error) {
		s.setTime(time.Now())
		return send(ctx, m)
	}
	d := &delivery{}
	d.outbox = open(t.Context(), r, func(context.Context, receiver, alert.Message) (string, string, error) {
		d.relayed++
		return "", "", nil
	}, func(o outcome) {
		if o.last && o.err != nil {
			d.dropped++
		}
	})
	return d
}

// drain waits for at most a week until nothing is queued.
func (d *delivery) drain(t *testing.T) {
	t.Helper()
	for end := time.Now().Add(7 * 24 * time.Hour); !d.idle(); time.Sleep(time.Minute) {
		if time.Now().After(end) {
			t.Fatal("the queue does not drain")
		}
	}
	synctest.Wait()
}

func serverAlert(n int, over bool) alert.Alert {
	name := fmt.Sprintf("rs-%05d", n)
	return alert.Alert{Key: name, Kind: alert.Server, Subject: "web", Server: name, Name: name, What: "failed",
		Severity: config.SeverityWarning, Over: over}
}

func messageOf(alerts ...alert.Alert) alert.Message {
	return alert.Message{Cluster: "fra", From: "d1", Time: time.Now(), Alerts: alerts}
}

// serverAlerts has the alerts of n servers, and their PagerDuty events.
func serverAlerts(n int, over bool) (alerts []alert.Alert, events []string) {
	for k := range n {
		alerts = append(alerts, serverAlert(k, over))
		events = append(events, map[bool]string{false: "trigger ", true: "resolve "}[over]+alerts[k].Key)
	}
	return alerts, events
}

// forEachService runs a test in simulated time against each kind of service.
func forEachService(t *testing.T, test func(t *testing.T, s *mockService, d *delivery)) {
	for kind := range serviceSpecs {
		t.Run(kind, func(t *testing.T) {
			s := newMockService(t, kind)
			synctest.Test(t, func(t *testing.T) { test(t, s, deliverTo(t, kind, s)) })
		})
	}
}

func TestBurstStaysWithinRateLimits(t *testing.T) {
	forEachService(t, func(t *testing.T, s *mockService, d *delivery) {
		const burst = maxMessages + 50
		for n := range burst {
			d.add([]int{n}, messageOf(serverAlert(n, false)))
		}
		d.drain(t)
		if s.refused > 0 || d.dropped > 0 || len(s.accepted) < maxMessages {
			t.Errorf("%d refused, %d dropped, %d accepted", s.refused, d.dropped, len(s.accepted))
		}
		if all := strings.Join(s.accepted, ""); !strings.Contains(all, serverAlert(burst-1, false).Name) {
			t.Error("the last alert is missing")
		}
	})
}

// Another sender has used up the webhook's quota.
func TestThrottledMessagesArrive(t *testing.T) {
	forEachService(t, func(t *testing.T, s *mockService, d *delivery) {
		s.blockedUntil = time.Now().Add(10 * time.Minute)
		for n := range 3 {
			d.add([]int{n}, messageOf(serverAlert(n, false)))
		}
		d.drain(t)
		if len(s.accepted) != 3 || d.dropped > 0 || d.relayed > 0 {
			t.Fatalf("%d accepted, %d dropped, %d relayed", len(s.accepted), d.dropped, d.relayed)
		}
		for n, body := range s.accepted {
			if !strings.Contains(body, serverAlert(n, false).Name) {
				t.Errorf("message %d is %s", n, body)
			}
		}
	})
}

func TestLargeMessagesFit(t *testing.T) {
	forEachService(t, func(t *testing.T, s *mockService, d *delivery) {
		alerts, _ := serverAlerts(40, false)
		for k := range alerts {
			alerts[k].What = fmt.Sprint("failed ", k, strings.Repeat(`<&错">`, 1000))
		}
		d.add(nil, messageOf(alerts...))
		d.drain(t)
		if s.refused > 0 || len(s.accepted) == 0 {
			t.Fatalf("%d refused, %d accepted", s.refused, len(s.accepted))
		}
		body := s.accepted[0]
		if d.limits.Stateful || s.maxBody+s.maxText == 0 {
			return // no text was cut
		}
		shown := 0
		for _, a := range alerts {
			if strings.Contains(body, a.Name) {
				shown++
			}
		}
		if shown == 0 || !strings.Contains(body, fmt.Sprintf("and %d more: clusterctl status", len(alerts)-shown)) ||
			!strings.Contains(body, "Sent by d1") {
			t.Errorf("%d alerts are shown, but the count of the others or the footer is missing", shown)
		}
	})
}

func TestRetryAfter(t *testing.T) {
	start := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // of a synctest bubble
	after := func(value string) []string { return []string{"Retry-After", value} }
	for name, tt := range map[string]struct {
		kind  string
		first response
		want  time.Duration
	}{
		"seconds":       {"slack", response{status: 429, header: after("90")}, 90 * time.Second},
		"date":          {"json", response{status: 503, header: after(start.Add(7 * time.Minute).Format(http.TimeFormat))}, 7 * time.Minute},
		"past date":     {"json", response{status: 429, header: after(start.Add(-time.Hour).Format(http.TimeFormat))}, retryMin},
		"capped":        {"json", response{status: 429, header: after("86400")}, webhook.MaxRetryAfter},
		"overflow":      {"json", response{status: 429, header: after("99999999999999999999999")}, webhook.MaxRetryAfter},
		"invalid":       {"json", response{status: 429, header: after("-5")}, retryMin},
		"Feishu header": {"feishu", response{400, `{"code":99991400}`, []string{"x-ogw-ratelimit-reset", "52"}}, 52 * time.Second},
		"DingTalk ban":  {"dingtalk", response{status: 200, body: `{"errcode":410100}`}, 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMockService(t, tt.kind)
			s.inject = func(n int) *response { return map[int]*response{1: &tt.first}[n] }
			synctest.Test(t, func(t *testing.T) {
				d := deliverTo(t, tt.kind, s)
				d.add(nil, messageOf(serverAlert(0, false)))
				d.drain(t)
			})
			if len(s.requests) != 2 || s.requests[1].Sub(s.requests[0]) != tt.want {
				t.Errorf("requests at %v, want two that are %v apart", s.requests, tt.want)
			}
		})
	}
}

func TestThrottledRelayIsHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, relayed := time.Now(), make(chan time.Duration, 10)
		o := open(t.Context(),
			receiver{send: func(context.Context, alert.Message) (string, error) { return "", errors.New("no route") }},
			func(context.Context, receiver, alert.Message) (string, string, error) {
				relayed <- time.Since(began)
				return "", "", webhook.Throttled{Wait: 2 * time.Minute}
			}, func(outcome) {})
		o.add(nil, messageOf(serverAlert(0, false)))
		if gap := -<-relayed + <-relayed; gap != 2*time.Minute {
			t.Errorf("the second attempt came after %v", gap)
		}
	})
}

func TestPagerDutyGetsEveryEventOnce(t *testing.T) {
	s := newMockService(t, "pagerduty")
	s.inject = func(n int) *response {
		switch {
		case n == 38:
			return &response{status: 429}
		case n == 100:
			return &response{status: 500}
		case n >= 250 && n < 450: // more than 12 hours, in the middle of the resolves
			return &response{status: 403}
		}
		return nil
	}
	down, triggers := serverAlerts(200, false)
	up, resolves := serverAlerts(200, true)
	synctest.Test(t, func(t *testing.T) {
		d := deliverTo(t, "pagerduty", s)
		d.add([]int{1}, messageOf(down...))
		d.add([]int{2}, messageOf(up...))
		d.drain(t)
	})
	if got := s.events(t); !slices.Equal(got, append(triggers, resolves...)) || s.refused > 0 {
		t.Errorf("%d refused; %d events: %v", s.refused, len(got), got)
	}
}

func TestPagerDutyInvalidEventCostsOnlyItself(t *testing.T) {
	s := newMockService(t, "pagerduty")
	s.inject = func(n int) *response {
		if n >= 2 && n < 2+refusals {
			return &response{status: 400}
		}
		return nil
	}
	down, triggers := serverAlerts(3, false)
	synctest.Test(t, func(t *testing.T) {
		d := deliverTo(t, "pagerduty", s)
		d.add(nil, messageOf(down...))
		d.drain(t)
	})
	if got := s.events(t); !slices.Equal(got, []string{triggers[0], triggers[2]}) {
		t.Errorf("got %v", got)
	}
}

// An older leader relays whole messages.
func TestPagerDutyRelayedMessage(t *testing.T) {
	s := newMockService(t, "pagerduty")
	alerts, _ := serverAlerts(60, true)
	for k := range alerts {
		alerts[k].Key = strings.Repeat("x", 300) + alerts[k].Key
	}
	if _, err := webhook.Send(t.Context(), config.Webhook{Kind: "pagerduty", URL: s.url}, messageOf(alerts...), nil); err != nil {
		t.Fatal(err)
	}
	if got := slices.Compact(slices.Sorted(slices.Values(s.events(t)))); len(got) != 60 {
		t.Errorf("%d distinct events, want 60", len(got))
	}
}

func TestEventQueueOrder(t *testing.T) {
	critical := func(n int) alert.Alert {
		a := serverAlert(n, false)
		a.Severity = config.SeverityCritical
		return a
	}
	var q queue
	for _, a := range []alert.Alert{serverAlert(1, false), serverAlert(2, true), serverAlert(3, false),
		critical(8), critical(9), critical(2)} {
		q.addEvent(letter{m: messageOf(a)})
	}
	got := ""
	for _, l := range q {
		a := l.m.Alerts[0]
		got += fmt.Sprintf("%s%c ", a.Key[len(a.Key)-1:], a.Severity[0])
	}
	if want := "8c 9c 1w 2w 2c 3w "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFullQueuesKeepTheLatestState(t *testing.T) {
	for limit, add := range map[int]func(*queue, letter){maxMessages: (*queue).addMessage, maxEvents: (*queue).addEvent} {
		var q queue
		for n := range limit {
			add(&q, letter{m: messageOf(serverAlert(n, false))})
		}
		for round := range 4 { // ends with resolves
			for n := range 20 {
				add(&q, letter{m: messageOf(serverAlert(n, round%2 == 1))})
			}
		}
		over := map[string]bool{}
		for _, l := range q {
			for _, a := range l.m.Alerts {
				over[a.Key] = a.Over
			}
		}
		if len(q) != limit || len(over) != limit {
			t.Errorf("limit %d: %d letters about %d servers", limit, len(q), len(over))
		}
		for n := range limit {
			if over[serverAlert(n, false).Key] != (n < 20) {
				t.Fatalf("limit %d: server %d ends in the wrong state", limit, n)
			}
		}
	}
}

// A critical problem may become a warning before it ends. Its incident must still be resolved.
func TestResolvePassesTheSeverityFilter(t *testing.T) {
	ended := alert.Alert{Kind: alert.Problem, Severity: config.SeverityWarning, Over: true}
	for kind, want := range map[string]bool{"pagerduty": true, "alertmanager": true, "slack": false} {
		rules := alert.Rules{Webhooks: []config.Webhook{{Kind: kind, Severity: config.SeverityCritical}}}
		if got := receivers(&rules, nil, nil, false)[0].wants(ended); got != want {
			t.Errorf("%s gets the resolve: %v, want %v", kind, got, want)
		}
	}
}
