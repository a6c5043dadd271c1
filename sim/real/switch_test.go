package real

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// A frame that misses the link is not recorded. As a crashed owner's last advert, it would make the
// takeover look one interval faster than it was.
func TestFrameAfterLinkDown(t *testing.T) {
	f := newFabric([]*wire.LAN{wire.NewLAN("lan0", 1, wire.Range{})})
	for i, name := range []string{"d1", "d2"} {
		f.add(name, 0, &port{mac: wire.MAC{2, 5: byte(i)}, carrier: func(bool) error { return nil }})
	}
	recorded := 0
	f.sight = func(time.Duration, int, int, bool, []byte) { recorded++ }
	for _, up := range []bool{true, false} {
		if err := f.carrier(0, 0, up); err != nil {
			t.Fatal(err)
		}
		f.send(0, 0, bytes.Repeat([]byte{0xff}, 60))
		if recorded != 1 || len(f.queue) != 1 {
			t.Errorf("link up %v: %d frames recorded and %d delivered, want one each", up, recorded, len(f.queue))
		}
	}
}

func TestLagOfSwitchIsReported(t *testing.T) {
	f := newFabric([]*wire.LAN{wire.NewLAN("lan0", 1, wire.Range{})})
	for i, name := range []string{"d1", "d2"} {
		f.add(name, 0, &port{mac: wire.MAC{2, 5: byte(i)}})
	}
	f.send(0, 0, bytes.Repeat([]byte{0xff}, 60))
	f.start = f.start.Add(-time.Hour)
	close(f.done)
	f.deliver()
	failure := scenario.Failed("two owners")
	err := withLag(failure, f.takeLag())
	if !errors.Is(err, scenario.ErrExpect) || !strings.Contains(err.Error(), "up to 1h") {
		t.Errorf("after a late frame: %v", err)
	}
	if err := withLag(failure, f.takeLag()); err.Error() != failure.Error() {
		t.Errorf("without a late frame: %v", err)
	}
}
