package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"unsafe"
)

// A word of a file is a part of its text, so that one "wlc" keeps megabytes. Who runs a
// configuration has it for months: its texts are copied, equal ones once.

// layout says where the texts of a type are. It is made once for each type: a large tree has a
// million fields.
type layout struct {
	texts []uintptr // offsets of strings
	inner []inner
}

// inner is a pointer or a slice in a value.
type inner struct {
	at    uintptr
	size  uintptr // of an element; 0: a pointer
	holds *layout
}

var (
	serviceLayout = layoutOf(reflect.TypeFor[VirtualServer](), nil)
	restLayout    = layoutOf(reflect.TypeFor[Config](), reflect.TypeFor[VirtualServer]())
	findingLayout = layoutOf(reflect.TypeFor[Diagnostic](), nil)
)

// layoutOf leaves out what is of the type without.
func layoutOf(t, without reflect.Type) *layout {
	l := &layout{}
	l.add(t, 0, without, map[reflect.Type]*layout{t: l})
	return l
}

func (l *layout) add(t reflect.Type, at uintptr, without reflect.Type, known map[reflect.Type]*layout) {
	switch t {
	case without, reflect.TypeFor[FileName](), reflect.TypeFor[netip.Addr](), reflect.TypeFor[netip.Prefix](),
		reflect.TypeFor[netip.AddrPort]():
		return
	}
	switch t.Kind() {
	case reflect.String:
		l.texts = append(l.texts, at)
	case reflect.Struct:
		for i := range t.NumField() {
			l.add(t.Field(i).Type, at+t.Field(i).Offset, without, known)
		}
	case reflect.Pointer, reflect.Slice:
		held := known[t.Elem()]
		if held == nil {
			held = &layout{}
			known[t.Elem()] = held
			held.add(t.Elem(), 0, without, known)
		}
		in := inner{at: at, holds: held}
		if t.Kind() == reflect.Slice {
			in.size = t.Elem().Size()
		}
		l.inner = append(l.inner, in)
	case reflect.Array:
		for i := range t.Len() {
			l.add(t.Elem(), at+uintptr(i)*t.Elem().Size(), without, known)
		}
	case reflect.Map: // Config.services.seen is dropped, and Config.timings has its own copies
	case reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		panic(fmt.Sprintf("config: a tree has a %s", t))
	}
}

// copies are the texts of a tree that have one of their own.
type copies map[string]string

func (c copies) of(s string) string {
	own, ok := c[s]
	if !ok {
		own = strings.Clone(s)
		c[own] = own
	}
	return own
}

// detach gives the value at p texts of its own.
func (l *layout) detach(p unsafe.Pointer, own copies) {
	for _, at := range l.texts {
		if s := (*string)(unsafe.Add(p, at)); *s != "" {
			*s = own.of(*s)
		}
	}
	for _, in := range l.inner {
		if len(in.holds.texts)+len(in.holds.inner) == 0 {
			continue
		}
		field := unsafe.Add(p, in.at)
		if in.size == 0 {
			if to := *(*unsafe.Pointer)(field); to != nil {
				in.holds.detach(to, own)
			}
			continue
		}
		list := *(*[]byte)(field) // its first element and its length are those of any slice
		for i := range len(list) {
			in.holds.detach(unsafe.Add(unsafe.Pointer(unsafe.SliceData(list)), uintptr(i)*in.size), own)
		}
	}
}
