package config

import (
	"fmt"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// Keyword is what the tables say about one keyword, for who writes a file.
type Keyword struct {
	Block, Name                        string
	Arguments, Default, Range, Meaning string
	Status                             string // how quorate differs from keepalived; empty if it is supported
	InBlock                            bool   // it opens a block
}

// Markdown is the keyword as a paragraph.
func (k Keyword) Markdown() string {
	s := fmt.Sprintf("**%s** %s\n\n%s", k.Name, k.Arguments, k.Meaning)
	for _, part := range [][2]string{{"default", k.Default}, {"range", k.Range}, {"in quorate", k.Status}} {
		if part[1] != "" && part[1] != "-" {
			s += "\n\n" + part[0] + ": " + part[1]
		}
	}
	return s
}

func describeKeyword(k *schema.Keyword) Keyword {
	out := Keyword{Block: k.Block, Name: k.Name, Arguments: strings.Trim(k.Args, "-"), Default: k.Default,
		Range: k.Range, Meaning: k.Meaning, InBlock: k.IsBlock()}
	if f := k.Feature; f != nil && !f.Done {
		out.Status = f.Why
	}
	return out
}

// Keywords returns all of them, block after block, as the tables have them.
func Keywords() (all []Keyword) {
	for _, p := range theSchema().Blocks {
		for _, name := range p.Order {
			all = append(all, describeKeyword(p.Keywords[name]))
		}
	}
	return all
}

// KeywordsAt returns the keywords that may stand on a line, from 1, in the order of the
// tables: those of the block that the lines before it leave open.
func KeywordsAt(text string, line int) []Keyword {
	from, _ := lineFrom(text, line)
	p := placeAfter(text[:from])
	if p == nil {
		return nil
	}
	var out []Keyword
	for _, name := range p.Order {
		if k := p.Keywords[name]; k.IsStatement() {
			out = append(out, describeKeyword(k))
		}
	}
	return out
}

// KeywordAt returns the keyword of which a column of a line is a part; lines count from 1,
// columns in bytes from 0.
func KeywordAt(text string, line, column int) (Keyword, bool) {
	start, l := lineFrom(text, line)
	at := min(max(column, 0), len(l))
	const ends = lex.Blanks + "{}\"#!"
	from, to := strings.LastIndexAny(l[:at], ends)+1, len(l)
	if n := strings.IndexAny(l[at:], ends); n >= 0 {
		to = at + n
	}
	if k := placeAfter(text[:start+from]).Lookup(l[from:to]); k != nil {
		return describeKeyword(k), true
	}
	return Keyword{}, false
}

// lineFrom returns where a line starts, and the line.
func lineFrom(text string, line int) (from int, l string) {
	for l := range strings.Lines(text) {
		if line <= 1 {
			return from, strings.TrimRight(l, "\r\n")
		}
		from += len(l)
		line--
	}
	return len(text), ""
}

// placeAfter returns the block that text leaves open; nil inside one that nobody knows.
// Variables and includes are not looked at: who is writing wants an answer while both are wrong.
func placeAfter(text string) *schema.Block {
	stack := []*schema.Block{theSchema().Root}
	last := ""
	for l := range strings.Lines(text) {
		code, _, _ := lex.CutComment(strings.TrimRight(l, "\r\n"))
		for _, piece := range lex.SplitBraces(lex.SkipConditions(strings.TrimLeft(code, lex.Blanks))) {
			top := stack[len(stack)-1]
			words, opens := strings.CutSuffix(piece, "{")
			if f := strings.Fields(words); len(f) > 0 {
				last = f[0]
			}
			switch {
			case piece == "}":
				if len(stack) > 1 {
					stack = stack[:len(stack)-1]
				}
				last = ""
			case opens && len(stack) <= syntax.MaxDepth:
				var sub *schema.Block
				if k := top.Lookup(last); k != nil {
					sub = k.Body
				}
				stack = append(stack, sub)
				last = ""
			}
		}
	}
	return stack[len(stack)-1]
}
