package redact

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// tagged matches a mask with a tag: the generation, the secret's number in it, and a checksum of where that is.
var tagged = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\*+-(local|[1-9]\d{0,17})-\d+-[0-9a-f]{6}`) })

// Replace returns files with the result of with in place of each tagged mask.
func Replace(files source.Files, with func(tag string) string) source.Files {
	out := make(source.Files, len(files))
	for name, text := range files {
		out[name] = tagged().ReplaceAllStringFunc(text, func(mask string) string { return with(tagOf(mask)) })
	}
	return out
}

func tagOf(mask string) string { return strings.TrimLeft(mask, "*-") }

// Untag returns text without the tags of its masks.
func Untag(text string) string { return tagged().ReplaceAllString(text, Stars) }

// HasMask reports whether text has Stars that are not part of a longer row of asterisks.
func HasMask(text string) bool {
	return strings.Contains(text, Stars) &&
		slices.Contains(strings.FieldsFunc(Untag(text), func(r rune) bool { return r != '*' }), Stars)
}

// Vault is a stored configuration, whose secrets tags can name.
type Vault struct {
	Name  string // the generation's number, or "local"
	ID    string // differs between configurations with the same name, and says nothing about their content
	Main  string
	Files source.Files
}

// Secret is a hidden part of a line.
type Secret struct {
	Text string
	lead string // see line.lead
}

// Map returns the files with the result of with in place of each secret.
func (g Vault) Map(with func(tag string, s Secret) string) source.Files {
	count := 0
	return mapLines(g.Files, func(l line) string {
		return replace(l.text, l.spans, func(s Span) string {
			count++
			sum := sha256.Sum256(fmt.Appendln(nil, g.ID, l.file, l.n, count))
			return with(fmt.Sprintf("%s-%d-%x", g.Name, count, sum[:3]), Secret{l.text[s.From:s.To], l.lead(s, s.From)})
		})
	})
}

// lead returns what says how the secret at an offset in s is used: its keyword and program. The name of a variable
// does not count.
func (l line) lead(s Span, offset int) string {
	text := l.text[min(s.start, offset):offset]
	if _, value, defines := strings.Cut(text, "="); defines && text[0] == '$' {
		text = value
	}
	return Essence(text)
}

// Essence returns a statement without what has no bearing on its secrets: the layout, and a webhook's severity.
func Essence(text string) string {
	return strings.Join(strings.Fields(severity().ReplaceAllString(text, " ")), " ")
}

// keeps reports whether a secret at an offset is hidden, has its old lead, and has nothing appended but a comment.
func (l line) keeps(secret Secret, offset int) bool {
	end := offset + len(secret.Text)
	return slices.ContainsFunc(l.spans, func(s Span) bool {
		return s.From <= offset && end <= s.To && l.lead(s, offset) == secret.lead &&
			(end == s.To || s.unused || !s.arguments && strings.TrimSpace(l.text[end:end+lex.CommentStart(l.text[end:s.To])]) == "")
	})
}

// hasMask reports whether the line has a mask, or a secret that looks like a mistyped one. Other asterisks in a comment
// are decoration.
func (l line) hasMask() bool {
	comment := lex.CommentStart(l.text)
	return HasMask(l.text[:comment]) || slices.ContainsFunc(l.spans, func(s Span) bool {
		value := strings.Trim(l.text[s.From:s.To], `"'`)
		isDamagedMask := strings.HasPrefix(value, "*****") && strings.Trim(value, "*-0123456789abcdef") == ""
		return HasMask(value) || isDamagedMask && s.From < comment
	})
}

// Fault is the reason why a line cannot be stored.
type Fault int

// The faults, by precedence.
const (
	Untagged Fault = iota + 1 // a mask names no secret
	Moved                     // a secret has another keyword or program, or would be shown
	Damaged                   // the stored secret is a mask itself
	Unknown                   // no secret has the tag
)

// Restore returns pushed with secrets in place of their masks, and reports the lines, from 1, that must not be stored.
func Restore(pushed source.Files, secrets map[string]Secret, report func(file string, line int, f Fault)) source.Files {
	out := Replace(pushed, func(tag string) string { return cmp.Or(secrets[tag].Text, Stars) })
	var masked []string
	return mapLines(out, func(l line) string {
		if l.n == 0 {
			masked = slices.Collect(strings.Lines(pushed[l.file]))
		}
		fault, shift := Fault(0), 0
		if l.hasMask() {
			fault = Untagged
		}
		for _, at := range tagged().FindAllStringIndex(masked[l.n], -1) {
			switch s, known := secrets[tagOf(masked[l.n][at[0]:at[1]])]; {
			case !known || fault == Unknown:
				fault = Unknown
			case line{text: s.Text, spans: []Span{{To: len(s.Text)}}}.hasMask():
				fault = Damaged
			case !l.keeps(s, at[0]+shift):
				fault = max(fault, Moved)
			default:
				shift += len(s.Text) - (at[1] - at[0])
			}
		}
		if fault != 0 {
			report(l.file, l.n+1, fault)
		}
		return l.text
	})
}

// Fill returns masked with the lines of from in place of those that look the same when masked, in the same block. That
// is a guess, which is good enough only for a comparison.
func Fill(masked, from source.Files) source.Files {
	var top, server string
	place := func(shown string) string {
		if shown = strings.Join(strings.Fields(shown), " "); strings.HasPrefix(shown, "real_server") {
			server = shown
		} else if lex.HasField("global_defs cluster vrrp_instance vrrp_script virtual_server", lex.FirstWord(shown)) {
			top, server = shown, ""
		}
		if strings.HasPrefix(lex.SkipConditions(shown), "$") {
			return shown
		}
		return top + server + shown
	}
	lines := map[string][]string{}
	mapLines(from, func(l line) string {
		if key := place(Hide(l.text, l.spans)); len(l.spans) > 0 {
			lines[key] = append(lines[key], strings.TrimSuffix(l.text, "\n")+"\n")
		}
		return ""
	})
	top, server = "", ""
	return mapLines(masked, func(l line) string {
		text := Untag(l.text)
		if key := place(text); len(lines[key]) > 0 {
			text, lines[key] = lines[key][0], lines[key][1:]
		}
		return text
	})
}
