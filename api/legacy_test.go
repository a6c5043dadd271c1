package api

import (
	"net/url"
	"testing"

	"quorate/cluster"
	"quorate/internal/rules/problem"
)

func TestNotUpgradedIsTyped(t *testing.T) {
	c := NewMemberClient(cluster.Member{Name: "d2", Address: "192.0.2.2:8377"}, nil)
	if got := AsError(c.explain(&url.Error{Err: ErrNotUpgraded})).Cause; got != problem.NotUpgraded {
		t.Errorf("the cause is %q", got)
	}
}
