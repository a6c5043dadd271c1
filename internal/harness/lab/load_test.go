package lab_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorate/internal/harness/lab"
)

var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(ms time.Duration) time.Time { return began.Add(ms * time.Millisecond) }

// get makes a finished request from instants in milliseconds. Without a server it is lost.
func get(sent, done time.Duration, server string) lab.Exchange {
	e := lab.Exchange{Sent: at(sent), Done: at(done), Server: server}
	if server == "" {
		e.Err = errors.New("timed out")
	}
	return e
}

func TestSummarize(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		requests []lab.Exchange
		want     lab.Summary
	}{
		"none": {nil, lab.Summary{Served: map[string]int{}}},
		"all good, in any order": {
			[]lab.Exchange{get(40, 45, "rs1"), get(0, 5, "rs2"), get(20, 25, "rs1")},
			lab.Summary{Sent: 3,
				Served: map[string]int{"rs1": 2, "rs2": 1}},
		},
		"an outage: a request sent in it may be answered late, by a retransmission": {
			[]lab.Exchange{get(0, 5, "rs1"), get(20, 1020, ""), get(40, 1040, ""), get(60, 990, "rs2"),
				get(80, 85, "rs1"),
				get(100, 106, "rs1")},
			lab.Summary{Sent: 6, Lost: 2, FirstLost: at(20), LastLost: at(40), Recovered: at(85),
				Gap: 100 * ms, GapFrom: at(20), Served: map[string]int{"rs1": 3, "rs2": 1}},
		},
		"a client that is not scheduled causes no gap": {
			[]lab.Exchange{get(0, 5, "rs1"), get(50, 1600, ""), get(1600, 1605, "rs1")},
			lab.Summary{Sent: 3, Lost: 1, FirstLost: at(50), LastLost: at(50), Recovered: at(1605), Gap: 50 * ms,
				GapFrom: at(50), Pause: 1550 * ms, PauseFrom: at(50), Served: map[string]int{"rs1": 2}},
		},
		"never good again": {
			[]lab.Exchange{get(0, 5, "rs1"), get(20, 1020, "")},
			lab.Summary{Sent: 2, Lost: 1, FirstLost: at(20), LastLost: at(20), Gap: 50 * ms, GapFrom: at(20),
				Served: map[string]int{"rs1": 1}},
		},
	} {
		got := lab.Summarize(c.requests, 50*ms)
		got.LastError = nil
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
