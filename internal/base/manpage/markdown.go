package manpage

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Markdown returns the reference of a command and of all commands below it. more are sections of
// the first command only.
func Markdown(cmd *cobra.Command, more ...Section) string {
	var b strings.Builder
	level := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		level = "###"
	}
	fmt.Fprintf(&b, "%s %s\n\n```\n%s\n```\n\n", level, cmd.CommandPath(), synopsis(cmd))
	b.WriteString(paragraphs(cmp.Or(cmd.Long, strings.ToUpper(cmd.Short[:1])+cmd.Short[1:]+".")))
	if cmd.HasAvailableSubCommands() {
		b.WriteString("| command | purpose |\n|---|---|\n")
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() {
				fmt.Fprintf(&b, "| [%s](#%s) | %s |\n", c.Name(), name(c), markdownText(c.Short))
			}
		}
		b.WriteString("\n")
	}
	if cmd.HasAvailableLocalFlags() {
		b.WriteString("| flag | meaning |\n|---|---|\n")
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if name, text := describe(f); !f.Hidden {
				fmt.Fprintf(&b, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), markdownText(text))
			}
		})
		b.WriteString("\n")
	}
	if cmd.HasExample() {
		b.WriteString("Examples:\n\n" + paragraphs(cmd.Example))
	}
	for _, s := range more {
		fmt.Fprintf(&b, "### %s %s\n\n%s", cmd.Name(), strings.ToLower(s.Title), paragraphs(s.Text))
	}
	for _, c := range below(cmd) {
		b.WriteString(Markdown(c))
	}
	return b.String()
}

// paragraphs converts help text to Markdown. Indented paragraphs become code blocks, except for lists.
func paragraphs(text string) string {
	var b strings.Builder
	for p := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		flush := strings.ReplaceAll("\n"+p, "\n  ", "\n")[1:]
		if strings.HasPrefix(p, "  ") && !strings.HasPrefix(p, "  - ") {
			b.WriteString("```\n" + flush + "\n```\n\n")
		} else {
			b.WriteString(markdownText(flush) + "\n\n")
		}
	}
	return strings.ReplaceAll(b.String(), "```\n\n```\n", "\n") // adjacent blocks are one
}

func markdownText(s string) string {
	return strings.NewReplacer("*", `\*`, "<", `\<`, "|", `\|`).Replace(s)
}
