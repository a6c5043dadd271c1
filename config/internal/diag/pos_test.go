package diag

import (
	"encoding/json"
	"testing"
	"unsafe"
)

// TestPos: directors of different versions exchange findings, so their JSON stays; the tree of a
// large file is made of positions, so they stay small.
func TestPos(t *testing.T) {
	for want, p := range map[string]Pos{
		`{"file":"a b.conf","line":3,"column":7}`: At("a b.conf", 3, 7),
		`{"file":"","line":0,"column":0}`:         {},
	} {
		got, err := json.Marshal(p)
		if err != nil || string(got) != want {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
		var back Pos
		if err := json.Unmarshal(got, &back); err != nil || back != p {
			t.Errorf("%s reads back as %v, %v", got, back, err)
		}
	}
	if n := unsafe.Sizeof(Pos{}); n > 16 {
		t.Errorf("a position has %d bytes", n)
	}
}
