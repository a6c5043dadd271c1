package main

import (
	"regexp"
	"strings"
	"testing"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/deploy/prometheus"
)

// TestRunbooks: the commands that alerts name are there.
func TestRunbooks(t *testing.T) {
	root := newRoot(new(cli.Session))
	found := regexp.MustCompile(`clusterctl\s+([a-z]+(?: [a-z]+)?)`).FindAllStringSubmatch(prometheus.Rules, -1)
	if len(found) < 16 {
		t.Errorf("%d commands", len(found))
	}
	for _, m := range found {
		words := strings.Fields(m[1])
		cmd, _, err := root.Find(words)
		if err != nil || cmd == root {
			t.Errorf("there is no clusterctl %s: %v", m[1], err)
		}
	}
}
