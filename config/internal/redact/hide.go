package redact

import (
	"strconv"
	"strings"

	"quorate/config/internal/lex"
)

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
