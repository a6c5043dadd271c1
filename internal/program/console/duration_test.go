package console

import (
	"testing"
	"time"
)

// Wherever a duration or an instant is taken, days and weeks are understood, and what is not says
// what would be.
func TestDurations(t *testing.T) {
	day := 24 * time.Hour
	for text, want := range map[string]time.Duration{"1d": day, "2w": 14 * day,
		"1w1d12h": 8*day + 12*time.Hour,
		"0.5d":    day / 2, "90s": 90 * time.Second, "-5s": -5 * time.Second,
		"": -1, "1": -1, "d": -1, "1x": -1, "1d-5h": -1, "99999999999999999999d": -1, "1d1": -1} {
		got, err := ParseDuration(text)
		if want == -1 && err == nil || want != -1 && (err != nil || got != want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	now := time.Date(2026, 11, 20, 13, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{"1d": "2026-11-19T13:00:00Z",
		"2026-11-20 12:30":          "2026-11-20T12:30:00Z",
		"2026-11-01":                "2026-11-01T00:00:00Z",
		"2026-11-20T13:00:00+01:00": "2026-11-20T12:00:00Z", "-1h": "", "yesterday": ""} {
		var s Since
		err := s.Set(text)
		if got := s.Time(now).UTC().Format(time.RFC3339); (err != nil) != (want == "") || err == nil &&
			got != want {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
}
