package stored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// Whole fails the test unless loaded, encoded as JSON, has every value of the stored JSON text in the
// same place. It may have more fields.
func Whole(t testing.TB, text []byte, loaded any) {
	t.Helper()
	again, err := json.Marshal(loaded)
	if err != nil {
		t.Fatal(err)
	}
	for _, loss := range losses("", parse(t, text), parse(t, again)) {
		t.Errorf("%T: %s", loaded, loss)
	}
}

func parse(t testing.TB, text []byte) (v any) {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber() // IDs do not fit into a float64
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return v
}

func losses(path string, stored, loaded any) (list []string) {
	switch stored := stored.(type) {
	case map[string]any:
		if loaded, ok := loaded.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(stored)) {
				list = append(list, losses(path+"."+key, stored[key], loaded[key])...)
			}
			return list
		}
	case []any:
		if loaded, ok := loaded.([]any); ok && len(loaded) == len(stored) {
			for i := range stored {
				list = append(list, losses(fmt.Sprintf("%s[%d]", path, i), stored[i], loaded[i])...)
			}
			return list
		}
	default:
		if stored == loaded {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s was stored as %v, but is loaded as %v", path, stored, loaded)}
}
