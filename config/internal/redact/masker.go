package redact

import (
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
)

// Masker finds the secrets in consecutive lines of a file. It hides everything after a keyword that
// takes a secret, including the comment, because a password may contain # or !. The zero value starts
// at the top level.
type Masker struct {
	vars      map[string]bool // variables that hold a secret
	depth     int             // braces opened since a block of secrets began
	continued bool            // the next line continues the value of a secret variable
}

// Span is a byte range of a line.
type Span struct{ From, To int }

// Line returns the secrets in the next line.
func (m *Masker) Line(text string) []Span {
	l := lineMasker{Masker: m, text: strings.TrimRight(text, lex.Blanks+"\n\\"), atStart: true,
		mysql: strings.Index(text, "mysql")}
	if m.continued {
		m.continued = continues(text)
		l.hide(0, len(l.text))
		return l.out
	}
	for i := 0; i < len(l.text); {
		if l.separator(l.text[i]) {
			i++
			continue
		}
		next := wordEnd(l.text, i)
		if after, ok := l.prefix(i, next); ok {
			i = after
			continue
		}
		l.neighbor = l.neighbor || l.atStart && isNeighborSetting(l.text[i:next])
		i = l.word(i, next)
		l.atStart = false
	}
	m.continued = l.inVariable && continues(text)
	if len(l.out) > 0 && len(l.lists) > 0 {
		for _, s := range l.lists {
			l.hide(s.From, s.To)
		}
		slices.SortFunc(l.out, func(a, b Span) int { return a.From - b.From })
	}
	return l.out
}

// lineMasker reads one line, word by word.
type lineMasker struct {
	*Masker
	text       string
	comment    bool // after # or !
	atStart    bool // a statement may start here
	block      bool // the statement opens a block of secrets, if a { follows
	inVariable bool // the line ends in the value of a secret variable
	auth       int  // words since auth_type, inclusive
	user       bool // the previous word was -u, which takes user:password
	neighbor   bool // the line has a setting of a BGP neighbor
	mysql      int  // offset of "mysql", whose -p takes a password; -1 if absent
	lists      []Span
	out        []Span
}

// separator consumes c if it is not part of a word.
func (l *lineMasker) separator(c byte) bool {
	switch {
	case c == '#' || c == '!':
		l.comment, l.atStart, l.auth = true, true, 0
	case c == '{' || c == '}':
		switch {
		case l.comment:
		case c == '{' && (l.block || l.depth > 0):
			l.depth++
		case c == '}' && l.depth > 0:
			l.depth--
		}
		l.atStart, l.block, l.auth = true, false, 0
	case !lex.IsBlank(c) && c != '"' && c != '=':
		return false
	}
	return true
}

// prefix consumes an @NAME, ~LST(...) or $NAME= before a statement, and returns the offset after it.
func (l *lineMasker) prefix(i, next int) (after int, ok bool) {
	if !l.atStart {
		return 0, false
	}
	switch word := l.text[i:next]; word[0] {
	case '@':
		return next, true
	case '~': // ~LST(P, a, b) auth_pass $P
		if n := strings.IndexByte(l.text[i:], ')'); n > 0 {
			l.lists = append(l.lists, Span{i + 1 + strings.IndexByte(l.text[i:i+n], '('), i + n})
			return i + n + 1, true
		}
	case '$':
		switch {
		case !strings.HasPrefix(strings.TrimLeft(l.text[next:], lex.Blanks), "="):
			return 0, false
		case l.vars[word[1:]] || isSecretName(word):
			l.inVariable = true
			l.hide(next, len(l.text))
			return len(l.text), true
		}
		return next, true
	}
	return 0, false
}

// word examines text[i:next] and returns the offset at which to continue.
func (l *lineMasker) word(i, next int) int {
	word := l.text[i:next]
	name, value, colon := strings.Cut(strings.TrimLeft(word, "/;*-"), ":")
	rest := next // where the value starts
	if colon {
		rest = next - len(value)
	}
	if n := authPassPrefix(name); n > 0 { // auth_pass1234
		rest = i + strings.Index(word, name) + n
		name = name[:n]
	}
	names := isSecretName(name) || name == "key"
	if k := strings.LastIndexAny(word, "?&"); k >= 0 && !l.atStart { // path /x?password=
		name, value, colon, rest = word[k+1:], "", false, next
		if slices.Contains([]string{"key", "apikey", "api_key", "auth", "sig", "signature"},
			strings.ToLower(name)) {
			name = "token"
		}
	}
	user := l.user || strings.HasPrefix(word, "-u")
	l.user = slices.Contains([]string{"-u", "--user", "-U", "--proxy-user"}, word)
	switch {
	case l.atStart && (normalize(name) == "httpheader" || name == "webhook"): // the first value stays visible
		first := next + len(l.text[next:]) - len(strings.TrimLeft(l.text[next:], lex.Blanks+`"`))
		from := wordEnd(l.text, first)
		if name == "webhook" && !slices.Contains(schema.WebhookKinds, l.text[first:from]) {
			from = first
		}
		next = restOf(l.text, next, l.comment)
		l.hide(min(from, next), next)
	case l.auth == 1 && slices.Contains([]string{"PASS", "AH", "NONE"},
		strings.ToUpper(strings.Trim(word, ";,'"))): // stays visible, so that a message about "PASS;" makes sense
	case isAuthPass(name), l.auth > 0, l.isPassword(word, l.text[rest:]),
		l.atStart && !l.comment && (names && !isTracker(l.text[rest:]) || l.depth > 0 && !isAuthType(name) &&
			!isPlainHMACSetting(l.text[i:])),
		l.atStart && l.comment && names && (colon || isValue(l.text[rest:])):
		if !isAuthPass(name) && (l.auth > 0 || l.depth > 0 && !names) {
			rest = i + max(0, strings.Index(word, Stars)) // the word itself may be the secret
		}
		to := restOf(l.text, rest, l.comment)
		l.hide(rest, to)
		next = max(to, next)
	case strings.Contains(word, "://") && WebhookSecretOffset(l.text[i:argEnd(l.text, i)]) > 0: // curl https://hooks.slack.com/x
		url := l.text[i:argEnd(l.text, i)]
		next = i + len(url)
		l.hide(i+WebhookSecretOffset(url), i+len(strings.TrimRight(url, `'\`)))
	case word == "-a" && strings.Contains(l.text[:i], "redis-cli"), word == "-p" && strings.HasSuffix(
		strings.TrimRight(l.text[:i], lex.Blanks), "sshpass"):
		rest += len(l.text[rest:]) - len(strings.TrimLeft(l.text[rest:], lex.Blanks))
		next = argEnd(l.text, rest)
		l.hide(rest, next)
	case strings.HasPrefix(word, "-p") && len(word) > 2 &&
		(l.mysql >= 0 && l.mysql < i || !isOrdinaryP(word[2:])): // -ps3cret
		next = argEnd(l.text, i)
		l.hide(i+2, next)
	case user && colon && !strings.HasPrefix(value, "//") &&
		!(lex.AllDigits(value) && strings.Contains(name, ".")):
		next = argEnd(l.text, i)
		l.hide(rest, next)
	case strings.EqualFold(strings.Trim(name, "'"), "authorization") && colon: // -H 'Authorization: Basic x'
		next = len(l.text)
		if n := strings.IndexAny(l.text[rest:], `'"`); n >= 0 {
			next = rest + n
		}
		l.hide(rest, next)
	case isSecretName(name) && (word[0] == '-' || colon || strings.HasPrefix(l.text[next:], "=")): // --password x, PGPASSWORD=x
		if value == "" {
			rest += len(l.text[rest:]) - len(strings.TrimLeft(l.text[rest:], lex.Blanks+`="`))
		}
		to := argEnd(l.text, rest)
		l.hide(rest, to)
		next = max(to, next)
	case strings.Contains(word, "://") && strings.Contains(value, ":") && strings.Contains(value, "@"): // https://user:password@host
		l.hide(next-len(value)+strings.IndexByte(value, ':')+1, next-len(value)+strings.IndexByte(value, '@'))
	}
	switch {
	case l.atStart && !l.comment:
		l.block = isSecretBlock(name) || isAuthPass(name)
		if l.auth = 0; isAuthType(name) {
			l.auth = 1
		}
	case l.auth > 0:
		l.auth++
	}
	return next
}

// isPassword recognizes the password keyword where the general rule does not: with a value that looks
// like a path, and in the middle of a line, as in a router's "neighbor ADDRESS password SECRET".
func (l *lineMasker) isPassword(word, rest string) bool {
	return word == "password" &&
		(l.neighbor || l.atStart && !l.comment && strings.HasPrefix(strings.TrimLeft(rest, lex.Blanks), "/"))
}

func isNeighborSetting(word string) bool {
	switch word {
	case "neighbor", "remote_as", "port", "source_ip", "multihop", "ttl_security", "bfd", "bfd_interval",
		"bfd_multiplier":
		return true
	}
	return false
}

// hide adds a span, without the blanks, = and : before it and the blanks after it.
func (l *lineMasker) hide(from, to int) {
	for from < to && (lex.IsBlank(l.text[from]) || l.text[from] == '=' || l.text[from] == ':') {
		from++
	}
	for from < to && lex.IsBlank(l.text[to-1]) {
		to--
	}
	if from < to {
		l.out = append(l.out, Span{from, to})
	}
}

// wordEnd returns the end of the word that starts at i. ${NAME} counts as part of a word.
func wordEnd(text string, i int) int {
	for ; i < len(text); i++ {
		if strings.HasPrefix(text[i:], "${") {
			if n := i + 2 + lex.NameLen(text[i+2:]); n < len(text) && text[n] == '}' {
				i = n
				continue
			}
		}
		if c := text[i]; lex.IsBlank(c) || strings.IndexByte(`"={}#!`, c) >= 0 {
			return i
		}
	}
	return i
}

// argEnd returns the end of the command argument that contains offset i.
func argEnd(text string, i int) int {
	for i < len(text) && !lex.IsBlank(text[i]) && text[i] != '"' {
		i++
	}
	return i
}

// restOf returns the end of the statement that contains offset from: the next free-standing brace, or
// the end of the line.
func restOf(text string, from int, comment bool) int {
	for i := from; i < len(text) && !comment; i++ {
		switch c := text[i]; {
		case c == '#' || c == '!':
			comment = true
		case c != '{' && c != '}' || i == 0 || !lex.IsBlank(text[i-1]):
		case i+1 == len(text) || lex.IsBlank(text[i+1]) || text[i+1] == '}':
			return i
		}
	}
	return len(text)
}

func continues(text string) bool {
	return strings.HasSuffix(strings.TrimRight(text, lex.Blanks+"\n"), "\\")
}

// Words hides the secrets in the words of a statement or command.
func (m Masker) Words(words []string) []string {
	var b strings.Builder
	var at []int
	for _, w := range words {
		at = append(at, b.Len())
		b.WriteString(w + " ")
	}
	secrets := m.Line(b.String())
	if len(secrets) == 0 {
		return words
	}
	out := slices.Clone(words)
	for i, w := range words {
		var own []Span
		for _, s := range secrets {
			if from, to := max(s.From-at[i], 0), min(s.To-at[i], len(w)); from < to {
				own = append(own, Span{from, to})
			}
		}
		out[i] = Hide(w, own)
	}
	return out
}

// InBlock returns a Masker for a line in the block at path.
func InBlock(path string) (m Masker) {
	if isSecretBlock(path[strings.LastIndexByte(path, '.')+1:]) {
		m.depth = 1
	}
	return m
}

// ForFile returns a Masker for the lines of text, which knows the variables that hold its secrets.
func ForFile(text string) Masker { return Masker{vars: secretVariables(source.Files{"": text})} }
