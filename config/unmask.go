package config

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// CodeMasked is the code of a diagnostic about Stars in place of a secret.
const CodeMasked = diag.CodeMasked

// Vault is a generation or a local configuration, as the source of masked secrets.
type Vault = redact.Vault

// TagSecrets is MaskSecrets with a tag behind each mask, by which RestoreSecrets finds the value. A tag says nothing about
// that value. Masks that have a tag keep it.
func TagSecrets(g Vault) Files {
	return g.Map(func(tag string, s redact.Secret) string {
		if s.Text != Stars && redact.Untag(s.Text) == Stars {
			return s.Text
		}
		return Stars + "-" + tag
	})
}

func isMask(value string) bool { return strings.Trim(redact.Untag(value), "*") == "" }

// HasMasks reports whether the files have a mask, or a row of asterisks in place of a secret.
func HasMasks(files Files) (has bool) {
	if has = len(TaggedGenerations(files)) > 0; !has && slices.ContainsFunc(slices.Collect(maps.Values(files)),
		func(text string) bool { return strings.Contains(text, "*****") }) {
		redact.Restore(files, nil, func(string, int, redact.Fault) { has = true })
	}
	return has
}

// TaggedGenerations returns the Vault.Name of the first few configurations that the masks of files name.
func TaggedGenerations(files Files) []string {
	names := map[string]bool{}
	redact.Replace(files, func(tag string) string { names[tag[:strings.IndexByte(tag, '-')]] = true; return "" })
	return slices.Sorted(maps.Keys(names))[:min(len(names), 16)]
}

func secretsOf(stored []Vault) map[string]redact.Secret {
	secrets := map[string]redact.Secret{}
	for _, g := range stored {
		g.Map(func(tag string, s redact.Secret) string { secrets[tag] = s; return "" })
	}
	return secrets
}

// Comparable returns two configurations in a form in which masks and tags make no difference. stored has the generations
// that their tags name, as far as the user can read them.
func Comparable(a, b Files, stored []Vault) (Files, Files) {
	secrets := secretsOf(stored)
	unmask := func(tag string) string { return cmp.Or(secrets[tag].Text, Stars+"-"+tag) }
	a, b = redact.Replace(a, unmask), redact.Replace(b, unmask)
	switch inA, inB := HasMasks(a), HasMasks(b); {
	case inA && !inB:
		return redact.Fill(a, b), b
	case inB && !inA:
		return a, redact.Fill(b, a)
	case slices.Equal(TaggedGenerations(a), TaggedGenerations(b)): // another tag is another value
		return a, b
	}
	untag := func(string) string { return Stars }
	return redact.Replace(a, untag), redact.Replace(b, untag)
}

const (
	realValue = "write the real text in place of the masks in this line and in its variables; an admin can print it with " +
		"clusterctl get --show-secrets"
	getAgain = "fetch the file again with clusterctl get (--local for a local one), and keep each mask's tag; or " + realValue
)

// faults has the message and the hint for each fault.
var faults = [...][2]string{
	redact.Untagged: {"the asterisks in this line have no tag that names a stored value", getAgain},
	redact.Unknown: {"the mask in this line names a value that this director does not have: its generation or local " +
		"configuration is gone, or belongs to another cluster", getAgain},
	redact.Damaged: {"the stored value for this line has a mask itself",
		"write the real value; an earlier generation may have it: clusterctl get --show-secrets --gen N"},
	redact.Moved: {"this line would show a masked value, or use it in another way than the stored configuration does",
		"undo the change to this line, its variables or the host that it is sent to; or " + realValue},
}

// RestoreSecrets returns the pushed files with the secrets that their masks name, or else errors. The pusher may not know
// the secrets, so each must stay masked, and must end up only in statements that stored has too.
func RestoreSecrets(main string, pushed Files, stored []Vault, directors []string) (Files, Diagnostics) {
	sink, secrets := &diag.Sink{}, secretsOf(stored)
	refuse := func(at Pos, f redact.Fault) { sink.Errorf(at, CodeMasked, "", faults[f][1], "%s", faults[f][0]) }
	files := redact.Restore(pushed, secrets, func(file string, line int, f redact.Fault) { refuse(At(file, line, 1), f) })
	mark := unusedMark(pushed)
	markWords := marker(mark, stored)
	markedPush := redact.Replace(pushed, func(tag string) string { return markWords(secrets[tag].Text) })
	stored = slices.Clone(stored)
	var texts []string
	for i, g := range stored {
		stored[i].Files = g.Map(func(_ string, s redact.Secret) string { return markWords(s.Text) })
		texts = slices.AppendSeq(texts, maps.Values(stored[i].Files))
	}
	noComments := strings.NewReplacer("#", " ", "!", " ", "\n", " ; ")
	uncomment := func(text string) string { return " " + redact.Essence(noComments.Replace(text)) + " " }
	written := sync.OnceValue(func() string { return uncomment(strings.Join(texts, "\n")) })
	directors = append(slices.Clone(directors), "")
	for i := 0; i < min(len(directors), maxReaders) && len(sink.List) == 0; i++ {
		opt := Options{ConfigID: directors[i]}
		uses, named := secretUses(main, markedPush, opt, mark)
		for _, g := range stored {
			known, _ := secretUses(g.Main, g.Files, opt, mark)
			maps.DeleteFunc(uses, func(u use, _ Pos) bool { _, same := known[u]; return same })
		}
		for u, at := range uses {
			if u.place != "" || !strings.Contains(written(), uncomment(u.text)) { // it may have been commented out
				refuse(at, redact.Moved)
			}
		}
		for _, name := range named {
			if !slices.Contains(directors, name) {
				directors = append(directors, name)
			}
		}
	}
	return files, sink.Close()
}

// maxReaders limits the directors, members first, for which RestoreSecrets follows the secrets.
const maxReaders = 64

// unusedMark returns a character that means nothing to the parser, and if possible is not in files. A message that is
// cut short could lose the end of a longer mark.
func unusedMark(files Files) string {
	all := strings.Join(slices.Collect(maps.Values(files)), "")
	const marks = "`^%+|"
	return string(marks[max(0, strings.IndexFunc(marks, func(r rune) bool { return !strings.ContainsRune(all, r) }))])
}

// marker returns a function that puts mark before each word of a secret. The name of a variable that stored defines gets
// none: its value has its own marks, unless the pusher has replaced it.
func marker(mark string, stored []Vault) func(secret string) string {
	isVariable := map[string]bool{}
	definition, word := regexp.MustCompile(`\$(\w+)=`), regexp.MustCompile(`(\$\{\w+\}|[^\s,{}"#!])+`)
	for _, g := range stored {
		for _, m := range definition.FindAllStringSubmatch(strings.Join(slices.Collect(maps.Values(g.Files)), "\n"), -1) {
			isVariable["$"+m[1]], isVariable["${"+m[1]+"}"] = true, true
		}
	}
	return func(secret string) string {
		return word.ReplaceAllStringFunc(secret, func(w string) string {
			if isVariable[w] {
				return w
			}
			return mark + w
		})
	}
}

// use is a statement, condition or parser message with a secret. place is "" if the text alone says who gets the secret.
type use struct{ place, text string }

// secretUses returns the uses in which a director finds mark. named are the directors in the conditions.
func secretUses(main string, files Files, opt Options, mark string) (uses map[use]Pos, named []string) {
	uses = map[use]Pos{}
	add := func(place, text string, at Pos) {
		if strings.Contains(text, mark) {
			uses[use{place, redact.Essence(text)}] = at
		}
	}
	var walk func(place string, s *syntax.Stmt)
	walk = func(place string, s *syntax.Stmt) {
		text := s.Text()
		kw := lex.FirstWord(text)
		if s.Def != nil && s.Def.Name == kw && (kw == "webhook" || kw == "auth_pass" || slices.Contains(schema.CommandKeywords(), kw)) {
			place = ""
		}
		if add(place, text, s.Pos); lex.HasField("vrrp_instance vrrp_script virtual_server", kw) {
			text = kw // these can be renamed
		}
		place += text + "\n"
		for _, c := range s.Children { // the host that gets a block's password is a part of the place
			if len(c.Words) > 0 && lex.HasField("connect_ip smtp_server", c.Keyword()) {
				place += c.Text() + "\n"
			}
		}
		for _, c := range s.Children {
			walk(place, c)
		}
	}
	in := input(main, files, opt)
	for _, id := range syntax.Parse(in, syntax.Options{}, func(s *syntax.Stmt) { walk("\n", s) }).ConfigIDs {
		add("@", id.Text, id.Pos)
		named = append(named, id.Text)
	}
	for _, d := range in.Sink.Close() {
		add(d.Code, fmt.Sprintln(d.Keyword, d.Message, d.Hint), d.Pos)
	}
	return uses, named
}
