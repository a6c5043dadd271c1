package stranded

import (
	"testing"
	"time"
)

// Whenever the path breaks during a drain, the clients hang for less than 10 s.
func TestBrokenPathEndsDrain(t *testing.T) {
	for after := beat; after < 12*time.Second; after += beat {
		b, conns := newDrainBench(t, nil)
		b.move(b.d1, b.d2)
		b.run(after)
		b.drained(conns)
		b.d1.dropsTests = true
		if b.run(9 * time.Second); len(b.open) > 0 {
			t.Errorf("the path breaks %v after the move, and %d clients still wait", after, len(b.open))
		}
	}
}
