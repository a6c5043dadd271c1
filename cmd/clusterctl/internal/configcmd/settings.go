package configcmd

import (
	"encoding"
	"reflect"
	"time"
)

// explicitSettings reduces a parsed configuration to the settings that appear in the file, without
// positions and defaults. It returns nil if there are none.
func explicitSettings(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	switch x := v.Interface().(type) {
	case time.Duration:
		return x.String()
	case encoding.TextMarshaler: // addresses
		if b, err := x.MarshalText(); err == nil && len(b) > 0 {
			return string(b)
		}
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return explicitSettings(v.Elem())
	case reflect.Slice:
		var out []any
		for i := range v.Len() {
			if e := explicitSettings(v.Index(i)); e != nil {
				out = append(out, e)
			}
		}
		if len(out) == 0 {
			return nil // not a nil slice in a non-nil interface
		}
		return out
	case reflect.Struct:
		return explicitFields(v)
	case reflect.Bool:
		return v.Interface()
	}
	if v.IsZero() {
		return nil
	}
	return v.Interface()
}

func explicitFields(v reflect.Value) any {
	if set := v.FieldByName("Set"); set.IsValid() && set.Kind() == reflect.Bool { // config.Value
		if !set.Bool() {
			return nil
		}
		if val := v.FieldByName("V"); val.Kind() != reflect.Struct && val.Kind() != reflect.Int64 {
			return val.Interface() // a zero that was written counts
		}
		return explicitSettings(v.FieldByName("V"))
	}
	out := map[string]any{}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.IsExported() || f.Name == "Pos" {
			continue
		}
		if e := explicitSettings(v.Field(i)); e != nil && e != false {
			out[f.Name] = e
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}
