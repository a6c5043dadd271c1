package rope

import "strings"

const minChunk, maxChunk = 1 << 10, 1 << 20

// Builder collects a text. The zero value is ready to use.
type Builder struct {
	full []string
	size int // of full
	last strings.Builder
}

// Room returns the end of the text, with room for n more bytes. It is valid until the next call.
func (b *Builder) Room(n int) *strings.Builder {
	if b.last.Cap()-b.last.Len() < n {
		if b.last.Len() > 0 {
			b.full, b.size = append(b.full, b.last.String()), b.Len()
		}
		b.last.Reset()
		b.last.Grow(max(n, minChunk, min(b.size, maxChunk)))
	}
	return &b.last
}

// Add appends strings to the text.
func (b *Builder) Add(parts ...string) {
	for _, s := range parts {
		b.Room(len(s)).WriteString(s)
	}
}

// Len returns the length of the text.
func (b *Builder) Len() int { return b.size + b.last.Len() }

// String returns the text.
func (b *Builder) String() string { return strings.Join(append(b.full, b.last.String()), "") }
