package syntax

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"quorate/config/internal/source"
)

// The limits of the API and the store are checked in package api.
func TestLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(page), ",000", "000")
	size := fmt.Sprint(source.MaxBytes>>20, " MiB")
	for what, limit := range map[string]any{
		"all of its includes": size, "each time it is included)": maxFiles, "Nesting of includes": maxIncludeDepth,
		"Nesting of blocks": MaxDepth, "Nesting of variables": maxVariableDepth,
		"variables are expanded": fmt.Sprint(MaxLine>>10, " KiB"), "and repetitions": fmt.Sprint(maxExpansion>>20, " MiB"),
		"repeated lines": maxSubstitutions, "`~SEQ`": maxRepetitions,
		"braces, counted together": maxPieces, "one top-level block": maxBlock,
	} {
		if row := fmt.Sprintf("%s | %v |", what, limit); !strings.Contains(text, row) {
			t.Errorf("docs/reference/limits.md has no row that ends in %q", row)
		}
	}
	if !strings.HasSuffix(source.ErrTooLarge.Error(), size) {
		t.Errorf("%q does not state the limit of %s", source.ErrTooLarge, size)
	}
}
