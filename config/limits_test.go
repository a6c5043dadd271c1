package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"quorate/config/internal/diag"
)

func TestListLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(page), ",000", "000")
	for what, limit := range map[string]int{"one instance": maxPeers, "`virtual_ipaddress` block": maxVIPs} {
		if row := fmt.Sprintf("%s | %v |", what, limit); !strings.Contains(text, row) {
			t.Errorf("docs/reference/limits.md has no row that ends in %q", row)
		}
	}
}

// Package diag has its own list of the keywords that name instances.
func TestClusterListsAreKnownToDiag(t *testing.T) {
	for _, l := range new(Cluster).lists() {
		if !diag.NamesUnknownInstance(Diagnostic{Code: "unknown-instance", Keyword: l.keyword}) {
			t.Errorf("diag.NamesUnknownInstance does not know %s", l.keyword)
		}
	}
}
