package inetsum

import "testing"

func TestOf(t *testing.T) {
	for data, want := range map[string]uint16{
		"\x00\x01\xf2\x03\xf4\xf5\xf6\xf7":         0x220d, // RFC 1071, section 3
		"\x00\x01\xf2\x03\xf4\xf5\xf6\xf7\x22\x0d": 0,
		"\x01":                     0xfeff,
		"\xff\xff\xff\xff\x00\x01": 0xfffe, // the first carry causes a second
	} {
		if got := Of([]byte(data)); got != want {
			t.Errorf("%x: got %04x, want %04x", data, got, want)
		}
	}
}
