package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/syntax"
)

// CodeMasked is the code of a diagnostic about Stars in place of a secret.
const CodeMasked = diag.CodeMasked

const realValue = "replace the mask in this line with all of the text that it hides, which an admin can print with " +
	"clusterctl get --show-secrets"

// TagMasks returns masked files for editing: masks that RestoreSecrets could not tell apart get a tag, which says nothing
// about their secrets.
func TagMasks(files Files) Files {
	if !HasMasks(files) {
		return files
	}
	return redact.Tag(files)
}

func isMask(value string) bool { return redact.IsMask(value) }

// HasMasks reports whether any of the files has Stars.
func HasMasks(files Files) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(files)),
		func(text string) bool { return len(redact.Masks(text)) > 0 })
}

// Unmask returns shown with those secrets that the configuration in main and from has in the same places. It serves
// comparisons; a push needs RestoreSecrets.
func Unmask(shown Files, main string, from Files) Files {
	if !HasMasks(shown) {
		return shown
	}
	return redact.Replace(shown, match(shown, main, from), func(m *redact.Mask) string { return m.Secret })
}

// match compares a single file with the inlined configuration, which is what clusterctl get prints.
func match(shown Files, main string, from Files) []*redact.Mask {
	return redact.Match(shown, from, func(files Files) Files {
		if text, whole := Inline(main, files); whole {
			return Files{main: text}
		}
		return files
	})
}

// RestoreSecrets returns the pushed files with the stored secrets in place of their masks, or else errors. The pusher may
// not know the secrets, so each must stay masked, and must end up only in statements that the stored files have too.
func RestoreSecrets(main string, pushed Files, storedMain string, stored Files, directors []string) (Files, Diagnostics) {
	sink := &diag.Sink{}
	refuse := func(at Pos, hint, format string, args ...any) {
		sink.Errorf(at, CodeMasked, "", hint, format, args...)
	}
	masks := match(pushed, storedMain, stored)
	files, exposed := redact.Restore(pushed, masks)
	for _, m := range masks {
		at, text := At(m.File, m.Line+1, m.Offset+1), lex.Shorten(redact.Text(m.Statement))
		switch {
		case m.Secret == "":
			refuse(at, "edit a new copy from clusterctl get, and keep this line and its block as they are; or "+realValue,
				"the mask in `%s` matches no single value that is stored for this place", text)
		case len(redact.Masks(m.Secret)) > 0:
			refuse(at, "write the real value; an earlier generation may have it: clusterctl get --show-secrets --gen N",
				"the stored value for `%s` has a mask itself", text)
		case slices.Contains(exposed, m):
			refuse(at, "delete this line, or "+realValue, "the value in `%s` would no longer be masked", text)
		}
	}
	if len(sink.List) > 0 || len(masks) == 0 {
		return files, sink.Close()
	}
	mark := unusedMark(pushed)
	markWords := marker(mark, stored)
	markedPush := redact.Replace(pushed, masks, func(m *redact.Mask) string { return markWords(m.Secret) })
	markedStore := redact.Mark(stored, markWords)
	directors = append(slices.Clone(directors), "")
	for i := 0; i < min(len(directors), maxReaders); i++ {
		opt := Options{ConfigID: directors[i]}
		known, _ := secretUses(storedMain, markedStore, opt, mark)
		uses, named := secretUses(main, markedPush, opt, mark)
		for _, use := range slices.Sorted(maps.Keys(uses)) {
			if _, same := known[use]; !same {
				refuse(uses[use], "undo the change to this line, its variables or the host that it is sent to, or "+realValue,
					"this line would use a masked value in another way than the stored configuration does")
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
func marker(mark string, stored Files) func(secret string) string {
	isVariable := map[string]bool{}
	definition, word := regexp.MustCompile(`\$(\w+)=`), regexp.MustCompile(`(\$\{\w+\}|[^\s,{}"#!])+`)
	for _, text := range stored {
		for _, m := range definition.FindAllStringSubmatch(text, -1) {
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

// secretUses describes each statement, condition and parser message in which a director finds mark. named are the
// directors in the conditions.
func secretUses(main string, files Files, opt Options, mark string) (uses map[string]Pos, named []string) {
	uses = map[string]Pos{}
	add := func(place, text string, at Pos) {
		if strings.Contains(text, mark) {
			uses[place+text] = at
		}
	}
	var walk func(place string, s *syntax.Stmt)
	walk = func(place string, s *syntax.Stmt) {
		add(place, s.Text(), s.Pos)
		place += s.Text() + "\n"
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
	for _, id := range syntax.Parse(in, syntax.Options{}, func(s *syntax.Stmt) { walk("", s) }).ConfigIDs {
		add("@", id.Text, id.Pos)
		named = append(named, id.Text)
	}
	for _, d := range in.Sink.Close() {
		add(d.Code, fmt.Sprintln(d.Keyword, d.Message, d.Hint), d.Pos)
	}
	return uses, named
}
