package splice

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// Editor collects changes to a set of files. All positions refer to the original text.
type Editor struct {
	Files   source.Files
	changes map[string][]change
	// The line found last. Blocks are mostly requested in file order.
	file         string
	line, offset int
}

type change struct {
	from, to int
	text     string
}

// Block is a statement with braces.
type Block struct {
	file, text         string // the name and the whole text of its file
	start, open, close int    // offsets of the keyword and the braces
}

// seek returns the offset of a line, or the length of the file if it has fewer lines.
func (e *Editor) seek(file string, line int) int {
	text := e.Files[file]
	if e.file != file {
		e.file, e.line, e.offset = file, 1, 0
	}
	for ; e.line > line && e.offset > 0; e.line-- {
		e.offset = lineStart(text, e.offset-1)
	}
	for e.line < line && e.offset < len(text) {
		// n bytes hold at most n lines, so this step cannot pass the target.
		next := lineEnd(text, min(e.offset+line-e.line-1, len(text)))
		e.line += 1 + strings.Count(text[e.offset:next-1], "\n")
		e.offset = next
	}
	return e.offset
}

func lineStart(text string, i int) int { return strings.LastIndexByte(text[:i], '\n') + 1 }

// lineEnd returns the offset of the next line.
func lineEnd(text string, i int) int {
	if n := strings.IndexByte(text[i:], '\n'); n >= 0 {
		return i + n + 1
	}
	return len(text)
}

// code returns a line without its comment and trailing white space.
func code(line string) string {
	return strings.TrimRight(line[:lex.CommentStart(line)], lex.Blanks+"\n")
}

func indentOf(line string) string { return line[:len(line)-len(strings.TrimLeft(line, lex.Blanks))] }

// directive names the directive that governs the rest of a line, or returns "".
func directive(line string) string {
	for _, piece := range lex.SplitBraces(line) {
		switch _, _, _, defines := lex.Definition(piece); {
		case piece[0] == '@':
			return "an @ condition"
		case piece[0] == '~':
			return "a ~SEQ or ~LST repetition"
		case defines:
			return "a $variable"
		}
	}
	return ""
}

// Find returns the block whose keyword is at a position.
func (e *Editor) Find(at diag.Pos, keyword string) (Block, error) {
	b := Block{file: at.File.String()}
	if _, ok := e.Files[b.file]; !ok {
		b.file = path.Clean(b.file)
	}
	b.text = e.Files[b.file]
	refuse := func(why string) (Block, error) {
		return Block{}, fmt.Errorf("%s:%d: the %s block uses %s", at.File, at.Line, keyword, why)
	}
	first := e.seek(b.file, int(at.Line))
	b.start = min(first+int(at.Column)-1, len(b.text))
	if why := directive(b.text[first:b.start]); why != "" {
		return refuse(why)
	}
	previous := b.text[lineStart(b.text, max(first-1, 0)):first]
	if !strings.HasPrefix(b.text[b.start:], keyword) || strings.HasSuffix(code(previous), `\`) {
		return refuse("a $variable")
	}
	depth := 0
	for from := b.start; from < len(b.text); from = lineEnd(b.text, from) {
		line := code(b.text[from:lineEnd(b.text, from)])
		if b.open == 0 && from > b.start && line != "" && line[len(indentOf(line))] != '{' {
			break
		}
		lex.EachBrace(line, func(i int) {
			switch {
			case b.close > 0:
			case line[i] == '{':
				b.open, depth = cmp.Or(b.open, from+i), depth+1
			default:
				if depth--; depth <= 0 {
					b.close = from + i
				}
			}
		})
		if b.close == 0 {
			continue
		}
		if why := directive(line[:b.close-from]); why != "" {
			return refuse(why)
		}
		if b.open > 0 {
			return b, nil
		}
		break
	}
	return refuse("unsupported syntax (one of its braces is missing, has an @NAME prefix, or comes from a " +
		"variable or another file)")
}

// Text returns the block from its keyword to its closing brace.
func (b Block) Text() string { return b.text[b.start : b.close+1] }

// Contains reports whether inner is written inside b.
func (b Block) Contains(inner Block) bool {
	return b.file == inner.file && b.open < inner.start && inner.close < b.close
}

// Indent returns the indentation of the block's first line.
func (b Block) Indent() string { return indentOf(b.text[lineStart(b.text, b.start):b.start]) }

// InnerIndent returns the indentation of the block's statements.
func (b Block) InnerIndent() string {
	for line := range strings.Lines(b.text[min(lineEnd(b.text, b.open), b.close):b.close]) {
		if code(line) != "" {
			return indentOf(line)
		}
	}
	return b.Indent() + cmp.Or(b.Indent(), "    ")
}

// lines returns the extent of the block's lines, and whether they hold no other statement.
func (b Block) lines() (from, to int, alone bool) {
	from, to = lineStart(b.text, b.start), lineEnd(b.text, b.close)
	return from, to, code(b.text[from:b.start]) == "" && code(b.text[b.close+1:to]) == ""
}

// gap returns the length of the blank line above the block, or 0.
func (b Block) gap() int {
	to := lineStart(b.text, b.start)
	if above := b.text[lineStart(b.text, max(to-1, 0)):to]; strings.TrimSpace(above) == "" {
		return len(above)
	}
	return 0
}

func (e *Editor) replace(b Block, from, to int, text string) {
	if strings.HasSuffix(b.text[:lineEnd(b.text, b.start)], "\r\n") {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if e.changes == nil {
		e.changes = map[string][]change{}
	}
	e.changes[b.file] = append(e.changes[b.file], change{from, to, text})
}

// Delete removes a block, the comments on its lines, and one blank line above it.
func (e *Editor) Delete(b Block) {
	if from, to, alone := b.lines(); alone {
		e.replace(b, from-b.gap(), to, "")
		return
	}
	e.replace(b, b.start, b.close+1+len(strings.TrimRight(indentOf(b.text[b.close+1:]), "\r")), "")
}

// Insert adds text to parent: below the block after if that is possible, and otherwise at the end. The
// text has LF line ends and is indented relative to its first line.
func (e *Editor) Insert(parent, after Block, text string) {
	indented := func(indent string) string {
		var b strings.Builder
		for line := range strings.Lines(text + "\n") {
			if line != "\n" {
				b.WriteString(indent)
			}
			b.WriteString(line)
		}
		return b.String()
	}
	if parent.Contains(after) {
		if _, to, alone := after.lines(); alone {
			e.replace(parent, to, to, strings.Repeat("\n", min(after.gap(), 1))+indented(after.Indent()))
			return
		}
	}
	last := lineStart(parent.text, parent.close)
	switch before := code(parent.text[last:parent.close]); {
	case before == "":
		e.replace(parent, last, last, indented(parent.InnerIndent()))
	case strings.HasSuffix(before, "}") && !strings.Contains(text, "\n"):
		e.replace(parent, parent.close, parent.close, text+" ")
	default:
		e.replace(parent, parent.close, parent.close, "\n"+indented(parent.InnerIndent())+parent.Indent())
	}
}

// Result returns the edited files. Identical changes are applied once, because several directors or
// services may read the same text.
func (e *Editor) Result() source.Files {
	out := maps.Clone(e.Files)
	for file, list := range e.changes {
		slices.SortFunc(list, func(a, b change) int {
			return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.text, b.text))
		})
		var parts []string
		text, done := e.Files[file], 0
		for _, c := range slices.Compact(list) {
			parts, done = append(parts, text[done:max(done, c.from)], c.text), max(done, c.to)
		}
		out[file] = strings.Join(append(parts, text[done:]), "")
	}
	return out
}
