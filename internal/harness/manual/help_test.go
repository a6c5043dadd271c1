package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"quorate/internal/base/manpage"
)

func TestHelpProblemsAreFound(t *testing.T) {
	long := strings.Repeat("word ", 30) + "end"
	for name, c := range map[string]struct {
		change   func(*cobra.Command)
		problems int
	}{
		"wrapped flag":     {func(c *cobra.Command) { c.Flags().Int("a-flag-with-a-very-long-name", 3, long) }, 0},
		"wide description": {func(c *cobra.Command) { c.Long = long }, 1},
		"marker":           {func(c *cobra.Command) { c.Flags().Duration("d", -1, "time") }, 1},
		"raw duration":     {func(c *cobra.Command) { c.Flags().Duration("d", time.Hour, "time") }, 1},
		"two defaults":     {func(c *cobra.Command) { c.Flags().Int("n", 1, "count (default: one)") }, 1},
		"no description":   {func(c *cobra.Command) { c.Flags().Int("n", 0, "") }, 1},
	} {
		root := &cobra.Command{Use: "tool", Short: "a tool"}
		cmd := &cobra.Command{Use: "run", Short: "run it", Run: func(*cobra.Command, []string) {}}
		root.SetUsageFunc(manpage.Usage)
		root.AddCommand(cmd)
		c.change(cmd)
		if got := CheckHelp(root); len(got) != c.problems {
			t.Errorf("%s: got %v, want %d problems", name, got, c.problems)
		}
	}
}

func TestStalePartIsFound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(path, []byte("top\n<!-- begin a -->\nold\n<!-- end a -->\nrest\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if Generated(path, "a", "new\n", false) == nil || Generated(path, "b", "", true) == nil {
		t.Error("a stale or missing part passes")
	}
	if err := Generated(path, "a", "new\n", true); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(path); string(got) != "top\n<!-- begin a -->\nnew\n<!-- end a -->\nrest\n" {
		t.Errorf("rewritten as %q", got)
	}
}
