package supervisor

import (
	"fmt"
	"reflect"
	"testing"

	"quorate/internal/rules/stranded"
)

// The reports of many instances in a large cluster arrive whole.
func TestDrainsInParts(t *testing.T) {
	var drains []stranded.Drain
	for k := range stranded.MaxVIPs {
		d := stranded.Drain{Instance: fmt.Sprint("VI_", k), Phase: stranded.Owning}
		for n := range 30 {
			d.Paths = append(d.Paths, stranded.Path{Node: fmt.Sprint("director-", n), Obstacle: stranded.Blocked})
		}
		drains = append(drains, d)
	}
	var a Assembler
	var got Status
	for _, m := range SplitStatus(Message{Drains: drains}, nil, nil, nil) {
		if size := JSONLen(m); size > MaxMessage {
			t.Errorf("part %d has %d bytes", m.Part, size)
		}
		got, _ = a.Add(m)
	}
	if !reflect.DeepEqual(got.Drains, drains) {
		t.Errorf("%d of %d reports have arrived", len(got.Drains), len(drains))
	}
}
