package config

import (
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// keepalived and quorate differ in which of two lines counts, and in the user that a command gets. This file rewrites
// those lines, so that both read what quorate has read.

// A setting is a keyword in one block, or the name of a vrrp_script.
type setting struct {
	block int
	name  string
}

// cumulativeBlocks has a translator.block for the blocks whose repetitions add to the first one.
var cumulativeBlocks = map[string]int{"global_defs": -1, "SSL": -2}

// dropsRepeated keeps only the command, path or script_user that quorate uses of several in one block. It reports
// whether s is to be left out.
func (t *translator) dropsRepeated(s *syntax.Stmt) bool {
	key, firstCounts := setting{t.block, s.Keyword()}, isCommand(s) && !isCheckCommand(s)
	switch {
	case s.Path() == "" && s.Keyword() == "vrrp_script" && len(s.Words) > 1:
		key.name, firstCounts = s.Words[1].Text, true
	case !isCommand(s) && !namesPath(s) && !isScriptUser(s):
		return false
	}
	earlier, repeated := t.written[key]
	if repeated {
		t.twoReadings(s, Warning, misreading{"could use another one of the repeated " + s.Keyword() + " lines",
			"keep only one"})
		if firstCounts {
			return true
		}
		t.lines[earlier] = ""
	}
	t.written[key] = len(t.lines)
	return false
}

func isScriptUser(s *syntax.Stmt) bool {
	return s.Path() == "global_defs" && s.Keyword() == "script_user"
}

// placesUser writes a user where keepalived obeys it, and reports whether it has written s.
func (t *translator) placesUser(s *syntax.Stmt, depth int) bool {
	t.hasCommand = t.hasCommand || isCommand(s)
	if isScriptUser(s) && t.hasCommand {
		t.twoReadings(s, Warning, misreading{"does not apply script_user to the commands above it",
			"move it to the start of the file"})
		t.preamble = "global_defs {\n" + indent(1) + s.Text() + "\n}\n\n"
		t.lines = append(t.lines, "") // for dropsRepeated
		return true
	}
	if !isCheckCommand(s) {
		return false
	}
	parts, _ := lex.SplitQuoted(s.Rest.Text, false)
	if len(parts) < 2 {
		return false
	}
	t.twoReadings(s, Warning, misreading{"ignores the user after this command", `put it on a "user" line`})
	t.line(depth, "%s %s", s.Keyword(), syntax.Literal(strings.TrimRight(s.Rest.Text[:parts[1].Offset], lex.Blanks)))
	user := syntax.Stmt{Words: []syntax.Word{{Text: "user"}}, Pos: s.Pos, Def: s.Scope.Lookup("user"), Scope: s.Scope}
	for _, p := range parts[1:min(3, len(parts))] {
		if name := syntax.Literal(p.Text); !strings.Contains(name, `"`) {
			user.Words = append(user.Words, syntax.Word{Text: name})
		} else {
			t.twoReadings(s, Error, misreading{"cannot read a user or group with a double quote", "remove the quote"})
		}
	}
	t.statement(&user, depth)
	return true
}
