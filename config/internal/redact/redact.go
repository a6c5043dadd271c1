package redact

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// Files returns the files with Stars in place of every secret: the text after keywords that take one,
// also in comments, and the values of the variables used there.
func Files(files source.Files) source.Files {
	out, vars := make(source.Files, len(files)), secretVariables(files)
	for name, text := range files {
		out[name] = maskText(text, vars)
	}
	return out
}

// Unmask restores the secrets in shown from the files that it was masked from. Equal masked lines are
// matched in order. This lets a user who may not read passwords edit the other lines.
func Unmask(shown, from source.Files) source.Files {
	hidden := map[string][]string{} // original lines, by masked line
	masked := Files(from)
	for _, name := range slices.Sorted(maps.Keys(from)) {
		lines := strings.Split(from[name], "\n")
		for i, line := range strings.Split(masked[name], "\n") {
			if line != lines[i] {
				line = strings.TrimSpace(line)
				hidden[line] = append(hidden[line], strings.TrimSpace(lines[i]))
			}
		}
	}
	out := make(source.Files, len(shown))
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		lines := strings.Split(shown[name], "\n")
		for i, line := range lines {
			line = strings.TrimSpace(line)
			if is := hidden[line]; len(is) > 0 {
				lines[i] = strings.Replace(lines[i], line, is[0], 1)
				hidden[line] = is[min(1, len(is)-1):] // the last one is reused for further copies
			}
		}
		out[name] = strings.Join(lines, "\n")
	}
	return out
}

const letters = "abcdefghijklmnopqrstuvwxyz"

// Secrets returns the words that Files hides.
func Secrets(files source.Files) (out []string) {
	vars := secretVariables(files)
	for _, text := range files {
		m := Masker{vars: vars}
		for line := range strings.Lines(text) {
			for _, s := range m.Line(line) {
				hidden := strings.TrimSpace(line[s.From:s.To])
				out = append(out, strings.Trim(hidden, `"'`))
				words := strings.Fields(hidden)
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

// secretVariables returns the variables that are used in a secret, directly or through other
// variables.
func secretVariables(files source.Files) map[string]bool {
	vars := map[string]bool{}
	for known := -1; known != len(vars); {
		known = len(vars)
		for _, text := range files {
			if !strings.Contains(text, "$") {
				continue
			}
			m := Masker{vars: vars} // not a Scanner: vars changes
			for line := range strings.Lines(text) {
				for _, s := range m.Line(line) {
					usedVariables(line[s.From:s.To], vars)
				}
			}
		}
	}
	return vars
}

// Text hides the secrets in a fragment of a file, without following variables.
func Text(text string) string { return maskText(text, nil) }

// maskText hides the secrets of a text, line by line.
func maskText(text string, vars map[string]bool) string {
	var b strings.Builder
	b.Grow(len(text))
	s := NewScanner(Masker{vars: vars})
	for line := range strings.Lines(text) {
		b.WriteString(Hide(line, s.Line(line)))
	}
	return b.String()
}

// usedVariables adds the names of the variables in text.
func usedVariables(text string, names map[string]bool) {
	for i := range len(text) {
		if text[i] != '$' {
			continue
		}
		rest := strings.TrimPrefix(text[i+1:], "{")
		if n := lex.NameLen(rest); n > 0 {
			names[rest[:n]] = true
		}
	}
}

// Stars replaces a secret in all output.
const Stars = "********"

// Hide replaces each span of text with Stars.
func Hide(text string, secrets []Span) string {
	if len(secrets) == 0 {
		return text
	}
	var b strings.Builder
	at := 0
	for _, s := range secrets {
		if s.From >= at {
			b.WriteString(text[at:s.From] + Stars)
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
		for _, w := range strings.FieldsFunc(text[s.From:s.To],
			func(r rune) bool { return strings.ContainsRune(lex.Blanks+`"`, r) }) {
			for _, form := range append(strings.FieldsFunc(w,
				func(r rune) bool { return strings.ContainsRune("${}", r) }), w, strings.Trim(w, `;,'=:`),
				lex.Shorten(w)) {
				if strings.Contains(w, "$") && isSecretName(form) || lex.HasField("auth_type auth_pass PASS AH", form) {
					continue // variable names and keywords stay visible
				}
				quoted := strconv.Quote(form)
				message = strings.ReplaceAll(message, quoted, `"`+Stars+`"`)
				message = replaceWord(message, quoted[1:len(quoted)-1])
				message = replaceWord(message, form)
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
