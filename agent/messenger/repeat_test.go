package messenger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/config"
)

// slowReceiver takes 10 s for a request, and then fails with err. It logs the first key and the number of alerts.
func slowReceiver(t *testing.T, err error) (*outbox, chan string) {
	log := make(chan string, 100)
	r := receiver{repeats: true, send: func(_ context.Context, m alert.Message) (string, error) {
		log <- fmt.Sprint(m.Alerts[0].Key, "+", len(m.Alerts))
		time.Sleep(10 * time.Second)
		if m.Repeat {
			return "", err
		}
		return "", nil
	}}
	nobody := func(context.Context, receiver, alert.Message) (string, string, error) { return "", "", nil }
	return open(t.Context(), r, nobody, func(outcome) {}), log
}

func expectRequests(t *testing.T, log chan string, want ...string) {
	t.Helper()
	time.Sleep(2 * time.Minute)
	var got []string
	for len(log) > 0 {
		got = append(got, <-log)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A resolution overtakes the repeats, whatever becomes of them, and no repeat reopens its alert.
func TestLettersOvertakeRepeats(t *testing.T) {
	for _, err := range []error{nil, errors.New("no route"), webhook.Throttled{Wait: 10 * time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			o, log := slowReceiver(t, err)
			alerts, _ := serverAlerts(2500, false)
			o.startRound(alert.Message{Alerts: alerts, Repeat: true})
			time.Sleep(time.Second)
			o.add(nil, messageOf(serverAlert(1000, true)))
			expectRequests(t, log, "rs-00000+1000", "rs-01000+1", "rs-01001+1000", "rs-02001+499")
		})
	}
}

func TestNextRoundContinuesAnUnfinishedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, log := slowReceiver(t, nil)
		alerts, _ := serverAlerts(2000, false)
		for range 2 {
			o.startRound(alert.Message{Alerts: alerts, Repeat: true})
			time.Sleep(time.Second)
		}
		expectRequests(t, log, "rs-00000+1000", "rs-01000+1000", "rs-00000+1000")
	})
}

// A repeat obeys the webhook's minimum severity, and does not end the other severities of its problem.
func TestRepeatHasOnlyFiringAlerts(t *testing.T) {
	s := newMockService(t, "alertmanager")
	m := testMessenger(t, alert.Rules{Webhooks: []config.Webhook{{Kind: "alertmanager", URL: s.url,
		Severity: config.SeverityCritical}}}, nil, nil)
	m.setRole(t.Context(), true)
	m.repeat(alert.Repeat{Alerts: []alert.Alert{{Key: "a", Kind: alert.Problem, Severity: config.SeverityCritical},
		serverAlert(1, false)}})
	if o := (<-m.input).(outcome); o.err != nil || strings.Count(s.accepted[0], `"labels"`) != 1 {
		t.Errorf("got %s, error %v", s.accepted, o.err)
	}
}
