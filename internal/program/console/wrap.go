package console

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// terminal is a writer that wraps lines between words. Each Write is wrapped on its own, so callers
// write whole lines.
type terminal struct {
	w     io.Writer
	width int
}

// Wrapped returns a writer that wraps lines at width columns. With a width of 0 it returns w: files
// and pipes get one record per line, which is what grep needs.
func Wrapped(w io.Writer, width int) io.Writer {
	if width <= 0 {
		return w
	}
	return terminal{Verbatim(w), width}
}

// Verbatim undoes Wrapped, for text that must keep its lines.
func Verbatim(w io.Writer) io.Writer {
	if t, ok := w.(terminal); ok {
		return t.w
	}
	return w
}

// Hanging writes prefix and text as one line. On a terminal, continuation lines start below text.
func Hanging(w io.Writer, prefix, text string) {
	lines := []string{prefix + text}
	if t, ok := w.(terminal); ok {
		lines = fill(prefix+text, t.width, columns(prefix))
	}
	Say(Verbatim(w), "%s\n", strings.Join(lines, "\n"))
}

// Fields writes prefix and fields as one line. On a terminal, the line breaks between fields.
func Fields(w io.Writer, prefix string, fields ...string) {
	t, wraps := w.(terminal)
	line, gap := prefix, ""
	for _, f := range fields {
		if wraps && gap != "" && columns(line+gap+f) > t.width {
			Say(w, "%s\n", line)
			line, gap = strings.Repeat(" ", columns(prefix)), ""
		}
		line, gap = line+gap+f, "   "
	}
	Say(w, "%s\n", line)
}

func (t terminal) Write(p []byte) (int, error) {
	var out []string
	for line := range strings.SplitSeq(string(p), "\n") {
		out = append(out, Wrap(line, t.width)...)
	}
	if _, err := io.WriteString(t.w, strings.Join(out, "\n")); err != nil {
		return 0, err
	}
	return len(p), nil
}

var (
	colour = regexp.MustCompile("\x1b\\[[0-9;]*m")
	word   = regexp.MustCompile(` *[^ ]+`)
	// label matches the start of a line that continuation lines are indented past: "because     ",
	// or the time in a timeline.
	label = regexp.MustCompile(`^ *(?:[a-zA-Z][a-zA-Z ]{0,10}  +|[-+]?[0-9]+\.[0-9]+(?: s)?  +|(?:!!?|->?|hint:) )`)
	// programs are the words that start a command.
	programs = strings.Fields(`clusterctl clusterlab systemctl journalctl timedatectl etcdctl sysctl modprobe
		ip nft iptables ip6tables ipvsadm ethtool tcpdump firewall-cmd ufw ss scp mv rm chmod chown kill export
		tshark sed iconv openssl $EDITOR`)
	// prose are words that end a command within a sentence: "clusterctl doctor names the rule".
	prose = strings.Fields("names shows lists says finds reports and or if is")
	// prepositions end a command too, but only of a program named *ctl: ip and ufw take them as arguments.
	prepositions = strings.Fields("to on for with as there here instead again")
)

// columns is the width of s on a terminal.
func columns(s string) int { return utf8.RuneCountInString(colour.ReplaceAllString(s, "")) }

// Wrap breaks a line between words so that it fits width columns. A command is never broken, because
// it could not be pasted then; one that is too long gets a line of its own. A remedy ("   -> ...")
// starts a new line.
func Wrap(line string, width int) []string {
	if columns(line) <= width {
		return []string{line}
	}
	if text, remedy, ok := strings.Cut(line, "   -> "); ok && strings.TrimSpace(text) != "" {
		return append(Wrap(text, width), Wrap("  -> "+remedy, width)...)
	}
	plain := colour.ReplaceAllString(line, "")
	indent := len(label.FindString(plain))
	if indent == 0 {
		indent = max(2, len(plain)-len(strings.TrimLeft(plain, " ")))
	}
	return fill(line, width, indent)
}

// fill wraps text, and indents all lines but the first.
func fill(text string, width, indent int) []string {
	var lines []string
	line := ""
	for _, u := range units(text) {
		if columns(line) > indent && columns(line+u) > width {
			lines = append(lines, line)
			u = strings.TrimLeft(u, " ")
			line = strings.Repeat(" ", max(0, min(indent, width-columns(u))))
		}
		line += u
	}
	return append(lines, line+text[len(strings.TrimRight(text, " ")):]) // a prompt ends with a space
}

// units splits text into words and whole commands, each with the spaces before it. A command runs
// from the name of a program to the next punctuation mark or prose word outside quotes.
func units(text string) []string {
	var out []string
	command, ctl, quote := false, false, byte(0)
	for _, w := range word.FindAllString(text, -1) {
		bare := strings.TrimLeft(colour.ReplaceAllString(w, ""), " (")
		if command && quote == 0 && endsCommand(bare, ctl) {
			command = false
		}
		pinged := len(out) > 0 && strings.TrimSpace(out[len(out)-1]) == "ping" && strings.ContainsAny(bare, "0123456789")
		if command || pinged {
			out[len(out)-1] += w
		} else {
			out = append(out, w)
			command, ctl = slices.Contains(programs, bare), strings.HasSuffix(bare, "ctl")
		}
		if !command || bare == "" {
			continue
		}
		if quote == 0 && (bare[0] == '\'' || bare[0] == '"') {
			quote, bare = bare[0], bare[1:]
		}
		if quote != 0 && strings.IndexByte(bare, quote) >= 0 {
			quote = 0
		}
		if quote == 0 && strings.TrimRight(bare, ";,.") != bare && !strings.HasSuffix(bare, `\;`) {
			command = false
		}
	}
	return out
}

// endsCommand reports whether word is prose that follows a command.
func endsCommand(word string, ctl bool) bool {
	return slices.Contains(prose, word) || ctl && slices.Contains(prepositions, word)
}
