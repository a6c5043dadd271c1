package redact

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// Files returns the files with Stars in place of every secret: the text after keywords that take one,
// the arguments of commands, both also in comments, and the value of every variable, unless it is used, and only in
// readable places.
func Files(files source.Files) source.Files {
	return Replace(mapLines(files, func(l line) string { return Hide(l.text, l.spans) }), func(string) string { return Stars })
}

// line is a line of a file, with its secrets.
type line struct {
	file, text string
	n          int // from 0
	spans      []Span
}

// mapLines passes the lines of files through with, in a fixed order.
func mapLines(files source.Files, with func(line) string) source.Files {
	out, vars := make(source.Files, len(files)), variablesOf(files)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		var b strings.Builder
		b.Grow(len(files[name]))
		s, n := NewScanner(Masker{vars: vars}), 0
		for text := range strings.Lines(files[name]) {
			b.WriteString(with(line{name, text, n, s.Line(text)}))
			n++
		}
		out[name] = b.String()
	}
	return out
}

const letters = "abcdefghijklmnopqrstuvwxyz"

// isOrdinary reports whether an argument of a command is likely to occur in other texts by chance: a plain word, an
// option, a number, a path or an address. Replacing it there would garble those texts.
func isOrdinary(word string) bool {
	_, notAddress := netip.ParseAddr(word)
	return len(word) < 6 || notAddress == nil || strings.Trim(word, "0123456789.:") == "" ||
		strings.Trim(word, letters+"-/>") == "" || strings.Trim(word, strings.ToUpper(letters)) == "" && len(word) < 7
}

// Secrets returns the words that Files hides, except for the ordinary arguments of commands.
func Secrets(files source.Files) (out []string) {
	vars := variablesOf(files)
	for _, text := range files {
		m := Masker{vars: vars}
		for line := range strings.Lines(text) {
			for _, s := range m.Line(line) {
				hidden := strings.TrimSpace(line[s.From:s.To])
				words := strings.Fields(hidden)
				if s.arguments {
					for _, word := range words {
						if word = strings.Trim(word, `"'`); !isOrdinary(word) {
							out = append(out, word)
						}
					}
					continue
				}
				out = append(out, strings.Trim(hidden, `"'`))
				if n := slices.IndexFunc(words,
					func(w string) bool { return strings.ContainsRune("#!", rune(w[0])) }); n > 0 {
					words = words[:n] // a comment
				}
				for k, word := range words {
					word = strings.Trim(word, `"'`)
					if k == len(words)-1 || strings.Trim(word, letters) != "" { // a plain word may be a user name
						out = append(out, word)
					}
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// variables are the names of those that are used in a secret, in the program of a command, and in code that is shown.
type variables struct{ secrets, programs, readable map[string]bool }

// variablesOf finds such uses, direct or through other variables.
func variablesOf(files source.Files) variables {
	vars := variables{map[string]bool{}, map[string]bool{}, map[string]bool{}}
	for known := -1; known != len(vars.secrets)+len(vars.programs)+len(vars.readable); {
		known = len(vars.secrets) + len(vars.programs) + len(vars.readable)
		for _, text := range files {
			if !strings.Contains(text, "$") {
				continue
			}
			m := Masker{vars: vars, learning: true} // not a Scanner: vars changes
			for line := range strings.Lines(text) {
				spans := m.Line(line)
				for _, s := range spans {
					if !s.unused {
						usedVariables(line[s.From:s.To], vars.secrets)
					}
				}
				shown := Hide(line, spans)
				usedVariables(shown[:lex.CommentStart(shown)], vars.readable)
			}
		}
	}
	return vars
}

// Text hides the secrets in a line, without following variables.
func Text(text string) string { return Hide(text, new(Masker).Line(text)) }

// usedVariables adds the names of the variables that text uses. A definition is no use.
func usedVariables(text string, names map[string]bool) {
	for i := range len(text) {
		if text[i] != '$' {
			continue
		}
		rest := strings.TrimPrefix(text[i+1:], "{")
		if n := lex.NameLen(rest); n > 0 && !strings.HasPrefix(strings.TrimLeft(rest[n:], lex.Blanks), "=") {
			names[rest[:n]] = true
		}
	}
}

// Stars replaces a secret in all output.
const Stars = "********"

// Hide replaces each span of text with Stars.
func Hide(text string, secrets []Span) string {
	return replace(text, secrets, func(Span) string { return Stars })
}

func replace(text string, secrets []Span, with func(Span) string) string {
	if len(secrets) == 0 {
		return text
	}
	var b strings.Builder
	at := 0
	for _, s := range secrets {
		if s.From >= at {
			b.WriteString(text[at:s.From] + with(s))
			at = s.To
		}
	}
	return b.String() + text[at:]
}

// ShiftColumn maps a 1-based column to its position in the result of Hide.
func ShiftColumn(column int, secrets []Span) int {
	shift := 0
	for _, s := range secrets {
		switch {
		case column-1 >= s.To:
			shift += len(Stars) - (s.To - s.From)
		case column-1 >= s.From:
			return s.From + 1 + shift
		}
	}
	return column + shift
}

// Message removes the secrets of text from a message about that text.
func Message(message, text string, secrets []Span) string {
	for _, s := range secrets {
		if from := strings.LastIndexAny(text[:s.From], lex.Blanks+`"{}=:`) + 1; from < s.From { // the secret is the end of a word
			message = strings.ReplaceAll(message, text[from:s.To], text[from:s.From]+Stars)
		}
		if s.arguments { // the message may quote the command
			program := text[strings.LastIndexAny(strings.TrimRight(text[:s.From], lex.Blanks), lex.Blanks+`"'`)+1 : s.From]
			message = strings.ReplaceAll(message, program+text[s.From:s.To], program+Stars)
		}
		for _, w := range strings.FieldsFunc(text[s.From:s.To],
			func(r rune) bool { return strings.ContainsRune(lex.Blanks+`"`, r) }) {
			if s.arguments && strings.HasPrefix(w, "${_") {
				continue // a built-in variable
			}
			for _, form := range append(strings.FieldsFunc(w,
				func(r rune) bool { return strings.ContainsRune("${}", r) }), w, strings.Trim(w, `;,'=:`),
				lex.Shorten(w)) {
				if strings.Contains(w, "$") && isSecretName(form) || lex.HasField("auth_type auth_pass PASS AH", form) {
					continue // variable names and keywords stay visible
				}
				quoted := strconv.Quote(form)
				if !s.arguments || strings.Trim(form, "<>|&12") != "" { // a message may be about a shell's operator
					message = strings.ReplaceAll(message, quoted, `"`+Stars+`"`)
				}
				if !s.arguments || !isOrdinary(form) {
					message = replaceWord(replaceWord(message, quoted[1:len(quoted)-1]), form)
				}
			}
		}
	}
	return message
}

// replaceWord replaces whole-word occurrences of word with Stars.
func replaceWord(text, word string) string {
	if word == "" || word == Stars {
		return text
	}
	letter := func(i int) bool {
		return i >= 0 && i < len(text) && (text[i] == '_' || text[i]|0x20 >= 'a' && text[i]|0x20 <= 'z' ||
			text[i] >= '0' && text[i] <= '9')
	}
	for from := 0; ; {
		i := strings.Index(text[from:], word)
		if i < 0 {
			return text
		}
		i += from
		if from = i + len(word); letter(i-1) && letter(i) || letter(from-1) && letter(from) {
			continue
		}
		text, from = text[:i]+Stars+text[from:], i+len(Stars)
	}
}
