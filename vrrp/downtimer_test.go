package vrrp

import (
	"testing"
	"time"
)

func TestShortenTimerMakesUpForLateness(t *testing.T) {
	const now, skew = time.Second, 156 * time.Millisecond // of priority 100
	for late, want := range map[time.Duration]time.Duration{
		0:                     skew,
		30 * time.Millisecond: skew - 30*time.Millisecond,
		time.Second:           skew / 2, // priorities still order backups that are all late
	} {
		cfg := testConfig()
		i := startedBackup(cfg)
		i.Step(0, Receive{packetOf(t, cfg, peer, 150)})
		i.Step(now, Constrain{Directive: ShortenTimer{Master: peer, For: now, Skew: 256 * time.Millisecond, Late: late}})
		if at, _ := i.Deadline(); at != now+want {
			t.Errorf("noticed %v late: takes over after %v, want %v", late, at-now, want)
		}
	}
}
