package syntax

import (
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

// Byte classes for the fast path. A line without slow bytes consists only of words, braces and a
// comment.
const (
	classBlank = 1 << iota
	classBrace
	classComment
	classSlow
	classHigh // not ASCII: slow unless it is in a comment
)

var byteClass = func() (t [256]uint8) {
	for c := range 0x20 {
		t[c] = classSlow
	}
	for _, c := range []byte(lex.Blanks) {
		t[c] = classBlank
	}
	for _, c := range []byte("\"$\\@~\x7f") {
		t[c] = classSlow
	}
	for c := 0x80; c < len(t); c++ {
		t[c] = classHigh
	}
	t['{'], t['}'] = classBrace, classBrace
	t['#'], t['!'] = classComment, classComment
	return t
}()

// fast reads the next line if it has no quotes, variables, conditions, repetitions or escapes, and
// reports whether it did. Nearly all lines qualify, and this is several times faster than logicalLine.
func (r *reader) fast(f *frame) bool {
	if f.data == "" {
		return false
	}
	text, next := f.data, ""
	if i := strings.IndexByte(text, '\n'); i >= 0 {
		text, next = text[:i], text[i+1:]
	}
	if len(text) > MaxKeepalivedLine {
		return false
	}
	var seen uint8
	for i := 0; i < len(text); i++ {
		seen |= byteClass[text[i]]
	}
	if seen&classSlow != 0 || seen&classHigh != 0 && !lex.IsASCII(text[:lex.CommentStart(text)]) {
		return false
	}
	f.data, f.line = next, text
	f.lineno++
	if r.tree == nil { // the builder has no use for lines
		r.out.Line(Line{Text: strings.TrimSuffix(text, "\r"), Pos: diag.Pos{File: f.name, Line: f.lineno, Column: 1}})
	}
	words := r.words[:0]
	start := 0 // of the segment's first word
	pos := diag.Pos{File: f.name, Line: f.lineno}
	for i := 0; ; {
		for i < len(text) && byteClass[text[i]] == classBlank {
			i++
		}
		if i == len(text) || byteClass[text[i]] == classComment {
			if len(words) > 0 {
				comment := Cut(0)
				if i < len(text) {
					comment = cutAt(text, i)
				}
				r.plainStatement(words, text[start:i], start).Cut = comment
			}
			break
		}
		if c := text[i]; c == '{' || c == '}' {
			if len(words) > 0 {
				r.plainStatement(words, text[start:i], start)
				words = words[:0]
			}
			pos.Column = int32(i + 1)
			if c == '{' {
				r.out.Open(pos)
			} else {
				r.out.Close(pos)
			}
			i++
			if r.tree != nil && r.tree.tooDeep || r.sink.Full() {
				r.stop()
				break
			}
			continue
		}
		j := i + 1
		for j < len(text) && byteClass[text[j]] == 0 {
			j++
		}
		pos.Column = int32(i + 1)
		if len(words) == 0 {
			if start = i; j-i >= len("include") && text[i:i+len("include")] == "include" {
				if l := r.stripComment(Line{Text: text[i:], Pos: pos}); r.include(l, f) {
					break
				}
			}
		}
		words = append(words, Word{Text: text[i:j], Pos: pos})
		i = j
	}
	r.words = words[:0]
	return true
}

func (r *reader) plainStatement(words []Word, segment string, start int) *Stmt {
	s := r.out.Statement(words)
	if !s.Def.HasOwnQuoting() {
		return s // Rest is not needed
	}
	from, to := len(words[0].Text), len(segment)
	for from < to && byteClass[segment[from]] == classBlank {
		from++
	}
	for from < to && byteClass[segment[to-1]] == classBlank {
		to--
	}
	s.Rest = Line{Text: segment[from:to], Pos: words[0].Pos}
	s.Rest.Pos.Column = int32(start + 1 + from)
	return s
}
