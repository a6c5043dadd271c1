package configcmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"unicode/utf8"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// printObject prints what c.JSON would, but piece by piece: encoding/json holds several copies of its
// output, which is larger than the configuration.
func printObject(c *cli.Session, fields map[string]any) error {
	p := jsonPrinter{out: bufio.NewWriterSize(console.Verbatim(c.Out), 64<<10)}
	p.enc = json.NewEncoder(&p.piece)
	p.enc.SetEscapeHTML(false)
	p.value(fields, "")
	if p.write("\n"); p.err != nil {
		return p.err
	}
	return p.out.Flush()
}

// later is a value that printObject computes when it is due, and forgets once it is printed.
type later func() any

// pieces is a string that is printed as it is produced. No piece may end within a character.
type pieces func(add func(string))

// resolve computes v if it is a later.
func resolve(v any) any {
	if compute, ok := v.(later); ok {
		return compute()
	}
	return v
}

type jsonPrinter struct {
	out   *bufio.Writer
	enc   *json.Encoder // writes to piece
	piece bytes.Buffer
	err   error
}

func (p *jsonPrinter) write(parts ...string) {
	for _, s := range parts {
		_, _ = p.out.WriteString(s) // Flush returns the error
	}
}

// encode returns v as JSON, which is valid until the next call.
func (p *jsonPrinter) encode(v any, indent string) []byte {
	p.piece.Reset()
	p.enc.SetIndent(indent, "  ")
	if err := p.enc.Encode(v); err != nil {
		p.err = err
	}
	return bytes.TrimSuffix(p.piece.Bytes(), []byte("\n"))
}

func (p *jsonPrinter) value(v any, indent string) {
	inner := indent + "  "
	fields, _ := v.(map[string]any)
	if text, ok := v.(string); ok {
		v = pieces(func(add func(string)) { add(text) })
	}
	text, _ := v.(pieces)
	switch list := reflect.ValueOf(v); {
	case len(fields) > 0:
		before := "{\n"
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			p.write(before, inner, string(p.encode(name, "")), ": ")
			p.value(resolve(fields[name]), inner)
			before = ",\n"
		}
		p.write("\n", indent, "}")
	case list.Kind() == reflect.Slice && list.Len() > 0:
		before := "[\n"
		for i := range list.Len() {
			p.write(before, inner)
			_, _ = p.out.Write(p.encode(resolve(list.Index(i).Interface()), inner))
			before = ",\n"
		}
		p.write("\n", indent, "]")
	case text != nil:
		p.text(text)
	default:
		_, _ = p.out.Write(p.encode(v, indent))
	}
}

func (p *jsonPrinter) text(produce pieces) {
	const batchSize = 32 << 10
	var batch []byte
	flush := func() {
		quoted := p.encode(string(batch), "")
		_, _ = p.out.Write(quoted[1 : len(quoted)-1])
		batch = batch[:0]
	}
	p.write(`"`)
	produce(func(s string) {
		for s != "" {
			n := min(len(s), batchSize)
			for n < len(s) && !utf8.RuneStart(s[n]) {
				n++
			}
			if batch, s = append(batch, s[:n]...), s[n:]; len(batch) >= batchSize {
				flush()
			}
		}
	})
	flush()
	p.write(`"`)
}
