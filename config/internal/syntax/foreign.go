package syntax

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"quorate/config/internal/lex"
	"quorate/config/internal/paste"
	"quorate/config/internal/schema"
)

// The sample from which foreignKind judges a file.
const (
	sampleBytes = 4096
	sampleLines = 100
	sampleWidth = 200 // of each line
)

const hintWrongFile = "check the file name; the configuration is usually /etc/keepalived/keepalived.conf"

// foreignKind recognizes a file that is plainly no configuration. It returns what the file looks like and
// a hint, or "" if in doubt.
//
// The absence of keywords proves nothing, because an included fragment may have only addresses, names or
// keywords of a later keepalived. The file must also have the marks of another format.
func foreignKind(text string, keywords *schema.Schema) (kind, hint string) {
	var sample []string
	known, startsKnown := 0, false
	for line := range strings.Lines(text) {
		if code := codeOf(line); code != "" {
			if _, is := keywords.BlockOf(leadingKeyword(code)); is || isDirective(code) {
				known, startsKnown = known+1, startsKnown || len(sample) == 0
			}
			if len(sample) == 0 && isTopLevel(code, keywords) {
				return "", ""
			}
			if sample = append(sample, code); len(sample) == sampleLines {
				break
			}
		}
	}
	switch head := text[:min(len(text), sampleBytes)]; {
	case len(sample) == 0:
		return "", ""
	case !startsKnown && isBinary(head): // an archive may well contain a configuration
		return "a binary file or an archive", "unpack it if it is an archive; otherwise " + hintWrongFile
	case strings.HasPrefix(head, "#!/"):
		kind, hint = "a script", hintWrongFile
	case known > 0: // a few keywords, such as user and timeout, occur in many formats
	case startsJSON().MatchString(head):
		kind, hint = "JSON", `if it is the output of "clusterctl render -o json", convert it with "clusterctl render `+
			`--from-json FILE"; otherwise `+hintWrongFile
	case startsMarkup().MatchString(head):
		kind, hint = "XML or HTML", hintWrongFile
	case 2*count(sample, hasTimestamp) > len(sample):
		kind, hint = "a log", hintWrongFile
	case len(sample) == sampleLines && count(sample, mayBeStatement) < sampleLines/10:
		kind, hint = "some other text", hintWrongFile
	}
	if kind == "" && mostlyForeign(sample, keywords) && !paste.HasLineNumbers(text) {
		kind, hint = "another program's configuration, or some other text", hintWrongFile
	}
	if kind == "" || hasTopLevelLine(text, keywords) {
		return "", ""
	}
	return kind, hint
}

var (
	startsJSON   = pattern(`^\s*(\[\s*)*(\{\s*"[^"\n]*"\s*:|\[\s*")`)
	startsMarkup = pattern(`^\s*<(?i:\?xml|!doctype|html)`)
	// A time of day, or the kernel's time since boot.
	timestamp = pattern(`(^|\D)\d\d:\d\d:\d\d(\D|$)|^\[ *\d+\.\d{6}\]`)
	// An IP address, a prefix or a range.
	address = pattern(`^(\d+(\.\d+){3}|[\da-fA-F]*(:[\da-fA-F.]*){2,})([-/][\da-fA-F.:/]+)?;?$`)
	// A keyword, a name, an address or range, or a mail address.
	firstWord = pattern(`^["<]?[\pL\d_:.@/%+*-]+[">]?;?([\s{}]|$)`)
)

func pattern(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

// codeOf returns the start of a line, without its comment and the white space and braces around it.
func codeOf(line string) string {
	line = strings.TrimLeft(line, lex.Blanks+"{}")
	line = line[:min(len(line), sampleWidth)]
	return strings.TrimRight(line[:lex.CommentStart(line)], lex.Blanks+"\n")
}

// leadingKeyword returns the word that would be the line's keyword, even if copying has damaged the line.
func leadingKeyword(code string) string {
	code = strings.TrimLeftFunc(lex.SkipConditions(code), func(r rune) bool {
		return unicode.IsDigit(r) || unicode.IsSpace(r) || lex.IsInvisible(r) || strings.ContainsRune(".:|", r)
	})
	n := lex.NameLen(code)
	if n < len(code) && code[n] < utf8.RuneSelf && !lex.IsBlank(code[n]) && code[n] != '{' {
		return ""
	}
	return code[:n]
}

func isDirective(code string) bool {
	code = lex.SkipConditions(code)
	_, _, _, defines := lex.Definition(code)
	includes := IsInclude(lex.FirstWord(code)) && !strings.HasSuffix(code, ";") // nginx has "include FILE;"
	return defines || lex.IsRepetition(code) || includes
}

// hasTopLevelLine reports whether keepalived could use any line of text.
func hasTopLevelLine(text string, keywords *schema.Schema) bool {
	for line := range strings.Lines(text) {
		if isTopLevel(codeOf(line), keywords) {
			return true
		}
	}
	return false
}

func isTopLevel(code string, keywords *schema.Schema) bool {
	return keywords.Root.Lookup(leadingKeyword(code)) != nil || isDirective(code)
}

// minForeignLines keeps one mistyped line from condemning a short fragment.
const minForeignLines = 2

// mostlyForeign reports whether more lines speak against a fragment of a configuration than for one.
func mostlyForeign(sample []string, keywords *schema.Schema) bool {
	isKeyword := func(word string) bool {
		return slices.ContainsFunc(keywords.Blocks, func(b *schema.Block) bool { return b.Lookup(word) != nil })
	}
	own, foreign := 0, 0
	for _, code := range sample {
		code = lex.SkipConditions(code)
		first, rest := lex.CutWord(code)
		second, _ := lex.CutWord(rest)
		startsWithValue := strings.HasPrefix(code, "$") || strings.HasPrefix(code, `"`)
		switch {
		case code == "", startsWithValue, isDirective(code), lex.IsForeignComment(code): // neither for nor against
		case isKeyword(leadingKeyword(code)) || address().MatchString(first):
			own++
		case strings.HasSuffix(code, ";") || strings.HasSuffix(first, ":") || !mayBeStatement(code):
			foreign++ // as in nginx, YAML or INI
		case isKeyword(second) || address().MatchString(second) || first == "default": // a tracker or a route
			own++
		case second != "" && second[0] != '{' && !strings.Contains(first, "_"):
			foreign++ // a setting that does not look like a keyword of a later keepalived
		}
	}
	return foreign >= minForeignLines && foreign > own
}

// isBinary reports whether there are more control characters than stray bytes would explain. Random data
// has one in ten.
func isBinary(head string) bool {
	n := 0
	for _, c := range []byte(head) {
		if c < ' ' && c != '\n' && c != '\x1b' && !lex.IsBlank(c) { // \x1b starts a color in a log
			n++
		}
	}
	return n >= max(8, len(head)/32)
}

func hasTimestamp(code string) bool {
	for word := range strings.FieldsSeq(code) {
		if strings.Contains(word, "::") || strings.Count(word, ":") > 4 { // IPv6
			code = strings.Replace(code, word, "", 1)
		}
	}
	return timestamp().MatchString(code)
}

func mayBeStatement(code string) bool {
	return code[0] == '$' || code[0] == '@' || firstWord().MatchString(code)
}

func count(lines []string, is func(string) bool) (n int) {
	for _, l := range lines {
		if is(l) {
			n++
		}
	}
	return n
}
