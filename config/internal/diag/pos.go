package diag

import (
	"cmp"
	"strconv"
	"unique"
)

// Pos is the position of a word. Line and Column count from 1, and Column is in bytes of the physical
// line.
type Pos struct {
	File   FileName `json:"file"`
	Line   int32    `json:"line"`
	Column int32    `json:"column"`
}

// FileName is an interned file name. It takes one machine word, because a large configuration has
// hundreds of thousands of positions.
type FileName struct{ name unique.Handle[string] }

// NameOf interns a file name.
func NameOf(file string) FileName {
	if file == "" {
		return FileName{}
	}
	return FileName{unique.Make(file)}
}

func (f FileName) String() string {
	if f == (FileName{}) {
		return ""
	}
	return f.name.Value()
}

// MarshalText implements encoding.TextMarshaler.
func (f FileName) MarshalText() ([]byte, error) { return []byte(f.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *FileName) UnmarshalText(text []byte) error {
	*f = NameOf(string(text))
	return nil
}

// At returns a position. Line and column are 0 when they are not known.
func At(file string, line, column int) Pos {
	return Pos{File: NameOf(file), Line: int32(line), Column: int32(column)}
}

// String returns file:line:column, without the parts that are unknown.
func (p Pos) String() string {
	switch {
	case p.Line == 0:
		return p.File.String()
	case p.Column == 0:
		return p.File.String() + ":" + strconv.Itoa(int(p.Line))
	}
	return p.File.String() + ":" + strconv.Itoa(int(p.Line)) + ":" + strconv.Itoa(int(p.Column))
}

func ComparePos(a, b Pos) int {
	if a.File != b.File {
		return cmp.Compare(a.File.String(), b.File.String())
	}
	return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
}
