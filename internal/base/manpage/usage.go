package manpage

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Columns is the width of the help. Descriptions and examples are wrapped to it in the source.
const Columns = 80

// Usage prints the part of the help that follows the description. Unlike cobra's default, it wraps
// the flags. It is a function because a usage template would link text/template into clusterd.
func Usage(cmd *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", synopsis(cmd))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(&b, "\nAliases:\n  %s\n", cmd.NameAndAliases())
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", cmd.Example)
	}
	rest := "Commands:"
	for _, g := range cmd.Groups() {
		listCommands(&b, cmd, g.ID, g.Title)
		rest = "Other:"
	}
	listCommands(&b, cmd, "", rest)
	listFlags(&b, cmd.LocalFlags(), "Flags:")
	listFlags(&b, cmd.InheritedFlags(), "Global flags:")
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun \"%s COMMAND --help\" for details.\n", cmd.CommandPath())
	}
	_, err := io.WriteString(cmd.OutOrStderr(), b.String())
	return err
}

func synopsis(cmd *cobra.Command) string {
	if cmd.HasAvailableSubCommands() {
		return cmd.CommandPath() + " COMMAND"
	}
	return cmd.UseLine()
}

func listCommands(b *strings.Builder, parent *cobra.Command, group, title string) {
	for _, c := range parent.Commands() {
		if c.GroupID != group || !c.IsAvailableCommand() && c.Name() != "help" {
			continue
		}
		if title != "" {
			fmt.Fprintf(b, "\n%s\n", title)
			title = ""
		}
		fmt.Fprintf(b, "  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
	}
}

// flagIndent is the column at which the description of a flag starts.
const flagIndent = 28

func listFlags(b *strings.Builder, flags *pflag.FlagSet, title string) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		name, text := describe(f)
		line := "  " + name
		if f.Shorthand == "" {
			line = "      " + name
		}
		if len(line)+2 > flagIndent {
			b.WriteString(line + "\n")
			line = ""
		}
		line = fmt.Sprintf("%-*s", flagIndent-1, line)
		for _, word := range strings.Fields(text) {
			if len(line)+1+len(word) > Columns && len(line) >= flagIndent {
				b.WriteString(line + "\n")
				line = strings.Repeat(" ", flagIndent-1)
			}
			line += " " + word
		}
		b.WriteString(line + "\n")
	})
}

// placeholder names the value of a flag: the word in backquotes in its description, or else its type.
func placeholder(f *pflag.Flag) string {
	switch value, _ := pflag.UnquoteUsage(f); value {
	case "int", "uint", "float":
		return "N"
	case "string":
		return "TEXT"
	default:
		return strings.ToUpper(value)
	}
}

// describe returns a flag as it is typed, and its description with the default.
func describe(f *pflag.Flag) (name, text string) {
	_, text = pflag.UnquoteUsage(f)
	name = strings.TrimSpace("--" + f.Name + " " + placeholder(f))
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
	default:
		text += " (default: " + f.DefValue + ")"
	}
	return name, text
}
