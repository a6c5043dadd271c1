package splice

import (
	"net/netip"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
)

// CopyServer returns the text of a real_server block for another server, in the form that Insert takes.
// Comments are left out, because they describe the original. A nil weight keeps the original's.
func (b Block) CopyServer(from, to netip.AddrPort, weight *int) string {
	var lines []string
	depth, weighted := 0, false
	rewrite := func(piece string) string {
		statement := lex.SkipConditions(strings.Trim(piece, lex.Blanks))
		keyword, value := lex.CutWord(statement)
		value = strings.TrimLeft(value, lex.Blanks)
		next := value
		switch {
		case keyword == "real_server":
			next = to.Addr().String() + " " + strconv.Itoa(int(to.Port()))
		case keyword == "weight" && depth == 1 && weight != nil:
			next, weighted = strconv.Itoa(*weight), true
		case keyword == "connect_port" && value == strconv.Itoa(int(from.Port())):
			next = strconv.Itoa(int(to.Port()))
		case !lex.HasField("bindto password include", keyword):
			next, _ = ReplaceEndpoint(value, from, to)
		}
		end := len(strings.TrimRight(piece, lex.Blanks))
		return piece[:end-len(value)] + next + piece[end:]
	}
	for raw := range strings.Lines(b.Text()) {
		line, out, done := strings.TrimPrefix(code(raw), b.Indent()), "", 0
		if line == "" && strings.TrimSpace(raw) != "" {
			continue
		}
		lex.EachBrace(line, func(i int) {
			out, done = out+rewrite(line[done:i])+line[i:i+1], i+1
			if line[i] == '{' {
				depth++
			} else {
				depth--
			}
		})
		lines = append(lines, out+rewrite(line[done:]))
	}
	text := strings.Join(lines, "\n")
	if weight == nil || weighted {
		return text
	}
	head, body, _ := strings.Cut(text, "{")
	newline := "\n" + strings.TrimPrefix(b.InnerIndent(), b.Indent())
	if !strings.HasPrefix(body, "\n") {
		body = newline + strings.TrimLeft(body, lex.Blanks)
	}
	return head + "{" + newline + "weight " + strconv.Itoa(*weight) + body
}

// ReplaceEndpoint replaces an address, in any spelling, and its port where that follows directly:
// "ADDR:PORT", "[ADDR]:PORT" or "ADDR PORT". It reports whether text has the address.
func ReplaceEndpoint(text string, from, to netip.AddrPort) (_ string, found bool) {
	const digits = "0123456789"
	alphabet := digits + "."
	if from.Addr().Is6() {
		alphabet += ":abcdefABCDEF"
	}
	var out strings.Builder
	for {
		i := strings.IndexAny(text, alphabet)
		if i < 0 {
			return out.String() + text, found
		}
		run := text[i : len(text)-len(strings.TrimLeft(text[i:], alphabet))]
		word := strings.Trim(run, ".")
		if a, err := netip.ParseAddr(word); err != nil || a != from.Addr() {
			out.WriteString(text[:i+len(run)])
			text = text[i+len(run):]
			continue
		}
		i += strings.Index(run, word)
		out.WriteString(text[:i] + to.Addr().String())
		text, found = text[i+len(word):], true
		port := strings.TrimLeft(text, "]: \t")
		if rest := strings.TrimLeft(port, digits); port[:len(port)-len(rest)] == strconv.Itoa(int(from.Port())) &&
			!strings.HasPrefix(rest, ".") {
			out.WriteString(text[:len(text)-len(port)] + strconv.Itoa(int(to.Port())))
			text = rest
		}
	}
}
