package api

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/config"
)

// What check accepts fits into a generation, and what a client sends fits into a request, a
// transaction and a response.
func TestLimitsAgree(t *testing.T) {
	const rest = 1 << 20
	if config.MaxBytes != cluster.MaxGenerationBytes || base64.StdEncoding.EncodedLen(MaxBundle)+rest > MaxBody ||
		MaxBundle+rest > cluster.MaxTxnBytes || 3*cluster.MaxGenerationBytes > maxAnswer {
		t.Error("a configuration can pass one limit and fail a later one")
	}
	page, err := os.ReadFile("../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for what, limit := range map[string]int{"all of its includes": cluster.MaxGenerationBytes,
		"schema version 6": cluster.MaxFileBytes, "the file names": MaxBundle, "the dashboard": MaxBody} {
		if row := fmt.Sprintf("%s | %d MiB |", what, limit>>20); !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/limits.md has no row that ends in %q", row)
		}
	}
}
