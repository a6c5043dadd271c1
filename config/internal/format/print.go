package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/rope"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Statement is the JSON form of a statement. Values keep the text of the file, so the conversion is
// lossless in both directions.
type Statement struct {
	Keyword string `json:"keyword"`
	// Values are the words after the keyword, without quotes.
	Values []string `json:"values,omitempty"`
	// Text replaces Values for keywords with their own quoting: commands, regular expressions and
	// strings with escapes.
	Text string `json:"text,omitempty"`
	// Only lists the directors that read the statement and its block, as @NAME does. Nil means all.
	Only []string `json:"only,omitempty"`
	// Except lists the directors that skip the statement and its block, as @^NAME does.
	Except []string `json:"except,omitempty"`
	// Block is nil if the statement has no braces.
	Block *[]Statement `json:"block,omitempty"`
}

// Statements is like Print, but returns data.
func Statements(in syntax.Input, po PrintOptions) ([]Statement, diag.Diagnostics) {
	list := []Statement{}
	var m redact.Masker
	syntax.Parse(in, syntax.Options{}, func(st *syntax.Stmt) { list = append(list, newStatement(st, po.ShowSecrets, &m)) })
	return list, in.Sink.Close()
}

func newStatement(s *syntax.Stmt, secrets bool, m *redact.Masker) Statement {
	d := Statement{Keyword: s.Keyword()}
	if s.Def.HasOwnQuoting() {
		if d.Text = syntax.Literal(s.Rest.Text); !secrets {
			line := d.Keyword + " " + d.Text
			d.Text = strings.TrimPrefix(redact.Hide(line, m.Line(line)), d.Keyword+" ")
		}
	} else {
		words := syntax.Texts(s.Words)
		if !secrets {
			words = m.Words(words)
		}
		if d.Keyword = words[0]; len(words) > 1 {
			d.Values = words[1:]
		}
	}
	if s.IsBlock {
		block := make([]Statement, 0, len(s.Children))
		m.Line(s.Text() + " {")
		for _, c := range s.Children {
			block = append(block, newStatement(c, secrets, m))
		}
		m.Line("}")
		d.Block = &block
	}
	return d
}

// maxObjects limits the memory of FromJSON, in which an object of two bytes takes over a hundred. Real
// statements reach source.MaxBytes first.
const maxObjects = 2_000_000

// FromJSON converts a JSON array of statements, or an object with such an array in "statements", to
// the text of a keepalived.conf. It rejects unknown members, and values that would not be parsed back
// as the same statements.
func FromJSON(data []byte, keywords *schema.Schema) (string, error) {
	if len(data) > source.MaxBytes {
		return "", fmt.Errorf("the JSON input is too large: the limit is %d MiB", source.MaxBytes>>20)
	}
	if bytes.Count(data, []byte("{")) > maxObjects {
		return "", fmt.Errorf("the JSON input is too large: the limit is %d objects", maxObjects)
	}
	var list []Statement
	if bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{")) {
		var doc map[string]json.RawMessage
		if err := json.Unmarshal(data, &doc); err != nil {
			return "", fmt.Errorf("not a JSON configuration: %w", err)
		}
		if data = doc["statements"]; data == nil {
			return "", errors.New(`not a JSON configuration: the object has no "statements" member; clusterctl render -o json prints the expected format`)
		}
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&list); err != nil {
		if bad := (*json.UnmarshalTypeError)(nil); errors.As(err, &bad) && bad.Value == "number" {
			end := min(int(bad.Offset), len(data))
			err = fmt.Errorf("numbers must be in quotes; quote the last number in this excerpt: `%s`",
				bytes.Join(bytes.Fields(data[max(0, end-120):end]), []byte(" ")))
		}
		return "", fmt.Errorf("not a JSON configuration: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return "", errors.New("not a JSON configuration: unexpected data after the array")
	}
	ids, err := directorsOf(list, nil)
	if err != nil {
		return "", err
	}
	var all strings.Builder
	if err := writeList(&all, list, keywords, 0, audience{}); err != nil {
		return "", err
	}
	for _, id := range append(ids, Unnamed) {
		var own strings.Builder
		if err := writeList(&own, list, keywords, 0, audience{only: id}); err != nil {
			return "", err
		}
		again, _ := Print(syntax.Input{Main: "json", Source: source.Files{"json": all.String()}, ConfigID: id,
			Schema: keywords, Sink: &diag.Sink{}}, PrintOptions{ShowSecrets: true})
		if again != own.String() {
			return "", fmt.Errorf(
				"this JSON text cannot be represented in a keepalived.conf: %s",
				difference(own.String(), again))
		}
	}
	return all.String(), nil
}

func writeList(b *strings.Builder, list []Statement, keywords *schema.Schema, depth int, outer audience) error {
	for i := range list {
		for _, a := range outer.narrow(&list[i]) {
			if depth == 0 && b.Len() > 0 && list[i].Block != nil {
				b.WriteByte('\n')
			}
			if err := list[i].write(b, keywords, depth, a); err != nil {
				return err
			}
			if b.Len() > source.MaxBytes {
				return fmt.Errorf("the configuration would be larger than %d MiB", source.MaxBytes>>20)
			}
		}
	}
	return nil
}

// difference returns the first line of a that differs from b, with its secrets hidden.
func difference(a, b string) string {
	bs := strings.Split(b, "\n")
	for i, line := range strings.Split(a, "\n") {
		if i >= len(bs) || bs[i] != line {
			return fmt.Sprintf("line %d: %q", i+1, lex.Shorten(redact.Text(line)))
		}
	}
	return "the end"
}

func (d *Statement) write(b *strings.Builder, keywords *schema.Schema, depth int, a audience) error {
	if depth > syntax.MaxDepth {
		return fmt.Errorf("blocks are nested more than %d deep", syntax.MaxDepth)
	}
	indent := strings.Repeat("    ", depth) + a.prefix
	for _, w := range append([]string{d.Keyword, d.Text}, d.Values...) {
		if strings.ContainsAny(w, "\n\x00") {
			return fmt.Errorf("%s: a value contains a line break or a NUL byte, which a configuration line "+
				"cannot contain", lex.Shorten(d.Keyword))
		}
	}
	if d.Keyword == "" || strings.HasPrefix(d.Keyword, `""`) {
		return errors.New("a statement has no keyword")
	}
	if i := strings.IndexAny(d.Keyword, `"'`); i > 0 {
		if _, known := keywords.BlockOf(d.Keyword[:i]); known {
			return fmt.Errorf(`the keyword and its value must be separate fields, as in `+
				`{"keyword": %q, "values": ["..."]}`, d.Keyword[:i])
		}
	}
	b.WriteString(indent + syntax.Quote(syntax.Word{Text: d.Keyword}))
	if d.Text != "" {
		if len(d.Values) > 0 {
			return fmt.Errorf("%s has both \"values\" and \"text\"; only one is allowed", lex.Shorten(d.Keyword))
		}
		b.WriteString(" " + d.Text)
	}
	for _, v := range d.Values {
		b.WriteString(" " + syntax.QuoteValue(d.Keyword, syntax.Word{Text: v, Quoted: true}))
	}
	if d.Block == nil {
		b.WriteByte('\n')
		return nil
	}
	b.WriteString(" {\n")
	if err := writeList(b, *d.Block, keywords, depth+1, a); err != nil {
		return err
	}
	b.WriteString(indent + "}\n")
	return nil
}

// PrintOptions controls Print and Statements.
type PrintOptions struct {
	ShowSecrets bool // do not mask passwords and keys
	Origin      bool // end each line with a comment that gives its source position
}

// Print returns a configuration after conditions, variables, repetitions and includes, with one
// statement per line. The text parses to the same tree, unless secrets are masked.
func Print(in syntax.Input, po PrintOptions) (string, diag.Diagnostics) {
	p := printer{PrintOptions: po}
	syntax.Parse(in, syntax.Options{}, func(st *syntax.Stmt) {
		if p.out.Len() > 0 && st.IsBlock {
			p.out.Add("\n")
		}
		if p.statement(st, 0); p.out.Len() > maxPrinted {
			in.Sink.Stopf(st.Pos, "check that this is the right file",
				"the expanded configuration is larger than the limit of %d MiB", maxPrinted>>20)
		}
	})
	return p.out.String(), in.Sink.Close()
}

// maxPrinted limits the result of Print, which indentation and origins make larger than the input.
const maxPrinted = 8 * source.MaxBytes

type printer struct {
	PrintOptions
	out    rope.Builder
	line   []byte
	masker redact.Scanner
}

func (p *printer) statement(s *syntax.Stmt, depth int) {
	if p.line = s.AppendText(p.line[:0]); s.IsBlock {
		p.line = append(p.line, " {"...)
	}
	if p.write(depth); p.Origin {
		p.out.Add("    # ", diag.Pos{File: s.Pos.File, Line: s.Pos.Line}.String())
	}
	p.out.Add("\n")
	if !s.IsBlock {
		return
	}
	for _, c := range s.Children {
		p.statement(c, depth+1)
	}
	p.line = append(p.line[:0], '}')
	p.write(depth)
	p.out.Add("\n")
}

// write writes the current line, without its end.
func (p *printer) write(depth int) {
	out := p.out.Room(4*depth + len(p.line) + 1)
	for range depth {
		out.WriteString("    ")
	}
	if p.ShowSecrets {
		out.Write(p.line)
	} else {
		p.masker.Write(out, p.line)
	}
}
