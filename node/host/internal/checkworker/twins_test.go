package checkworker

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/config"
	"quorate/node"
)

func TestTwinsHaveTheSameServer(t *testing.T) {
	tw, shared := newTwins(), &config.Check{}
	joins := func(id node.ProbeID, server string) bool {
		return tw.joins(node.RunProbe{ID: id, Check: shared, Server: netip.MustParseAddr(server), Twins: true})
	}
	if joins("a", "10.0.0.1") || joins("b", "10.0.0.2") || !joins("c", "10.0.0.1") {
		t.Error("only c is a twin")
	}
	if got := tw.of("a"); !slices.Equal(got, []node.ProbeID{"c"}) {
		t.Errorf("a also answers %v", got)
	}
}
