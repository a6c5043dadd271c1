package pulse

import (
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	for _, tt := range []struct{ now, want time.Duration }{
		{0, 2 * time.Second},
		{300 * time.Millisecond, 1700 * time.Millisecond},
		{1900 * time.Millisecond, 100 * time.Millisecond},
		{1999 * time.Millisecond, 2001 * time.Millisecond},
		{2001 * time.Millisecond, 1999 * time.Millisecond},
	} {
		if got := next(time.Unix(1e9, int64(tt.now)), 2*time.Second); got != tt.want {
			t.Errorf("at %v: %v, want %v", tt.now, got, tt.want)
		}
	}
}
