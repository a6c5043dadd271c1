package scriptpolicy

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// command is a "run exactly" line. Unlike other lines, it has quotes and no wildcards.
type command struct {
	argv    []string
	appends bool // the line ends in appendMark
}

// appendMark stands for the arguments that the daemon appends to a notify or FIFO script.
const appendMark = "..."

var exactLine = regexp.MustCompile(`^\s*run\s+exactly(\s|$)`)

func (c command) matches(argv []string, appended int) bool {
	n := len(argv) - appended
	return slices.Equal(c.argv, argv[:n]) && (appended == 0 || c.appends && !slices.ContainsFunc(argv[n:], isOption))
}

// addExact parses the text after "run exactly". If it is invalid, it returns how to correct it.
func (r *rules) addExact(text string) (remedy string) {
	const quoting = `write each argument as a plain word, or in double quotes with \" for " and \\ for \`
	var c command
	for text = strings.TrimSpace(text); text != "" && text[0] != '#'; text = strings.TrimSpace(text) {
		if c.appends {
			return `move ` + appendMark + ` to the end of the line, or put it in double quotes`
		}
		word := text[:strings.IndexFunc(text+" ", unicode.IsSpace)]
		value := word
		switch {
		case text[0] == '"':
			var err error
			if word, err = strconv.QuotedPrefix(text); err != nil {
				return quoting
			}
			if value, err = strconv.Unquote(word); err != nil || strings.IndexFunc(text[len(word):]+" ", unicode.IsSpace) > 0 {
				return quoting
			}
		case strings.ContainsAny(word, `"'#`):
			return quoting
		}
		if c.appends = word == appendMark; !c.appends {
			c.argv = append(c.argv, value)
		}
		text = text[len(word):]
	}
	if len(c.argv) == 0 || !filepath.IsAbs(c.argv[0]) || strings.HasSuffix(c.argv[0], "/") {
		return replaceWith + "run exactly /PROGRAM ARGUMENTS"
	}
	r.lookups = append(r.lookups, func() {
		c.argv[0] = resolved(c.argv[0])
		r.exact = append(r.exact, c)
	})
	return ""
}

// literal matches the words that stand for themselves in every kind of line.
var literal = regexp.MustCompile(`^[\w.:/@%+,=?&~\[\]-]+$`)

// suggest returns the line that allows argv and nothing else. Its last words were appended by the daemon.
// It returns "" if no line can do that.
func suggest(argv []string, appended int) string {
	c := command{argv[:len(argv)-appended], appended > 0}
	if !filepath.IsAbs(argv[0]) || !c.matches(argv, appended) {
		return ""
	}
	// Earlier releases understand a plain line too.
	plain := !c.appends && len(c.argv) > 1 && c.argv[1] != "+"
	words := slices.Clone(c.argv)
	for k, w := range words {
		if !literal.MatchString(w) || w == appendMark {
			words[k], plain = strconv.Quote(w), false
		}
	}
	if c.appends {
		words = append(words, appendMark)
	}
	if plain {
		return "run " + strings.Join(words, " ")
	}
	return "run exactly " + strings.Join(words, " ")
}
