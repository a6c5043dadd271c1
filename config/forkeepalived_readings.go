package config

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// A script policy is applied to what quorate reads, and keepalived then runs what it reads itself, as root. This file
// finds the statements for which the two can differ. The rules hold for keepalived 2.2.7 to 2.4.

// codeTwoReadings marks such a statement. It is a Warning if the translation has removed the difference.
const codeTwoReadings = "two-readings"

// A misreading is how keepalived could read a statement differently, and how to avoid that.
type misreading struct{ what, hint string }

const hintUseScript = "put the command into a script file, and name only that file"

// pathKeywords are the keywords whose first value is a file or socket that a script policy covers.
var pathKeywords = map[string]string{
	"global_defs":     "notify_fifo vrrp_notify_fifo lvs_notify_fifo state_dump_file snmp_socket",
	"track_file":      "file",
	"vrrp_track_file": "file",
	"SSL":             "ca certificate key",
}

// fileTest matches the commands that only open a file or a port, even when a shell runs them.
var fileTest = regexp.MustCompile(`^</[\w./:-]+$`)

func isCommand(s *syntax.Stmt) bool { return s.Def.HasOwnQuoting() && s.Keyword() != "regex" }

// isCheckCommand reports whether s is a command whose user keepalived takes only from a "user" line.
func isCheckCommand(s *syntax.Stmt) bool {
	return isCommand(s) && lex.HasField("script misc_path", s.Keyword())
}

func namesPath(s *syntax.Stmt) bool { return lex.HasField(pathKeywords[s.Path()], s.Keyword()) }

func (t *translator) twoReadings(s *syntax.Stmt, severity Severity, m misreading) {
	t.found = append(t.found, Diagnostic{Severity: severity, Code: codeTwoReadings, Pos: s.Pos, Keyword: s.Keyword(),
		Message: "keepalived " + m.what, Hint: m.hint})
}

// checkReadings examines a statement, and the line that is written for it.
func (t *translator) checkReadings(s *syntax.Stmt, line string) {
	if m := cmp.Or(misreadLine(line), t.misreadNesting(s), misreadCommand(s), misreadValue(s)); m.what != "" {
		t.twoReadings(s, Error, m)
		t.found[len(t.found)-1].Instead = line
	}
}

// misreadLine looks for a difference in how a line is split into words.
func misreadLine(line string) misreading {
	isControl := func(r rune) bool { return r < ' ' && r != '\t' }
	switch {
	case len(line) > syntax.MaxKeepalivedLine:
		return misreading{fmt.Sprintf("would read this line of %d bytes as two lines", len(line)),
			fmt.Sprintf("shorten it to %d bytes, including its indentation", syntax.MaxKeepalivedLine)}
	case strings.ContainsFunc(line, isControl):
		return misreading{"could split this line at a control character", "delete the control character"}
	case strings.Contains(line, "$_") || strings.Contains(line, "${_"):
		return misreading{"could replace the $_ in this line with one of its own variables", "remove the $_"}
	case strings.HasSuffix(line, `\`), strings.Contains(line, `\"`) && strings.ContainsAny(line, "#!"):
		return misreading{"gives the backslash in this line another meaning", "remove the backslash"}
	}
	return misreading{}
}

// misreadNesting looks for a difference in the block that a statement belongs to. If keepalived does not know a block,
// because of its version or build options, it reads the block's lines as statements.
func (t *translator) misreadNesting(s *syntax.Stmt) misreading {
	isBrace := func(w syntax.Word) bool { return w.Text == "{" || w.Text == "}" }
	isStatement := s.Def != nil && !s.Scope.IsList
	switch {
	case slices.ContainsFunc(s.Words, isBrace):
		return misreading{"reads a quoted brace as a brace", "use another value"}
	case !isStatement && s.IsBlock:
		return misreading{"would read the lines of this block as part of the block around it", "delete the block"}
	case !isStatement && len(s.Words) > 1 && t.guarded[s.Keyword()]:
		return misreading{"could read this entry as the keyword " + s.Keyword(), "use another name"}
	}
	return misreading{}
}

// misreadCommand looks for a difference in the program or its arguments. keepalived passes a file test, and a
// script without a #! line, to a shell. It puts single quotes around the arguments, and escapes nothing.
func misreadCommand(s *syntax.Stmt) misreading {
	if !isCommand(s) {
		return misreading{}
	}
	text := syntax.Literal(s.Rest.Text)
	if s.Glued != "" {
		return misreading{"skips the text that touches " + s.Keyword(), "put a space after " + s.Keyword()}
	}
	if strings.Contains(text, `\`) {
		return misreading{"reads backslashes in a command differently before 2.3.2",
			`use single quotes, as in "/bin/sh -c 'one two'", or ` + hintUseScript}
	}
	var argv []lex.QuotedWord
	if parts, _ := lex.SplitQuoted(text, false); len(parts) > 0 {
		argv, _ = lex.SplitQuoted(parts[0].Text, false)
	}
	if len(argv) == 0 {
		return misreading{} // the parser reports it
	}
	program := argv[0].Text
	redirects := strings.HasPrefix(program, "<") || strings.HasPrefix(program, ">")
	onlyOpens := isCheckCommand(s) && len(argv) == 1 && fileTest.MatchString(program)
	hasQuote := slices.ContainsFunc(argv, func(w lex.QuotedWord) bool { return strings.Contains(w.Text, "'") })
	switch {
	case redirects && !onlyOpens, hasQuote:
		return misreading{"could pass this command to a shell", hintUseScript}
	case !redirects && strings.Contains(program, "/") && !path.IsAbs(program):
		return relativePath(program)
	}
	return misreading{}
}

// misreadValue looks for a difference in a path, or in a name that becomes an argument of notify scripts.
func misreadValue(s *syntax.Stmt) misreading {
	if len(s.Words) < 2 {
		return misreading{}
	}
	value := s.Words[1].Text
	isArgument := namesPath(s) || s.Path() == "" && lex.HasField("vrrp_instance vrrp_sync_group", s.Keyword())
	mayBeRelative := lex.HasField("snmp_socket state_dump_file", s.Keyword()) // they have their own base
	switch {
	case isArgument && strings.Contains(value, "'"):
		return misreading{fmt.Sprintf("could pass %q to a shell", lex.Shorten(value)), "remove the single quote"}
	case namesPath(s) && !mayBeRelative && !path.IsAbs(value):
		return relativePath(value)
	}
	return misreading{}
}

func relativePath(p string) misreading {
	return misreading{fmt.Sprintf("could look for %q in another directory", lex.Shorten(p)), "use an absolute path"}
}

// guardedKeywords returns the keywords of all blocks that name a program, its user or a file.
func guardedKeywords() map[string]bool {
	set := map[string]bool{"user": true, "script_user": true}
	for _, block := range theSchema().Blocks {
		for name, k := range block.Keywords {
			if k.HasOwnQuoting() || lex.HasField(pathKeywords[block.Path], name) {
				set[name] = true
			}
		}
	}
	return set
}
