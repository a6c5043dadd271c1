package config

import (
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Stars stands for a secret in everything that is shown.
const Stars = "********"

// ordinary are the keywords that take no secret.
var ordinary = sync.OnceValue(func() map[string]bool {
	words := make(map[string]bool, 1024)
	for row := range strings.Lines(keywordsTSV) {
		_, row, _ = strings.Cut(row, "\t")
		name, _, _ := strings.Cut(row, "\t")
		if strings.HasPrefix(name, "$") {
			continue
		}
		words[name] = !slices.Contains([]string{"auth_pass", "smtp_auth", "password", "key"}, name)
	}
	return words
})

// masker finds what nobody should see in the lines of a file, one after the other. It goes by
// what a line looks like and where it stands: what was not understood, or was commented out,
// may be a password all the same. Everything behind a keyword that takes one is hidden, with
// the comment, since a password with # or ! in it looks like that.
type masker struct {
	vars   map[string]bool // variables that hold a secret
	inside int             // braces that are open since a block of secrets began
	more   bool            // the line goes on with the value of such a variable
}

// span is a piece of a line.
type span struct{ from, to int }

// line returns what is secret in the next line of a file.
func (m *masker) line(text string) []span {
	l := lineMasker{masker: m, text: strings.TrimRight(text, blanks+"\n\\"), start: true,
		mysql: strings.Index(text, "mysql")}
	if m.more {
		m.more = continues(text)
		l.hide(0, len(l.text))
		return l.out
	}
	for i := 0; i < len(l.text); {
		if l.sign(l.text[i]) {
			i++
			continue
		}
		next := wordEnd(l.text, i)
		if after, ok := l.prefix(i, next); ok {
			i = after
			continue
		}
		i = l.word(i, next)
		l.start = false
	}
	m.more = l.more && continues(text)
	if len(l.out) > 0 && len(l.lists) > 0 {
		for _, s := range l.lists {
			l.hide(s.from, s.to)
		}
		slices.SortFunc(l.out, func(a, b span) int { return a.from - b.from })
	}
	return l.out
}

// lineMasker reads one line, word by word.
type lineMasker struct {
	*masker
	text    string
	comment bool // behind # or !
	start   bool // a statement may start here
	block   bool // the statement opens a block of secrets, if a { follows
	more    bool // the line ends in the value of a secret variable
	auth    int  // words since auth_type, itself counted
	user    bool // the word before was -u, which takes user:password
	mysql   int  // where the word is, which has its password behind -p
	lists   []span
	out     []span
}

// sign takes a byte that is no part of a word.
func (l *lineMasker) sign(c byte) bool {
	switch {
	case c == '#' || c == '!':
		l.comment, l.start, l.auth = true, true, 0
	case c == '{' || c == '}':
		switch {
		case l.comment:
		case c == '{' && (l.block || l.inside > 0):
			l.inside++
		case c == '}' && l.inside > 0:
			l.inside--
		}
		l.start, l.block, l.auth = true, false, 0
	case !isBlank(c) && c != '"' && c != '=':
		return false
	}
	return true
}

// prefix reads what may stand before a statement: @NAME, ~LST(...), $NAME=. It returns where the
// statement goes on.
func (l *lineMasker) prefix(i, next int) (after int, ok bool) {
	if !l.start {
		return 0, false
	}
	switch word := l.text[i:next]; word[0] {
	case '@':
		return next, true
	case '~': // ~LST(P, a, b) auth_pass $P
		if n := strings.IndexByte(l.text[i:], ')'); n > 0 {
			l.lists = append(l.lists, span{i + 1 + strings.IndexByte(l.text[i:i+n], '('), i + n})
			return i + n + 1, true
		}
	case '$':
		switch {
		case !strings.HasPrefix(strings.TrimLeft(l.text[next:], blanks), "="):
			return 0, false
		case l.vars[word[1:]] || saysSecret(word):
			l.more = true
			l.hide(next, len(l.text))
			return len(l.text), true
		}
		return next, true
	}
	return 0, false
}

// word judges the word between i and next, and returns where to go on.
func (l *lineMasker) word(i, next int) int {
	word := l.text[i:next]
	name, value, colon := strings.Cut(strings.TrimLeft(word, "/;*-"), ":")
	rest := next // where the value starts
	if colon {
		rest = next - len(value)
	}
	if n := glued(name); n > 0 { // auth_pass1234
		rest = i + strings.Index(word, name) + n
		name = name[:n]
	}
	names := saysSecret(name) || name == "key"
	if k := strings.LastIndexAny(word, "?&"); k >= 0 && !l.start { // path /x?password=
		name, value, colon, rest = word[k+1:], "", false, next
		if slices.Contains([]string{"key", "apikey", "api_key", "auth", "sig", "signature"},
			strings.ToLower(name)) {
			name = "token"
		}
	}
	user := l.user || strings.HasPrefix(word, "-u")
	l.user = slices.Contains([]string{"-u", "--user", "-U", "--proxy-user"}, word)
	switch {
	case l.start && (bareName(name) == "httpheader" || name == "webhook"): // the first word may be seen
		first := next + len(l.text[next:]) - len(strings.TrimLeft(l.text[next:], blanks+`"`))
		from := wordEnd(l.text, first)
		if name == "webhook" && !slices.Contains(webhookKinds, l.text[first:from]) {
			from = first
		}
		next = restOf(l.text, next, l.comment)
		l.hide(min(from, next), next)
	case l.auth == 1 && slices.Contains([]string{"PASS", "AH", "NONE"},
		strings.ToUpper(strings.Trim(word, ";,'"))): // PASS; is to be seen in what is said about it
	case isAuthPass(name), l.auth > 0,
		l.start && !l.comment && (names && !isTracker(l.text[rest:]) || l.inside > 0 && !isAuthType(name) &&
			!saysHMAC(l.text[i:])),
		l.start && l.comment && names && (colon || isValue(l.text[rest:])):
		if !isAuthPass(name) && (l.auth > 0 || l.inside > 0 && !names) {
			rest = i + max(0, strings.Index(word, Stars)) // the word itself may be it
		}
		to := restOf(l.text, rest, l.comment)
		l.hide(rest, to)
		next = max(to, next)
	case strings.Contains(word, "://") && hookSecret(l.text[i:argEnd(l.text, i)]) > 0: // curl https://hooks.slack.com/x
		url := l.text[i:argEnd(l.text, i)]
		next = i + len(url)
		l.hide(i+hookSecret(url), i+len(strings.TrimRight(url, `'\`)))
	case word == "-a" && strings.Contains(l.text[:i], "redis-cli"), word == "-p" && strings.HasSuffix(
		strings.TrimRight(l.text[:i], blanks), "sshpass"):
		rest += len(l.text[rest:]) - len(strings.TrimLeft(l.text[rest:], blanks))
		next = argEnd(l.text, rest)
		l.hide(rest, next)
	case strings.HasPrefix(word, "-p") && len(word) > 2 &&
		(l.mysql >= 0 && l.mysql < i || !isOrdinaryP(word[2:])): // -ps3cret
		next = argEnd(l.text, i)
		l.hide(i+2, next)
	case user && colon && !strings.HasPrefix(value, "//") &&
		!(allDigits(value) && strings.Contains(name, ".")):
		next = argEnd(l.text, i)
		l.hide(rest, next)
	case strings.EqualFold(strings.Trim(name, "'"), "authorization") && colon: // -H 'Authorization: Basic x'
		next = len(l.text)
		if n := strings.IndexAny(l.text[rest:], `'"`); n >= 0 {
			next = rest + n
		}
		l.hide(rest, next)
	case saysSecret(name) && (word[0] == '-' || colon || strings.HasPrefix(l.text[next:], "=")): // --password x, PGPASSWORD=x
		if value == "" {
			rest += len(l.text[rest:]) - len(strings.TrimLeft(l.text[rest:], blanks+`="`))
		}
		to := argEnd(l.text, rest)
		l.hide(rest, to)
		next = max(to, next)
	case strings.Contains(word, "://") && strings.Contains(value, ":") && strings.Contains(value, "@"): // https://user:password@host
		l.hide(next-len(value)+strings.IndexByte(value, ':')+1, next-len(value)+strings.IndexByte(value, '@'))
	}
	switch {
	case l.start && !l.comment:
		l.block = isSecretBlock(name) || isAuthPass(name)
		if l.auth = 0; isAuthType(name) {
			l.auth = 1
		}
	case l.auth > 0:
		l.auth++
	}
	return next
}

// hide adds what stands between two places of the line, without blanks and signs around it.
func (l *lineMasker) hide(from, to int) {
	for from < to && (isBlank(l.text[from]) || l.text[from] == '=' || l.text[from] == ':') {
		from++
	}
	for from < to && isBlank(l.text[to-1]) {
		to--
	}
	if from < to {
		l.out = append(l.out, span{from, to})
	}
}

// wordEnd returns where the word ends that begins at i; ${NAME} is a part of it.
func wordEnd(text string, i int) int {
	for ; i < len(text); i++ {
		if strings.HasPrefix(text[i:], "${") {
			if n := i + 2 + nameLen(text[i+2:]); n < len(text) && text[n] == '}' {
				i = n
				continue
			}
		}
		if c := text[i]; isBlank(c) || strings.IndexByte(`"={}#!`, c) >= 0 {
			return i
		}
	}
	return i
}

// argEnd returns where the argument of a command ends that i is in.
func argEnd(text string, i int) int {
	for i < len(text) && !isBlank(text[i]) && text[i] != '"' {
		i++
	}
	return i
}

// isOrdinaryP reports whether what follows -p without a blank is a port, a path or the rest of a
// longer option, and no password.
func isOrdinaryP(rest string) bool {
	return strings.Trim(rest, "0123456789.,:-") == "" || rest[0] == '/' ||
		rest[0] == '$' && strings.Contains(strings.ToLower(rest), "port") ||
		slices.Contains(strings.Fields("ass assfile assphrase asswd assword ath eer erm id idfile ing ool ort "+
			"refix rint rint0 riority rofile roto rotocol roxy rune tcp udp w wd"), rest)
}

// restOf returns where a statement ends that began before from: at a brace that stands alone, or
// with the line.
func restOf(text string, from int, comment bool) int {
	for i := from; i < len(text) && !comment; i++ {
		switch c := text[i]; {
		case c == '#' || c == '!':
			comment = true
		case c != '{' && c != '}' || i == 0 || !isBlank(text[i-1]):
		case i+1 == len(text) || isBlank(text[i+1]) || text[i+1] == '}':
			return i
		}
	}
	return len(text)
}

func continues(text string) bool {
	return strings.HasSuffix(strings.TrimRight(text, blanks+"\n"), "\\")
}

// bare is a name without what people write differently: Auth-Pass is authpass.
func bareName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || r == '.' {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// glued returns how long the auth_pass is that a word begins with and that more follows; 0 for
// others.
func glued(name string) int {
	for _, n := range []int{len("authpass"), len("auth_pass")} {
		if len(name) > n && bareName(name[:n]) == "authpass" && !strings.HasPrefix(strings.ToLower(name[n:]), "w") {
			return n
		}
	}
	return 0
}

// isAuthPass reports whether a word is auth_pass or smtp_auth, or a slip of the pen for one.
func isAuthPass(name string) bool {
	if len(name) < 6 || len(name) > 12 || ordinary()[name] || strings.ContainsAny(name, "/.0123456789") {
		return false
	}
	name = bareName(name)
	return name != "authtype" && name[0]|0x20 != 'p' && (strings.HasPrefix(name, "authpas") ||
		distance(name, "authpass") <= 2 || distance(name, "smtpauth") <= 1)
}

// isAuthType reports whether a word is auth_type, or a slip of the pen for it.
func isAuthType(name string) bool { return distance(strings.ToLower(name), "auth_type") <= 2 }

// saysSecret reports whether a name says that it stands for a secret: that of a keyword, an option
// or a variable, which may be used in another file.
func saysSecret(name string) bool {
	if len(name) < 2 || ordinary()[name] || strings.Contains(name, "/") ||
		strings.Trim(name, "${}") == "_PWD" { // a directory
		return false
	}
	low := strings.ToLower(name)
	for _, part := range []string{"passw", "passphrase", "secret", "pwd", "credential", "passcode"} {
		if strings.Contains(low, part) {
			return true
		}
	}
	parts := strings.FieldsFunc(low, func(r rune) bool {
		return r == '_' || r == '-' || r == '.' || r == '$'
	})
	return strings.Contains(strings.Join(parts, ""), "apikey") || slices.ContainsFunc(parts, func(p string) bool {
		return name[0] == '$' && strings.HasSuffix(p, "pass") && p != "bypass" || // $DBPASS
			p == "pass" || p == "pw" || p == "token" || p == "authpass"
	}) ||
		len(low) > 5 && len(low) < 12 && low[0] == 'p' && distance(low, "password") <= 2
}

// isValue reports whether a comment goes on as a setting that was commented out, and not as a
// sentence.
func isValue(rest string) bool {
	if i := strings.IndexAny(rest, "#!{}"); i >= 0 {
		rest = rest[:i]
	}
	f := strings.Fields(rest)
	return len(f) == 1 || len(f) == 2 && allDigits(f[0]) || strings.HasPrefix(rest, "=")
}

// isTracker reports whether what follows a word shows that the word is a name: "check_pass weight
// 20", "key /etc/key.pem".
func isTracker(rest string) bool {
	rest = strings.TrimLeft(rest, blanks)
	return strings.HasPrefix(rest, "weight ") || strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "{")
}

// saysHMAC reports whether a statement in a block auth_hmac is one without a secret: it has a value
// that no secret is.
func saysHMAC(text string) bool {
	f := strings.Fields(text)
	if len(f) < 2 || strings.Trim(strings.Join(f[2:], ""), "}") != "" {
		return false
	}
	switch f[0] {
	case "active_key", "time_window":
		return len(f[1]) <= 3 && allDigits(f[1])
	case "anti_replay":
		return f[1] == "time" || f[1] == "monotonic"
	case "mode":
		return f[1] == "enforce" || f[1] == "permissive" || f[1] == "receive-only"
	}
	return false
}

// isSecretBlock reports whether a word opens a block whose statements are secrets, or is a slip of
// the pen for one that does.
func isSecretBlock(name string) bool {
	return len(name) > 7 && (name == "auth_hmac" || name[0]|0x20 == 'a' && distance(strings.ToLower(name),
		"authentication") <= 3)
}

// hide puts stars in place of pieces of a text.
func hide(text string, secrets []span) string {
	if len(secrets) == 0 {
		return text
	}
	var b strings.Builder
	at := 0
	for _, s := range secrets {
		if s.from >= at {
			b.WriteString(text[at:s.from] + Stars)
			at = s.to
		}
	}
	return b.String() + text[at:]
}

// hideColumn returns where a column, from 1, is after hide.
func hideColumn(column int, secrets []span) int {
	shift := 0
	for _, s := range secrets {
		switch {
		case column-1 >= s.to:
			shift += len(Stars) - (s.to - s.from)
		case column-1 >= s.from:
			return s.from + 1 + shift
		}
	}
	return column + shift
}

// words puts stars in place of those of a statement, or of a command, that are secrets.
func (m masker) words(words []string) []string {
	var b strings.Builder
	var at []int
	for _, w := range words {
		at = append(at, b.Len())
		b.WriteString(w + " ")
	}
	secrets := m.line(b.String())
	if len(secrets) == 0 {
		return words
	}
	out := slices.Clone(words)
	for i, w := range words {
		var own []span
		for _, s := range secrets {
			if from, to := max(s.from-at[i], 0), min(s.to-at[i], len(w)); from < to {
				own = append(own, span{from, to})
			}
		}
		out[i] = hide(w, own)
	}
	return out
}

// withoutSecrets takes out of a message what is secret in the text that it is about.
func withoutSecrets(message, text string, secrets []span) string {
	for _, s := range secrets {
		if from := strings.LastIndexAny(text[:s.from], blanks+`"{}=:`) + 1; from < s.from { // a part of a word
			message = strings.ReplaceAll(message, text[from:s.to], text[from:s.from]+Stars)
		}
		for _, w := range strings.FieldsFunc(text[s.from:s.to],
			func(r rune) bool { return strings.ContainsRune(blanks+`"`, r) }) {
			for _, form := range append(strings.FieldsFunc(w,
				func(r rune) bool { return strings.ContainsRune("${}", r) }), w, strings.Trim(w, `;,'=:`),
				shorten(w)) {
				if strings.Contains(w, "$") && saysSecret(form) || isField("auth_type auth_pass PASS AH", form) {
					continue // the name of a variable, which is to be seen, or a word of ours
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

// replaceWord puts stars in place of a word, but not of a part of one.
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
