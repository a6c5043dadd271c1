package stored

import "testing"

func TestLosses(t *testing.T) {
	const text = `{"a": [{"id": 9007199254740993}]}`
	for loaded, want := range map[string]int{
		text: 0,
		`{"a": [{"id": 9007199254740993, "new": 1}]}`: 0,
		`{"a": [{"id": 9007199254740992}]}`:           1,
		`{"a": [{"id": "9007199254740993"}]}`:         1,
		`{"a": [{"key": 9007199254740993}]}`:          1,
		`{"a": [{"id": {}}]}`:                         1,
		`{"a": []}`:                                   1,
		`null`:                                        1,
	} {
		if got := losses("", parse(t, []byte(text)), parse(t, []byte(loaded))); len(got) != want {
			t.Errorf("%s: got %q, want %d", loaded, got, want)
		}
	}
}
