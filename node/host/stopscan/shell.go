package stopscan

import "strings"

// command is a simple command of a shell script.
type command struct {
	words  []string // without quotes; a command substitution stays in its word
	line   int
	after  string // the operator that joins it to the previous command: |, && or ||
	quoted bool   // some word had quotes
}

// keywords become commands of their own, and so do parentheses and &.
const keywords = "if then elif else fi while until do done ! { }"

// lexer splits a shell script into simple commands.
type lexer struct {
	rest     string
	line     int
	list     []command
	now      command
	word     strings.Builder
	inWord   bool
	hereEnds []string // of the here-documents that begin at the next line
}

func commands(text string) []command {
	l := &lexer{rest: text, line: 1}
	for quote := byte(0); l.rest != ""; {
		switch c := l.rest[0]; {
		case quote != 0 && c == quote:
			quote = 0
			l.take(1)
		case quote == '\'':
			l.add(l.take(1))
		case c == '\\':
			if s := l.take(2); s != "\\\n" {
				l.add(s[1:])
			}
		case c == '`':
			l.add(l.take(strings.IndexByte(l.rest[1:], '`') + 2))
		case strings.HasPrefix(l.rest, "$("):
			l.add(l.take(substitutionEnd(l.rest)))
		case quote != 0:
			l.add(l.take(1))
		case c == '"' || c == '\'':
			quote, l.now.quoted = c, true
			l.add(l.take(1)[:0])
		default:
			l.unquoted(c)
		}
	}
	l.endCommand()
	return l.list
}

func (l *lexer) unquoted(c byte) {
	switch {
	case c == '#' && !l.inWord:
		comment, _, _ := strings.Cut(l.rest, "\n")
		l.take(len(comment))
	case strings.HasPrefix(l.rest, "<<<"), strings.HasPrefix(l.rest, ">&"):
		l.add(l.take(2))
	case strings.HasPrefix(l.rest, "<<"):
		l.take(2)
		end := strings.TrimLeft(l.rest, "- \t\\'\"")
		if n := strings.IndexAny(end, " \t\r\n'\";|&<>)"); n > 0 {
			l.hereEnds = append(l.hereEnds, end[:n])
		}
	case strings.HasPrefix(l.rest, "&>"):
		l.endWord()
		l.take(1)
	case c == '>' || c == '<':
		if !isOneOf(l.word.String(), "1 2") {
			l.endWord()
		}
		l.add(l.take(1))
	case c == ' ' || c == '\t' || c == '\r':
		l.endWord()
		l.take(1)
	case strings.HasPrefix(l.rest, "||"), strings.HasPrefix(l.rest, "&&"):
		l.endCommand()
		l.now.after = l.take(2)
	case c == '|':
		l.endCommand()
		l.now.after = l.take(1)
	case strings.HasPrefix(l.rest, "()"): // it follows the name of a function
		l.endWord()
		l.add(l.take(2))
		l.endCommand()
	case c == '(' || c == ')' || c == '&':
		l.endCommand()
		l.add(l.take(1))
		l.endCommand()
	case c == '\n' || c == ';':
		l.endCommand()
		l.take(1)
		for c == '\n' && len(l.hereEnds) > 0 && l.rest != "" {
			line, _, _ := strings.Cut(l.rest, "\n")
			if l.take(len(line) + 1); strings.TrimSpace(line) == l.hereEnds[0] {
				l.hereEnds = l.hereEnds[1:]
			}
		}
	default:
		l.add(l.take(1))
	}
}

// take consumes up to n bytes.
func (l *lexer) take(n int) string {
	s := l.rest[:min(n, len(l.rest))]
	l.rest, l.line = l.rest[len(s):], l.line+strings.Count(s, "\n")
	return s
}

// add extends the current word by text that was just consumed.
func (l *lexer) add(s string) {
	if l.now.line == 0 {
		l.now.line = l.line - strings.Count(s, "\n")
	}
	l.inWord = true
	l.word.WriteString(s)
}

func (l *lexer) endWord() {
	if l.inWord {
		l.now.words, l.inWord = append(l.now.words, l.word.String()), false
		l.word.Reset()
	}
	if len(l.now.words) == 1 && isOneOf(l.now.words[0], keywords) {
		l.list, l.now = append(l.list, l.now), command{}
	}
}

func (l *lexer) endCommand() {
	if l.endWord(); len(l.now.words) > 0 {
		l.list, l.now = append(l.list, l.now), command{}
	}
}

// substitutionEnd returns the length of the $(...) that s starts with.
func substitutionEnd(s string) int {
	depth := 0
	for i := range len(s) {
		switch s[i] {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}
