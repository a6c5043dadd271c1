package messenger

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/config"
)

// A server that is down gets each message as soon as it is back, in order. What it refuses again
// and again is dropped, so that the next one passes, and after half a day nobody wants to read it.
func TestOutbox(t *testing.T) {
	nobody := func(context.Context, receiver, alert.Message) (answer, by string, err error) { return "", "", nil }
	for _, tt := range []struct {
		name   string
		err    func(text string, now time.Duration) error
		others relay
		want   string // what came of three messages, and when
	}{
		{"well", func(string, time.Duration) error { return nil }, nobody, "a ok 0s, b ok 0s, c ok 0s"},
		{"down for 10 s", func(_ string, now time.Duration) error {
			if now < 10*time.Second {
				return errors.New("refused")
			}
			return nil
		}, nobody, "a ok 15s, b ok 15s, c ok 15s"},
		{"does not like b", func(text string, _ time.Duration) error {
			if text == "b" {
				return webhook.Refused("400")
			}
			return nil
		}, nobody, "a ok 0s, b dropped 15s, c ok 15s"},
		{"down for ever", func(string, time.Duration) error { return errors.New("refused") }, nobody,
			"a dropped 12h3m31s, b dropped 12h3m31s, c dropped 12h3m31s"},
		{"this director is cut off", func(string, time.Duration) error { return errors.New("no route") },
			func(context.Context, receiver, alert.Message) (string, string, error) { return "", "d2", nil },
			"a ok by d2 0s, b ok by d2 0s, c ok by d2 0s"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				began := time.Now()
				var got []string
				done := make(chan struct{}, 3)
				o := open(ctx, receiver{send: func(_ context.Context, m alert.Message) (string, error) {
					return "", tt.err(m.Alerts[0].What, time.Since(began))
				}}, tt.others, func(o outcome) {
					if !o.last {
						return
					}
					word := "ok"
					if o.by != "" {
						word += " by " + o.by
					} else if o.err != nil {
						word = "dropped"
					}
					got = append(got, fmt.Sprintf("%c %s %v", 'a'+rune(o.ids[0]), word, time.Since(began)))
					done <- struct{}{}
				})
				for k, text := range []string{"a", "b", "c"} {
					o.add([]int{k}, alert.Message{Time: began, Alerts: []alert.Alert{{What: text}}})
				}
				for range 3 {
					<-done
				}
				if s := strings.Join(got, ", "); s != tt.want {
					t.Errorf("got  %s\nwant %s", s, tt.want)
				}
			})
		})
	}
}

// Names of receivers are shown in the status and in logs: they have no passwords.
func TestNamesOfReceivers(t *testing.T) {
	c, ds := config.Parse("k", config.Files{"k": `global_defs {
 notification_email { a@example.com
 b@example.com }
 smtp_server 192.0.2.25
 smtp_auth lb s3cr3t
}
cluster {
 webhook dingtalk https://oapi.dingtalk.com/robot/send?access_token=s3cr3t secret s3cr3t
 webhook slack file:/etc/keepalived/slack
}`}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	r := alert.RulesOf(c)
	for each, want := range map[bool]string{
		false: "mail to a@example.com, b@example.com via 192.0.2.25:25|dingtalk oapi.dingtalk.com|slack /etc/keepalived/slack",
		true:  "mail to a@example.com via 192.0.2.25:25|mail to b@example.com via 192.0.2.25:25|dingtalk oapi.dingtalk.com|slack /etc/keepalived/slack",
	} {
		var names []string
		for _, r := range receivers(&r, nil, nil, each) {
			names = append(names, r.name)
		}
		if got := strings.Join(names, "|"); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestWireName checks that older directors still recognize the recipient of a relayed mail.
func TestWireName(t *testing.T) {
	const text = "global_defs {\n notification_email {\n a@example.com\n }\n smtp_server 192.0.2.25\n}\n"
	c, _ := config.Parse("k.conf", config.Files{"k.conf": text}, config.Options{})
	r := receivers(new(alert.RulesOf(c)), nil, nil, false)[0]
	if got, want := r.wireName, "mail to a@example.com by 192.0.2.25:25"; got != want {
		t.Errorf("wireName = %q, want %q", got, want)
	}
}
