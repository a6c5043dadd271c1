package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Statement is a statement of a file as JSON has it. Every value is the text of the file, so
// that nothing is lost: a file becomes Statements, and Statements become the same file again.
// JSONSchema says what may stand where.
type Statement struct {
	Keyword string `json:"keyword"`
	// Values are the words behind the keyword, without quotes.
	Values []string `json:"values,omitempty"`
	// Text is the rest of the line instead, for keywords whose value has its own quoting
	// (commands, regular expressions, strings with escapes).
	Text string `json:"text,omitempty"`
	// Block is what stands between the braces; nil: there are none.
	Block *[]Statement `json:"block,omitempty"`
}

// Statements is Print as data: what the director opt.ConfigID reads.
func Statements(main string, src Source, opt Options, po PrintOptions) ([]Statement, Diagnostics) {
	list := []Statement{}
	var m masker
	ds := eachStatement(main, src, opt, func(st *stmt) { list = append(list, st.data(po.ShowSecrets, &m)) })
	return list, ds
}

// eachStatement calls f with every statement of the top level; f must not keep it.
func eachStatement(main string, src Source, opt Options, f func(*stmt)) Diagnostics {
	s := &sink{}
	r := &reader{src: src, id: opt.ConfigID, sink: s}
	r.out = newBuilder(s, theSchema(), f)
	r.out.surplus = r.surplus
	r.main(main)
	if !r.stopped {
		r.out.finish()
	}
	return s.close()
}

func (s *stmt) data(secrets bool, m *masker) Statement {
	d := Statement{Keyword: s.keyword()}
	if s.kw != nil && s.kw.kind == "kwq" {
		if d.Text = rewritten(s.rest.text); !secrets {
			d.Text = hide(d.Text, m.line(d.Text))
		}
	} else {
		words := texts(s.words)
		if !secrets {
			words = m.words(words)
		}
		if d.Keyword = words[0]; len(words) > 1 {
			d.Values = words[1:]
		}
	}
	if s.block {
		block := make([]Statement, 0, len(s.children))
		m.line(s.text() + " {")
		for _, c := range s.children {
			block = append(block, c.data(secrets, m))
		}
		m.line("}")
		d.Block = &block
	}
	return d
}

// FromJSON turns what Statements gave, as a JSON array or as the member "statements" of an
// object, into the text of a keepalived.conf. It refuses members it does not know, and words
// that no file can hold: what it returns reads back as the same statements.
func FromJSON(data []byte) (string, error) {
	if len(data) > MaxBytes {
		return "", fmt.Errorf("the JSON input is too large: it has %d bytes, and at "+
			"most %d are read", len(data), MaxBytes)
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
		return "", fmt.Errorf("not a JSON configuration: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return "", errors.New("not a JSON configuration: unexpected data after the array")
	}
	var b strings.Builder
	for i := range list {
		if b.Len() > 0 && list[i].Block != nil {
			b.WriteByte('\n')
		}
		if err := list[i].write(&b, 0); err != nil {
			return "", err
		}
	}
	text := b.String()
	again, _ := Print("json", Files{"json": text}, Options{}, PrintOptions{ShowSecrets: true})
	if again != text {
		return "", fmt.Errorf(
			"the JSON contains text that would be parsed differently in a keepalived.conf: %s",
			difference(text, again))
	}
	return text, nil
}

// difference is the first line in which two texts differ, without what nobody should see.
func difference(a, b string) string {
	bs := strings.Split(b, "\n")
	for i, line := range strings.Split(a, "\n") {
		if i >= len(bs) || bs[i] != line {
			return fmt.Sprintf("line %d: %q", i+1, shorten(maskText(line, nil)))
		}
	}
	return "the end"
}

func (d *Statement) write(b *strings.Builder, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("blocks are nested more than %d deep", maxDepth)
	}
	indent := strings.Repeat("    ", depth)
	for _, w := range append([]string{d.Keyword, d.Text}, d.Values...) {
		if strings.ContainsAny(w, "\n\x00") {
			return fmt.Errorf("%s: a value contains a line break or a NUL byte, which a configuration line "+
				"cannot contain", shorten(d.Keyword))
		}
	}
	if d.Keyword == "" {
		return errors.New("a statement has no keyword")
	}
	if i := strings.IndexAny(d.Keyword, `"'`); i > 0 {
		if _, known := theSchema().elsewhere(d.Keyword[:i]); known {
			return fmt.Errorf("the keyword %s is followed by a quote; put its value in \"values\" or \"text\"",
				d.Keyword[:i])
		}
	}
	b.WriteString(indent + written(word{text: d.Keyword}))
	if d.Text != "" {
		if len(d.Values) > 0 {
			return fmt.Errorf("%s has both values and text; only one is allowed", shorten(d.Keyword))
		}
		b.WriteString(" " + d.Text)
	}
	for _, v := range d.Values {
		b.WriteString(" " + writtenValue(d.Keyword, word{text: v, quoted: true}))
	}
	if d.Block == nil {
		b.WriteByte('\n')
		return nil
	}
	b.WriteString(" {\n")
	for i := range *d.Block {
		if err := (*d.Block)[i].write(b, depth+1); err != nil {
			return err
		}
	}
	b.WriteString(indent + "}\n")
	return nil
}
