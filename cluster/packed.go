package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// MaxFileBytes is how long the files of a generation may be together before version 6 of the store
// schema, and MaxGenerationBytes from that version on.
const (
	MaxFileBytes       = 16 << 20
	MaxGenerationBytes = 64 << 20
)

// Size is the length of all files together.
func (g *Generation) Size() (n int) {
	for _, text := range g.Files {
		n += len(text)
	}
	return n
}

// packed is the first line of a generation's value: everything but the texts of its files. They
// follow as one zstd frame, in order of their names. Of a difference only the middle does; the rest
// is that of the files of another generation, whose value is whole. So a reader never needs more
// than two values.
type packed struct {
	Generation
	Sizes map[string]int `json:"files"` // instead of the texts
	From  int64          `json:"from,omitempty"`
	Begin int            `json:"begin,omitempty"` // bytes that the beginning of both has in common
	End   int            `json:"end,omitempty"`   // and the end
}

// text is all files in one piece.
func (g *Generation) text() string {
	if len(g.Files) == 1 {
		return g.Files[g.Main]
	}
	var b strings.Builder
	b.Grow(g.Size())
	for _, name := range g.fileNames() {
		b.WriteString(g.Files[name])
	}
	return b.String()
}

// smallPart is how much of its files a difference may have, at most: one of so many parts.
const smallPart = 8

// Pack returns g as the value of its key, in a form that is much smaller than that of Encode, and
// that older programs do not read. With a from, whose value is whole, it has only the difference
// to that if this is little.
func (g *Generation) Pack(from *Generation) ([]byte, error) {
	p := packed{Generation: *g, Sizes: map[string]int{}}
	p.Time, p.Files = g.Time.UTC(), nil
	for name, text := range g.Files {
		p.Sizes[name] = len(text)
	}
	text := g.text()
	if len(text) > MaxGenerationBytes {
		return nil, fmt.Errorf("the files exceed the limit of %d MiB (they total %d bytes)",
			MaxGenerationBytes>>20, len(text))
	}
	if from != nil {
		old := from.text()
		begin := common(text, old, false)
		end := common(text[begin:], old[begin:], true)
		if len(text)-begin-end <= len(text)/smallPart {
			p.From, p.Begin, p.End = from.Number, begin, end
			text = text[begin : len(text)-end]
		}
	}
	line, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("generation %d: %w", g.Number, err)
	}
	if p.From == 0 && g.sealed.fits(g) && g.sealed.frame != nil {
		return append(append(line, '\n'), g.sealed.frame...), nil
	}
	return compress(append(line, '\n'), text)
}

// compress appends text to dst as one zstd frame.
func compress(dst []byte, text string) ([]byte, error) {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	return w.EncodeAll(bytesOf(text), dst), nil
}

// common is how many bytes two texts have in common, at their beginning or their end.
func common(a, b string, end bool) (n int) {
	most := min(len(a), len(b))
	same := func(from, to int) bool {
		if end {
			return a[len(a)-to:len(a)-from] == b[len(b)-to:len(b)-from]
		}
		return a[from:to] == b[from:to]
	}
	for step := 64 << 10; step > 0; step /= 2 { // to compare longer pieces is faster
		for n+step <= most && same(n, n+step) {
			n += step
		}
	}
	return n
}

const zstdMagic = "\x28\xb5\x2f\xfd"

// IsPacked tells the form of Pack from that of Encode, in which a frame cannot stand.
func IsPacked(b []byte) bool {
	_, rest, ok := bytes.Cut(b, []byte("\n"))
	return ok && bytes.HasPrefix(rest, []byte(zstdMagic))
}

// unpackHead reads the first line and checks whatever it says of sizes.
func unpackHead(b []byte) (p packed, rest []byte, err error) {
	line, rest, _ := bytes.Cut(b, []byte("\n"))
	if err := json.Unmarshal(line, &p); err != nil {
		return p, nil, fmt.Errorf("cannot decode a generation: %w", err)
	}
	size := 0
	for name, n := range p.Sizes {
		if n < 0 || n > MaxGenerationBytes-size {
			return p, nil, fmt.Errorf("generation %d: file %q has %d bytes; the limit for all files "+
				"together is %d",
				p.Number, name, n, MaxGenerationBytes)
		}
		size += n
	}
	switch {
	case p.Begin < 0 || p.End < 0 || p.Begin > size || p.End > size-p.Begin,
		p.From == 0 && p.Begin+p.End > 0, p.From < 0 || p.From != 0 && p.From >= p.Number:
		return p, nil, fmt.Errorf("generation %d is damaged: its stored diff against generation %d is invalid",
			p.Number,
			p.From)
	case p.Number < 1 || p.Hash == "":
		return p, nil, errors.New("the generation is damaged: it has no number or no hash")
	}
	return p, rest, nil
}

// PackedSize is the Size of the generation in a value of Pack, and 0 for any other value.
func PackedSize(b []byte) (size int) {
	if p, _, err := unpackHead(b); err == nil {
		for _, n := range p.Sizes {
			size += n
		}
	}
	return size
}

// unpack returns the generation of a value. whole returns the one that it differs from.
func unpack(b []byte, c Cache, whole func(n int64) (Generation, error)) (Generation, error) {
	p, rest, err := unpackHead(b)
	if err != nil {
		return Generation{}, err
	}
	known := p.cached(c)
	if known != nil && p.From == 0 && bytes.Equal(known.sealed.frame, rest) {
		return p.withFiles(known)
	}
	old := ""
	if p.From != 0 {
		from, err := whole(p.From)
		if err != nil {
			return Generation{}, fmt.Errorf("generation %d cannot be read, because it depends on an "+
				"earlier generation that is unavailable: %w", p.Number, err)
		}
		if old = from.text(); p.Begin > len(old) || p.End > len(old)-p.Begin {
			return Generation{},
				fmt.Errorf("generation %d is damaged: it cannot be rebuilt from generation %d",
					p.Number,
					p.From)
		}
	}
	g, err := p.expand(rest, old, known)
	if err != nil {
		return Generation{}, err
	}
	if err := g.Check(); err != nil {
		return Generation{}, err
	}
	if p.From == 0 && len(rest) <= g.Size() { // what somebody has blown up is packed anew
		g.sealed.frame = rest
	}
	if c != nil {
		c.Put(g)
	}
	return g, nil
}

// DecodeVerified is DecodeGeneration for a value that passed Check when it was packed, and whose
// checksum the caller has verified. It does not hash the files again.
func DecodeVerified(b []byte) (Generation, error) {
	if IsPacked(b) {
		if p, rest, err := unpackHead(b); err == nil && p.From == 0 {
			return p.expand(rest, "", nil)
		}
	}
	return DecodeGeneration(b)
}

// expand decompresses the files, which the caller must check. old is the text of generation p.From. A
// delta that yields the files of known shares them.
func (p *packed) expand(rest []byte, old string, known *Generation) (Generation, error) {
	size := 0
	for _, n := range p.Sizes {
		size += n
	}
	// What it was told is the capacity: beyond that a hostile frame is not unpacked.
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(2*MaxGenerationBytes))
	if err != nil {
		return Generation{}, err
	}
	defer r.Close()
	if known != nil && p.From != 0 {
		middle, err := r.DecodeAll(rest, make([]byte, 0, size-p.Begin-p.End))
		if err == nil && known.consistsOf([]string{old[:p.Begin], textOf(middle), old[len(old)-p.End:]}) {
			return p.withFiles(known)
		}
	}
	text := make([]byte, p.Begin, size)
	copy(text, old)
	if text, err = r.DecodeAll(rest, text); err != nil {
		return Generation{}, fmt.Errorf("generation %d is damaged: cannot unpack its files: %w", p.Number, err)
	}
	if text = append(text, old[len(old)-p.End:]...); len(text) != size {
		return Generation{}, fmt.Errorf("generation %d is damaged: its files have %d bytes, expected %d", p.Number,
			len(text), size)
	}
	g, all := p.Generation, textOf(text)
	g.Files = make(map[string]string, len(p.Sizes))
	for name := range p.Sizes {
		g.Files[name] = ""
	}
	for _, name := range g.fileNames() {
		g.Files[name], all = all[:p.Sizes[name]], all[p.Sizes[name]:]
	}
	return g, nil
}
