package manual

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Mention is a command line of clusterctl in a text, without the first word.
type Mention struct {
	Line  int
	Words []string
}

var (
	span    = regexp.MustCompile("`(clusterctl [^`]+)`")
	called  = regexp.MustCompile(`(?:^|[\s(])clusterctl +([^;|&>#()"]+)`)
	trimmed = strings.NewReplacer("[", "", "]", "", "`", "", `\`, "")
)

// Mentions finds the command lines in the code of a page: spans between backquotes, and blocks.
func Mentions(page string) (out []Mention) {
	fence := false
	for n, line := range strings.Split(page, "\n") {
		fence = fence != strings.HasPrefix(line, "```")
		code := []string{line}
		if !fence && !strings.HasPrefix(line, indent) {
			code = nil
			for _, m := range span.FindAllStringSubmatch(line, -1) {
				code = append(code, m[1])
			}
		}
		for _, c := range code {
			out = append(out, InText(n+1, c)...)
		}
	}
	return out
}

// InText finds the command lines in a text.
func InText(line int, text string) (out []Mention) {
	if !strings.Contains(text, "clusterctl") { // much faster than the pattern
		return nil
	}
	for _, m := range called.FindAllStringSubmatch(text, -1) {
		command, _, _ := strings.Cut(m[1], "\n")
		command, _, _ = strings.Cut(command, ". ") // prose follows
		out = append(out, Mention{line, strings.Fields(trimmed.Replace(strings.TrimRight(command, ".")))})
	}
	return out
}

// Check says what a command line has that the program has not: a flag, or, if strict, a command.
// What another program carries out is not looked at.
func Check(root *cobra.Command, words []string, strict bool) error {
	cmd := root
	for i := 0; i < len(words); i++ {
		w := words[i]
		if w == "--" { // only arguments follow
			break
		}
		if !strings.HasPrefix(w, "-") || w == "-" {
			next, _, err := cmd.Find([]string{w})
			switch {
			case err == nil && next != cmd:
				cmd = next
				if cmd.DisableFlagParsing {
					return nil
				}
			case cmd.HasSubCommands() && strict && strings.ToUpper(w) != w:
				return fmt.Errorf("%s has no command %q", cmd.CommandPath(), w)
			}
			continue
		}
		name, _, assigned := strings.Cut(strings.TrimRight(w, ",.:'"), "=")
		var flag *pflag.Flag
		if long, ok := strings.CutPrefix(name, "--"); ok {
			if flag = cmd.Flag(long); long == "help" || long == "version" {
				continue
			}
		} else {
			cmd.InheritedFlags() // merges them
			flag = cmd.Flags().ShorthandLookup(name[1:2])
			if name[1:2] == "h" || len(name) > 2 && flag != nil {
				continue
			}
		}
		if flag == nil {
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
		}
		if !assigned && flag.NoOptDefVal == "" {
			i++
		}
	}
	return nil
}
