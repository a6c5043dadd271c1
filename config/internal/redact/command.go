package redact

import (
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// programEnd are the characters, other than blanks and quotes, after which a command's first word is no file name:
// VAR=value, or a line for a shell.
const programEnd = "=;|&"

// Program returns the first word of a command, with Stars in place of whatever follows the program's name.
func Program(word string) string {
	if i := strings.IndexAny(word, lex.Blanks+programEnd); i >= 0 && i+1 < len(word) {
		return word[:i+1] + Stars
	}
	return word
}

// startsCommand reports whether the word name, followed by rest, introduces a command. Outside the place of a keyword,
// and for a mistyped keyword, rest must look like a program: comments say "script" and "notify" in prose too.
func (l *lineMasker) startsCommand(name, rest string) bool {
	first, _ := lex.CutWord(strings.TrimLeft(rest, lex.Blanks+"=:"))
	if first == "" {
		return false
	}
	keywords, isProgram := schema.CommandKeywords(), strings.ContainsAny(first, `/."'$=`)
	if slices.Contains(keywords, name) {
		isStatement := l.atStart && (!l.comment || strings.Contains(name, "_"))
		return isProgram || isStatement && first != "weight" // a tracker may be named "script"
	}
	if !isProgram || len(name) < 4 || len(name) > 32 || schema.IsPublic(name) {
		return false
	}
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "notify") ||
		slices.ContainsFunc(keywords, func(kw string) bool { return schema.Distance(name, kw) <= 2 })
}

// isQuotedCommand reports whether text starts with a quoted path that has arguments.
func isQuotedCommand(text string) bool {
	if !strings.HasPrefix(text, `"/`) {
		return false
	}
	quoted, _, _ := strings.Cut(text[1:], `"`)
	return strings.ContainsAny(quoted, lex.Blanks)
}

// command hides everything after the program of the command at offset from, and returns the statement's end. That
// includes the user and the group, which are often arguments that lack quotes. The closing quote stays.
func (l *lineMasker) command(from int) int {
	start := len(l.text) - len(strings.TrimLeft(l.text[from:], lex.Blanks+"=:"))
	if start == len(l.text) {
		return start
	}
	end, unclosed := commandEnd(l.text, start)
	l.unclosed = unclosed
	text := strings.TrimRight(l.text[:end], lex.Blanks)
	at := len(text) - len(strings.TrimLeft(text[min(start, len(text)):], lex.Blanks+`"'\`))
	program := at
	for at < len(text) && !strings.ContainsRune(lex.Blanks+programEnd+`"'`, rune(text[at])) {
		at++
	}
	if l.learning {
		usedVariables(text[program:at], l.vars.programs)
	}
	if at < len(text) && strings.ContainsRune(programEnd+`"'`, rune(text[at])) {
		at++
	}
	quote := l.text[start]
	if isQuoted := quote == '"' || quote == '\''; isQuoted && text[at-1] != quote {
		if n := strings.LastIndexByte(text[at:], quote); n >= 0 {
			l.hideArguments(at, at+n)
			at += n + 1
		}
	}
	l.hideArguments(at, len(text))
	return end
}

func (l *lineMasker) hideArguments(from, to int) {
	from = to - len(strings.TrimLeft(l.text[from:to], lex.Blanks))
	if words := strings.TrimRight(l.text[from:to], lex.Blanks); words != "" {
		l.out = append(l.out, Span{From: from, To: from + len(words), start: l.start, arguments: true})
	}
}

// commandEnd returns the end of the statement whose command starts at offset start: a free-standing brace, a comment,
// or the end of the line. A # or ! that may be part of an argument starts no comment here.
func commandEnd(text string, start int) (end int, unclosed bool) {
	quote, words, last := byte(0), 1, byte(0) // last is the end of the previous word
	for i := start; i < len(text); i++ {
		c := text[i]
		startsWord := i > start && lex.IsBlank(text[i-1]) && !lex.IsBlank(c) && quote == 0
		isComment := (c == '#' || c == '!') && (words == 1 || last == '"')
		isBrace := (c == '{' || c == '}') && (i+1 == len(text) || lex.IsBlank(text[i+1]) || text[i+1] == '}')
		switch {
		case startsWord && (isComment || isBrace), quote == 0 && c == '}' && i > start && text[i-1] == '"' && isBrace:
			return i, false
		case c == '\\':
			i++
		case c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		}
		if startsWord {
			words++
		}
		if !lex.IsBlank(c) {
			last = c
		}
	}
	return len(text), quote != 0
}
