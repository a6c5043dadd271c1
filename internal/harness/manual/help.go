package manual

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"quorate/internal/base/manpage"
)

// rawDefault matches defaults that nobody would type: markers such as -1ns, durations such as
// 720h0m0s, and two defaults for one flag.
var rawDefault = regexp.MustCompile(`\(default:? (-\d|\S*\d[hm]0[ms]|[^)]*\) \(default)`)

// CheckHelp prints the help of a command and of all commands below it, and returns the problems
// found. It skips commands that another program runs.
func CheckHelp(cmd *cobra.Command) (problems []error) {
	if cmd.Hidden || cmd.DisableFlagParsing {
		return nil
	}
	fail := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("%s: %s", cmd.CommandPath(), fmt.Sprintf(format, args...)))
	}
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.InitDefaultHelpFlag()
	if err := cmd.Help(); err != nil || cmd.Short == "" {
		fail("no help (%v)", err)
	}
	for _, line := range strings.Split(out.String(), "\n") {
		if n := utf8.RuneCountInString(line); n > manpage.Columns {
			fail("a line has %d columns: %s", n, line)
		}
	}
	words := strings.Join(strings.Fields(out.String()), " ")
	if raw := rawDefault.FindString(words); raw != "" {
		fail("unreadable default: %s", raw)
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, text := pflag.UnquoteUsage(f); !f.Hidden && (text == "" || !strings.Contains(words, text)) {
			fail("the description of --%s is missing, or wrapped inside a word", f.Name)
		}
	})
	for _, c := range cmd.Commands() {
		problems = append(problems, CheckHelp(c)...)
	}
	return problems
}

// Generated checks that a page has the text want between "<!-- begin NAME -->" and
// "<!-- end NAME -->". With rewrite it puts the text there instead.
func Generated(path, name, want string, rewrite bool) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	begin, end := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->\n"
	before, rest, _ := strings.Cut(string(page), begin)
	got, after, found := strings.Cut(rest, end)
	switch {
	case !found:
		return fmt.Errorf("%s has no markers for the part %q", path, name)
	case got == want:
		return nil
	case rewrite:
		return os.WriteFile(path, []byte(before+begin+want+end+after), 0o644)
	}
	return fmt.Errorf("%s: the part %q is out of date; run this test with -rewrite", path, name)
}
