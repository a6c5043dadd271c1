package diff

import (
	"reflect"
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
