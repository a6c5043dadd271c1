package connsync

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster/flows"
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

// A former owner's kernel can keep an outdated template. That breaks no connection.
func TestLastingLossOfTemplates(t *testing.T) {
	now := api.Flows{Audit: &flows.AuditState{Missing: 1, Lasting: 1}}
	if text, _ := lastingLoss(now, 1); strings.Contains(text, "break") || !strings.Contains(text, "sticky assignments") {
		t.Errorf("a template is missing: %s", text)
	}
	now.Audit.LastingVIPs = []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	if text, _ := lastingLoss(now, 1); !strings.Contains(text, "connections even after a repair, so they would break") {
		t.Errorf("a connection is missing: %s", text)
	}
}
