package diff

import (
	"reflect"

	"quorate/config"
)

// fieldNames returns the names of a struct's fields, with "" for those that are never compared.
func (d *differ) fieldNames(t reflect.Type) []string {
	if d.names[t] == nil {
		names := make([]string, t.NumField())
		for i := range names {
			if f := t.Field(i); f.IsExported() && f.Name != "Pos" && f.Name != "Name" {
				names[i] = f.Name
			}
		}
		if d.names == nil {
			d.names = map[reflect.Type][]string{}
		}
		d.names[t] = names
	}
	return d.names[t]
}

var posType = reflect.TypeFor[config.Pos]()

// identical reports whether two values of one type are certain to differ in positions at most. Nearly all
// fields do, and this is much cheaper than to compare the results of show.
func identical(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Pointer:
		return a.UnsafePointer() == b.UnsafePointer() || !a.IsNil() && !b.IsNil() && identical(a.Elem(), b.Elem())
	case reflect.Slice, reflect.Array:
		if a.Len() != b.Len() {
			return false
		}
		for i := range a.Len() {
			if !identical(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true
	case reflect.Struct:
		if a.Type() == posType {
			return true
		}
		for i := range a.NumField() {
			if !identical(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Map, reflect.Func, reflect.Interface:
		return a.IsNil() && b.IsNil()
	}
	return a.Equal(b)
}
