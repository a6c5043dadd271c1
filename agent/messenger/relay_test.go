package messenger

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// Release fa8ea598 must keep an alert's code, or Alertmanager would take the repeat for a new alert.
func TestRelayOfARepeatKeepsTheLabels(t *testing.T) {
	m := messageOf(serverAlert(1, false))
	m.Repeat, m.Lifetime, m.Alerts[0].Code = true, time.Minute, "store.disk"
	var code string
	call := func(_ context.Context, _, _ string, in, _ any) error {
		if b := cluster.JSON(in); bytes.Contains(b, []byte(`"repeat"`)) || bytes.Contains(b, []byte(`"lifetime_ns"`)) {
			return api.Errorf(api.CodeUsage, "request body: unknown field")
		}
		code = in.(Letter).Message.Alerts[0].Code
		return nil
	}
	if _, err := relayThrough(t.Context(), call, Letter{Message: m}); err != nil || code != "store.disk" {
		t.Errorf("code %q, error %v", code, err)
	}
}

// Older releases reject a letter with unknown fields.
func TestRelayThroughOlderRelease(t *testing.T) {
	var old struct {
		Place   int
		To      string
		Message struct {
			Cluster, From, Time, Verdict string
			Alerts                       []struct{ Key, Kind, Subject, Server, Severity, Name, What, Since string }
		}
	}
	call := func(_ context.Context, _, _ string, in, _ any) error {
		d := json.NewDecoder(bytes.NewReader(cluster.JSON(in)))
		d.DisallowUnknownFields()
		old.Message.Verdict = ""
		if err := d.Decode(&old); err != nil {
			return api.Errorf(api.CodeUsage, "request body: %v", err)
		}
		return nil
	}
	for age, verdict := range map[time.Duration]string{0: "DEGRADED", time.Minute: ""} {
		m := messageOf(serverAlert(1, false))
		m.Verdict, m.VerdictTime, m.Alerts[0].Code = health.Degraded, time.Now().Add(-age), "vrrp.filtered"
		if _, err := relayThrough(t.Context(), call, Letter{Message: m}); err != nil || old.Message.Verdict != verdict {
			t.Errorf("after %v: verdict %q, error %v", age, old.Message.Verdict, err)
		}
	}
}
