package syntax

import (
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

// Line is part of a logical line, with the source position of every byte.
type Line struct {
	Text string
	Pos  diag.Pos   // of the first byte, if at is nil
	at   []diag.Pos // one per byte, if parts came from variables
}

func (l Line) PosAt(i int) diag.Pos {
	if l.at == nil {
		p := l.Pos
		p.Column += int32(i)
		return p
	}
	if i < len(l.at) {
		return l.at[i]
	}
	if len(l.at) > 0 {
		return l.at[len(l.at)-1]
	}
	return l.Pos
}

func (l Line) slice(i, j int) Line {
	out := Line{Text: l.Text[i:j], Pos: l.PosAt(i)}
	if l.at != nil {
		out.at = l.at[i:j:j]
	}
	return out
}

func (l Line) trimLeft() Line {
	n := 0
	for n < len(l.Text) && lex.IsBlank(l.Text[n]) {
		n++
	}
	return l.slice(n, len(l.Text))
}

func (l Line) trim() Line {
	l = l.trimLeft()
	n := len(l.Text)
	for n > 0 && lex.IsBlank(l.Text[n-1]) {
		n--
	}
	return l.slice(0, n)
}

// Placeholders for the $, { and } of an undefined variable, which must not be interpreted again. They
// cannot occur in a file, because the reader rejects control characters.
const (
	literalOpen   = '\x03'
	literalClose  = '\x04'
	literalDollar = '\x05'
)

func Literal(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r >= literalOpen && r <= literalDollar }) < 0 {
		return s
	}
	return strings.Map(func(r rune) rune {
		if r >= literalOpen && r <= literalDollar {
			return rune("{}$"[r-literalOpen])
		}
		return r
	}, s)
}

// Word is a token. Text has no quotes.
type Word struct {
	Text   string
	Pos    diag.Pos
	Quoted bool
	// Unclosed is set if the closing quote is missing. keepalived does not see such a word.
	Unclosed bool
}

// Words appends the words of l to out. As in keepalived's plain tokenizer, "a b" is one word, and a
// quote inside a word starts a new word (2.2.7, measured).
func (l Line) Words(out []Word) []Word {
	t := l.Text
	for i := 0; i < len(t); {
		switch {
		case lex.IsBlank(t[i]):
			i++
		case t[i] == '"':
			j := strings.IndexByte(t[i+1:], '"')
			end, next := len(t), len(t)
			if j >= 0 {
				end, next = i+1+j, i+2+j
			}
			out = append(out, Word{Text: Literal(t[i+1 : end]), Pos: l.PosAt(i), Quoted: true, Unclosed: j < 0})
			i = next
		default:
			j := i
			for j < len(t) && !lex.IsBlank(t[j]) && t[j] != '"' {
				j++
			}
			out = append(out, Word{Text: Literal(t[i:j]), Pos: l.PosAt(i)})
			i = j
		}
	}
	return out
}

func (l Line) join(o Line) Line {
	out := Line{Text: l.Text + o.Text, Pos: l.Pos}
	out.at = make([]diag.Pos, 0, len(out.Text))
	for k := range len(l.Text) {
		out.at = append(out.at, l.PosAt(k))
	}
	for k := range len(o.Text) {
		out.at = append(out.at, o.PosAt(k))
	}
	return out
}

func Texts(words []Word) []string {
	if len(words) == 0 {
		return nil
	}
	out := make([]string, len(words))
	for i, w := range words {
		out[i] = w.Text
	}
	return out
}
