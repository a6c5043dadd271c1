package connsync

import (
	"testing"

	"quorate/node"
)

func TestCrowd(t *testing.T) {
	var last node.Condition
	for _, step := range []struct {
		buckets, conns int
		want           bool
	}{
		{4096, 60_000, false},
		{4096, 100_000, true},
		{4096, 60_000, true},
		{4096, 30_000, false},
		{4096, 100_000, true},
		{262144, 2_000_000, false},
		{0, 2_000_000, false},
	} {
		c := crowdedCondition(step.buckets, step.conns, last.Text != "")
		if (c.Text != "") != step.want || c.Kind != node.EventFlowsCrowded { // the kind also ends the remark
			t.Errorf("%+v: %+v", step, c)
		}
		if last.Text != "" && c.Text != "" && c.Text != last.Text {
			t.Errorf("%+v: the text changed to %q, which is logged again", step, c.Text)
		}
		last = c
	}
}
