package heal

import (
	"testing"
	"time"

	"quorate/internal/rules/fitness"
)

// Each character is a test that takes two seconds, while the owner reports a newer loss: '.' passes, 's' is cut short by
// a stall, and '?' loses a ping.
func TestProofAgainstLoss(t *testing.T) {
	verdicts := map[rune]fitness.Verdict{'.': fitness.Fit, 's': fitness.Untested, '?': fitness.Unknown}
	for tests, want := range map[string]bool{
		"......":      false, // no test has begun since the first sighting that counts
		".......":     true,
		"..s..s...":   true,
		"......s":     false,
		"....ssss...": false,
		"....?...":    false,
		".......?":    false,
	} {
		s, now, got := selfTest{test: fitness.Test{Finding: fitness.Loss}}, time.Minute, false
		for _, c := range tests {
			began := now
			now += 2 * time.Second
			s.record(now, began, verdicts[c])
			got = s.contrasts(now, began+time.Second)
		}
		if got != want {
			t.Errorf("%s: got %t", tests, got)
		}
	}
}
