package wire

import (
	"math/bits"
	"time"
)

// timedLoss decides losses from a frame's class and send time instead of its position in the path's
// traffic. Two runs with different traffic then lose the frames that they have in common alike.
type timedLoss struct {
	seed uint64
	slot time.Duration   // the millisecond of the latest frame
	sent [classes]uint32 // frames per class in that millisecond
}

func (t *timedLoss) lost(now time.Duration, class Class, r Ratio) bool {
	if slot := now / time.Millisecond; slot != t.slot {
		t.slot, t.sent = slot, [classes]uint32{}
	}
	n := &t.sent[bits.TrailingZeros8(uint8(class))]
	*n++
	dice := Stream{state: mix(t.seed+uint64(t.slot)) + uint64(class)<<32 + uint64(*n)}
	return dice.Chance(r)
}
