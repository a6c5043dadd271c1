package manpage

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// section is that of programs for administrators.
const section = 8

// Write writes a page for a command and for each below it, clusterctl-push.8 for "clusterctl push".
// more are sections of the first page alone.
func Write(dir string, root *cobra.Command, more ...Section) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root.InitDefaultHelpFlag()
	return write(dir, root, more)
}

// Section is a part of a page with a heading of its own. Indented lines keep their form.
type Section struct{ Title, Text string }

// Entry is a word that a page explains.
type Entry struct{ Section, Word, Arguments, Text string }

// WriteList writes a page of section 5, on the words of a file.
func WriteList(dir, name, short, version, intro string, list []Entry) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, ".TH \"%s\" \"5\" \"%s\" \"quorate %s\" \"quorate\"\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n",
		strings.ToUpper(name), date(), escape(version), escape(name), escape(short))
	b.Write(prose(intro))
	section := ""
	for _, e := range list {
		if e.Section != section {
			section = e.Section
			fmt.Fprintf(&b, ".SH \"%s\"\n", escape(section))
		}
		fmt.Fprintf(&b, ".TP\n\\fB%s\\fR %s\n%s\n", escape(e.Word), escape(e.Arguments), escape(e.Text))
	}
	return os.WriteFile(filepath.Join(dir, name+".5"), b.Bytes(), 0o644)
}

func write(dir string, cmd *cobra.Command, more []Section) error {
	file := filepath.Join(dir, fmt.Sprintf("%s.%d", name(cmd), section))
	if err := os.WriteFile(file, page(cmd, more), 0o644); err != nil {
		return err
	}
	for _, c := range below(cmd) {
		if err := write(dir, c, nil); err != nil {
			return err
		}
	}
	return nil
}

func name(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// below are the commands that have pages. One that another program carries out has its page from
// there.
func below(cmd *cobra.Command) (all []*cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() && !c.DisableFlagParsing && c.Name() != "completion" {
			all = append(all, c)
		}
	}
	return all
}

// date is that of the sources where the environment has it, so that equal sources make equal pages.
func date() string {
	t := time.Now()
	if s, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64); err == nil {
		t = time.Unix(s, 0)
	}
	return t.UTC().Format(time.DateOnly)
}

func page(cmd *cobra.Command, more []Section) []byte {
	var b bytes.Buffer
	p := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	p(`.TH "%s" "%d" "%s" "quorate %s" "quorate"`, strings.ToUpper(name(cmd)), section, date(),
		escape(cmd.Root().Version))
	p(".SH NAME\n%s \\- %s", escape(name(cmd)), escape(cmd.Short))
	p(".SH SYNOPSIS\n.B %s", escape(cmd.UseLine()))
	p(".SH DESCRIPTION")
	b.Write(prose(cmp.Or(cmd.Long, cmd.Short)))
	if list := below(cmd); len(list) > 0 {
		p(".SH COMMANDS")
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() && c.Name() != "completion" {
				p(".TP\n.BR %s (%d)\n%s", escape(name(c)), section, escape(c.Short))
			}
		}
	}
	if cmd.HasAvailableLocalFlags() {
		p(".SH OPTIONS")
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { option(&b, f) })
	}
	if cmd.HasExample() {
		p(".SH EXAMPLES\n.EX\n%s\n.EE", escape(cmd.Example))
	}
	for _, s := range more {
		p(".SH %s", escape(s.Title))
		b.Write(prose(s.Text))
	}
	if cmd.HasParent() {
		p(".SH SEE ALSO\n.BR %s (%d)", escape(name(cmd.Parent())), section)
	}
	return b.Bytes()
}

func option(b *bytes.Buffer, f *pflag.Flag) {
	if f.Hidden {
		return
	}
	_, usage := describe(f)
	b.WriteString(".TP\n")
	if f.Shorthand != "" {
		fmt.Fprintf(b, `\fB\-%s\fR, `, escape(f.Shorthand))
	}
	fmt.Fprintf(b, `\fB\-\-%s\fR`, escape(f.Name))
	if value := placeholder(f); value != "" {
		fmt.Fprintf(b, ` \fI%s\fR`, escape(value))
	}
	fmt.Fprintf(b, "\n%s\n", escape(usage))
}

// prose makes paragraphs of a text. Indented lines are examples, or tables, and stay as they are.
func prose(text string) []byte {
	var b bytes.Buffer
	kept := false
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		indented := strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
		if indented != kept && line != "" {
			b.WriteString(map[bool]string{true: ".PP\n.EX\n", false: ".EE\n.PP\n"}[indented])
			kept = indented
		}
		if line == "" && !kept {
			b.WriteString(".PP\n")
			continue
		}
		b.WriteString(escape(line) + "\n")
	}
	if kept {
		b.WriteString(".EE\n")
	}
	return b.Bytes()
}

// escape keeps roff from taking a text for its own.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~",
		`\(ti`).Replace(text)
	lines := strings.Split(text, "\n")
	for k, l := range lines {
		if strings.HasPrefix(l, ".") {
			lines[k] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}
