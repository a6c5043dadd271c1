package top

import (
	"reflect"
	"strings"

	"quorate/internal/program/console"
)

// clean takes out of all texts below v what a terminal would obey. A director may be hostile.
func clean(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			clean(v.Elem())
		}
	case reflect.Slice:
		for k := range v.Len() {
			clean(v.Index(k))
		}
	case reflect.Struct:
		for k := range v.NumField() {
			clean(v.Field(k))
		}
	case reflect.String:
		if v.CanSet() {
			v.SetString(strings.NewReplacer("\n", " ", "\t", " ").Replace(console.Clean(v.String())))
		}
	}
}
