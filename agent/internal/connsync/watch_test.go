package connsync

import (
	"strings"
	"testing"
)

func TestCrowd(t *testing.T) {
	for _, c := range []struct {
		proc  string
		conns int
		want  string
	}{
		{"IP Virtual Server version 1.2.1 (size=4096)\nProt ", 100_000, "4096 hash buckets for 100000 connections"},
		{"IP Virtual Server version 1.2.1 (size=4096)\nProt ", 60_000, ""},
		{"IP Virtual Server version 1.2.1 (size=262144)\nProt ", 2_000_000, ""},
		{"", 2_000_000, ""},
	} {
		got := crowdedCondition(hashBuckets(c.proc), c.conns).Text
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%.50q with %d connections: %q", c.proc, c.conns, got)
		}
	}
}
