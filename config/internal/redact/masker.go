package redact

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
)

// Masker finds the secrets in consecutive lines of a file. It hides everything after a keyword that
// takes a secret, including the comment, because a password may contain # or !. It also hides the
// arguments of every command, and the value of every variable that is not known to be readable. The zero value starts
// at the top level.
type Masker struct {
	vars      variables
	learning  bool // Line adds to vars.programs
	depth     int  // braces opened since a block of secrets began
	continued bool // the next line continues the value of a secret variable, or a command
	unused    bool // that variable is hidden only because no readable place uses it
}

// Span is a byte range of a line.
type Span struct {
	From, To  int
	start     int  // of the keyword or definition that makes it a secret
	arguments bool // of a command, or other text whose ordinary words are no secrets
	unused    bool // see Masker
}

// Line returns the secrets in the next line.
func (m *Masker) Line(text string) []Span {
	l := lineMasker{Masker: m, text: strings.TrimRight(text, lex.Blanks+"\n\\"), atStart: true}
	if m.continued {
		m.continued = continues(text)
		l.hide(0, len(l.text))
		return l.out
	}
	m.unused = false
	for i := 0; i < len(l.text); {
		if l.start = i; !l.known && isQuotedCommand(l.text[i:]) { // in a comment, in a variable, or after an unknown keyword
			i = l.command(i)
			continue
		}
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
	m.continued = (l.inVariable || l.unclosed) && continues(text)
	if (len(l.out) > 0 || l.secretList) && len(l.lists) > 0 {
		for _, s := range l.lists {
			l.start = s.From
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
	start      int    // of the word being read
	comment    bool   // after # or !
	atStart    bool   // a statement may start here
	block      bool   // the statement opens a block of secrets, if a { follows
	inVariable bool   // the line ends in the value of a secret variable
	auth       int    // words since auth_type, inclusive
	unclosed   bool   // the line ends within the quotes of a command
	known      bool   // the statement has a keyword whose value is no secret
	neighbor   bool   // the line has a setting of a BGP neighbor
	secretList bool   // a ~LST sets a variable that holds a secret
	lists      []Span // the values of each ~LST
	out        []Span
}

// separator consumes c if it is not part of a word.
func (l *lineMasker) separator(c byte) bool {
	switch {
	case c == '#' || c == '!':
		l.comment, l.atStart, l.known, l.auth = true, true, false, 0
	case c == '{' || c == '}':
		switch {
		case l.comment:
		case c == '{' && (l.block || l.depth > 0):
			l.depth++
		case c == '}' && l.depth > 0:
			l.depth--
		}
		l.atStart, l.block, l.known, l.auth = true, false, false, 0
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
			l.list(i+1+strings.IndexByte(l.text[i:i+n], '('), i+n, strings.HasPrefix(word, "~LST"))
			return i + n + 1, true
		}
	case '$':
		isSecret := l.vars.secrets[word[1:]] || isSecretName(word)
		switch {
		case !strings.HasPrefix(strings.TrimLeft(l.text[next:], lex.Blanks), "="):
			return 0, false
		case isSecret || !l.vars.readable[word[1:]]:
			l.inVariable, l.unused = true, !isSecret
			l.hide(next, len(l.text))
			return len(l.text), true
		case l.vars.programs[word[1:]]:
			l.inVariable = true
			return l.command(next), true
		}
		return next, true
	}
	return 0, false
}

// list notes the values of a ~LST whose parentheses enclose text[from:to]. The numbers of a ~SEQ are no secrets.
func (l *lineMasker) list(from, to int, isList bool) {
	text := l.text[from:to]
	skip := 0
	if strings.HasPrefix(strings.TrimSpace(text), "{") { // several variables
		skip = strings.IndexByte(text, '}') + 1
	}
	comma := strings.IndexByte(text[skip:], ',')
	if !isList || comma < 0 {
		return
	}
	for name := range strings.SplitSeq(text[:skip+comma], ",") {
		l.secretList = l.secretList || l.vars.secrets[strings.Trim(name, lex.Blanks+"{}")]
	}
	l.lists = append(l.lists, Span{From: from + skip + comma + 1, To: to})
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
	if l.atStart {
		l.known = !l.comment && name != "path" && schema.IsPublic(name)
	}
	switch {
	case l.auth == 0 && l.depth == 0 && !isAuthPass(name) && l.startsCommand(name, l.text[rest:]):
		next = max(next, l.command(rest))
	case l.atStart && (normalize(name) == "httpheader" || name == "webhook"): // the first value stays visible
		first := next + len(l.text[next:]) - len(strings.TrimLeft(l.text[next:], lex.Blanks+`"`))
		from := wordEnd(l.text, first)
		if name == "webhook" && !slices.Contains(schema.WebhookKinds, l.text[first:from]) {
			from = first
		}
		next = restOf(l.text, next, l.comment)
		from = min(from, next)
		if at := severity().FindStringIndex(l.text[from:next]); at != nil && name == "webhook" {
			l.hide(from, from+at[0])
			from += at[1]
		}
		l.hide(from, next)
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
	case !l.known && (isURL(l.text[i:argEnd(l.text, i)]) || !l.comment && !l.atStart && strings.Contains(word, "?")):
		next = argEnd(l.text, i)
		l.hideInURL(i, next)
	case l.comment && isSecretName(name) && (colon || strings.HasPrefix(l.text[next:], "=")): // the password: x
		rest += len(l.text[rest:]) - len(strings.TrimLeft(l.text[rest:], lex.Blanks+`="`))
		to := argEnd(l.text, rest)
		l.hide(rest, to)
		next = max(to, next)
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

// severity matches the option of a webhook that stays visible.
var severity = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\sseverity\s+(info|warning|critical)(\s|$)`)
})

// isURL reports whether a word has a part that hideInURL hides.
func isURL(word string) bool {
	before, query, _ := strings.Cut(word, "?")
	return query != "" && strings.Contains(before, "/") || strings.Contains(before, "://") && strings.Contains(before, "@")
}

// hideInURL hides the user, the password and the query of the URL or path in text[from:to].
func (l *lineMasker) hideInURL(from, to int) {
	before, _, hasQuery := strings.Cut(l.text[from:to], "?")
	if scheme, at := strings.Index(before, "://"), strings.LastIndexByte(before, '@'); scheme >= 0 && at > scheme {
		l.hide(from+scheme+len("://"), from+at)
	}
	if hasQuery {
		l.hide(from+len(before)+1, to)
	}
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
		l.out = append(l.out, Span{From: from, To: to, start: l.start, arguments: l.unused, unused: l.unused})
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

// withoutBraces keeps the braces within a word from ending its statement.
var withoutBraces = strings.NewReplacer("{", "(", "}", ")")

// Words hides the secrets in the words of a statement or command.
func (m Masker) Words(words []string) []string {
	var b strings.Builder
	var at []int
	for _, w := range words {
		at = append(at, b.Len())
		b.WriteString(withoutBraces.Replace(w) + " ")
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
				own = append(own, Span{From: from, To: to})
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
func ForFile(text string) Masker { return Masker{vars: variablesOf(source.Files{"": text})} }
