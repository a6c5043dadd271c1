package format

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/syntax"
)

// Unnamed is the config ID of a director that no @ condition names. It is not a valid member name.
const Unnamed = "%unnamed%"

// maxDirectors limits the names in conditions, because the file is parsed once for each.
const maxDirectors = 64

var errDirectors = fmt.Errorf("the @NAME conditions refer to more than %d directors", maxDirectors)

// AllStatements is like Statements, but for all directors: a statement that only some of them read has
// Only or Except. A condition can also guard a variable or an include, so the file is read as each
// director and the results are merged.
//
// Statements that contain ${_INSTANCE} are kept only for the directors in conditions and in members.
func AllStatements(in syntax.Input, members []string, po PrintOptions) ([]Statement, error) {
	var merged []*shared
	ids := []string{Unnamed}
	for i := 0; i < len(ids); i++ {
		var list []*shared
		var m redact.Masker
		in.ConfigID, in.Sink = ids[i], &diag.Sink{}
		res := syntax.Parse(in, syntax.Options{}, func(st *syntax.Stmt) {
			list = append(list, newShared(st, newStatement(st, po.ShowSecrets, &m), ids[i]))
		})
		if unread := diag.Unread(in.Sink.List); unread != nil { // a director would lack statements
			return nil, errors.New(unread.Errors())
		}
		merged = merge(merged, list)
		for _, id := range append(syntax.Texts(res.ConfigIDs), members...) {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
			if len(ids) > 1+maxDirectors {
				return nil, errDirectors
			}
		}
	}
	return withConditions(merged, ids), nil
}

// shared is a statement and the directors that read it.
type shared struct {
	Statement
	key      sharedKey
	readers  []string
	children []*shared
}

// sharedKey is equal if two directors read the same text at the same place.
type sharedKey struct {
	pos   diag.Pos
	text  string
	block bool
}

func newShared(st *syntax.Stmt, d Statement, id string) *shared {
	s := &shared{Statement: d, readers: []string{id}, key: sharedKey{st.Pos,
		d.Keyword + "\n" + d.Text + "\n" + strings.Join(d.Values, "\n"), st.IsBlock}}
	if st.IsBlock {
		for i, c := range st.Children {
			s.children = append(s.children, newShared(c, (*d.Block)[i], id))
		}
	}
	return s
}

// merge adds one director's statements to those of the others. Both lists keep their order.
func merge(all, own []*shared) (out []*shared) {
	places := map[sharedKey][]int{}
	for i, s := range all {
		places[s.key] = append(places[s.key], i)
	}
	next := 0
	var unmatched []*shared
	for _, s := range own {
		k, _ := slices.BinarySearch(places[s.key], next)
		if k == len(places[s.key]) {
			unmatched = append(unmatched, s)
			continue
		}
		i := places[s.key][k]
		all[i].readers = append(all[i].readers, s.readers...)
		all[i].children = merge(all[i].children, s.children)
		out = append(appendByLine(out, all[next:i], unmatched), all[i])
		next, unmatched = i+1, nil
	}
	return appendByLine(out, all[next:], unmatched)
}

// appendByLine interleaves two lists that have no reader in common, as they are in the file.
func appendByLine(out, a, b []*shared) []*shared {
	for len(a) > 0 && len(b) > 0 {
		if x, y := a[0].key.pos, b[0].key.pos; x.File == y.File && y.Line < x.Line {
			out, b = append(out, b[0]), b[1:]
		} else {
			out, a = append(out, a[0]), a[1:]
		}
	}
	return append(append(out, a...), b...)
}

// withConditions converts the statements of a block that the directors in outer read.
func withConditions(list []*shared, outer []string) []Statement {
	out := make([]Statement, 0, len(list))
	for _, s := range list {
		d := s.Statement
		switch {
		case len(s.readers) == 1 && s.readers[0] == Unnamed && strings.Contains(s.key.text, Unnamed):
			continue
		case len(s.readers) == len(outer):
		case slices.Contains(s.readers, Unnamed):
			d.Except = slices.DeleteFunc(slices.Sorted(slices.Values(outer)),
				func(id string) bool { return slices.Contains(s.readers, id) })
		default:
			d.Only = s.readers
		}
		if d.Block != nil {
			d.Block = new(withConditions(s.children, s.readers))
		}
		out = append(out, d)
	}
	return out
}

// directorsOf validates the conditions in list, and adds the names in them to ids.
func directorsOf(list []Statement, ids []string) (_ []string, err error) {
	for _, d := range list {
		if d.Only != nil && (len(d.Only) == 0 || d.Except != nil) {
			return nil, fmt.Errorf(`%s: "only" must list at least one director, and a statement cannot `+
				`have both "only" and "except"`,
				lex.Shorten(d.Keyword))
		}
		names := slices.Concat(d.Only, d.Except)
		for i, id := range names {
			if id == "" || id[0] == '^' || len(id) > 255 || strings.ContainsAny(id, lex.Blanks+"\r\n\x00\"#!%") ||
				slices.Contains(names[:i], id) {
				return nil, fmt.Errorf("%s: the director name %q is invalid or repeated", lex.Shorten(d.Keyword),
					lex.Shorten(id))
			}
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
			if len(ids) > maxDirectors {
				return nil, errDirectors
			}
		}
		if d.Block != nil {
			if ids, err = directorsOf(*d.Block, ids); err != nil {
				return nil, err
			}
		}
	}
	return ids, nil
}

// audience is the set of directors for which a line is written. The zero value is all directors.
type audience struct {
	only   string
	except []string
	prefix string // of each line
}

// narrow returns the audiences of a statement within a block. A line can have only one @NAME, so a
// statement for several directors is written once for each.
func (a audience) narrow(d *Statement) (out []audience) {
	switch {
	case a.only != "":
		if slices.Contains(d.Except, a.only) || d.Only != nil && !slices.Contains(d.Only, a.only) {
			return nil
		}
	case d.Only != nil:
		for _, id := range d.Only {
			if !slices.Contains(a.except, id) {
				out = append(out, audience{only: id, prefix: "@" + id + " "})
			}
		}
		return out
	default:
		for _, id := range d.Except {
			a.except, a.prefix = append(slices.Clip(a.except), id), a.prefix+"@^"+id+" "
		}
	}
	return []audience{a}
}
