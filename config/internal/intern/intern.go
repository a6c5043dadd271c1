package intern

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// Layout locates the strings in values of one type.
type Layout struct {
	strings    []uintptr // offsets of strings
	references []reference
}

// reference is a pointer or a slice in a value.
type reference struct {
	at   uintptr
	size uintptr // of a slice element; 0 for a pointer
	elem *Layout
}

// LayoutOf computes the layout of t. It skips values of the types in without.
func LayoutOf(t reflect.Type, without []reflect.Type) *Layout {
	l := &Layout{}
	l.add(t, 0, without, map[reflect.Type]*Layout{t: l})
	return l
}

func (l *Layout) add(t reflect.Type, at uintptr, without []reflect.Type, known map[reflect.Type]*Layout) {
	if slices.Contains(without, t) {
		return
	}
	switch t.Kind() {
	case reflect.String:
		l.strings = append(l.strings, at)
	case reflect.Struct:
		for i := range t.NumField() {
			l.add(t.Field(i).Type, at+t.Field(i).Offset, without, known)
		}
	case reflect.Pointer, reflect.Slice:
		held := known[t.Elem()]
		if held == nil {
			held = &Layout{}
			known[t.Elem()] = held
			held.add(t.Elem(), 0, without, known)
		}
		in := reference{at: at, elem: held}
		if t.Kind() == reflect.Slice {
			in.size = t.Elem().Size()
		}
		l.references = append(l.references, in)
	case reflect.Array:
		for i := range t.Len() {
			l.add(t.Elem(), at+uintptr(i)*t.Elem().Size(), without, known)
		}
	case reflect.Map: // the caller must handle strings in maps
	case reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		panic(fmt.Sprintf("intern: unsupported type %s", t))
	}
}

// Pool holds one copy of each distinct string.
type Pool map[string]string

func (c Pool) of(s string) string {
	own, ok := c[s]
	if !ok {
		own = strings.Clone(s)
		c[own] = own
	}
	return own
}

// Intern replaces the strings reachable from p with their copies in a pool.
func (l *Layout) Intern(p unsafe.Pointer, own Pool) {
	for _, at := range l.strings {
		if s := (*string)(unsafe.Add(p, at)); *s != "" {
			*s = own.of(*s)
		}
	}
	for _, in := range l.references {
		if len(in.elem.strings)+len(in.elem.references) == 0 {
			continue
		}
		field := unsafe.Add(p, in.at)
		if in.size == 0 {
			if to := *(*unsafe.Pointer)(field); to != nil {
				in.elem.Intern(to, own)
			}
			continue
		}
		list := *(*[]byte)(field) // all slice headers have the same form
		for i := range len(list) {
			in.elem.Intern(unsafe.Add(unsafe.Pointer(unsafe.SliceData(list)), uintptr(i)*in.size), own)
		}
	}
}
