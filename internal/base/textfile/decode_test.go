package textfile

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

func wide(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func TestDecode(t *testing.T) {
	le, be := binary.LittleEndian, binary.BigEndian
	for _, c := range []struct {
		name, raw, want string
		form            Form
	}{
		{"plain", "a\nb\n", "a\nb\n", 0},
		{"CRLF", "a\r\nb\r\n", "a\r\nb\r\n", 0},
		{"one CRLF line", "a\r\n", "a\r\n", 0},
		{"BOM", "\ufeffa\n", "a\n", BOM},
		{"two BOMs", "\ufeff\ufeffa\n", "a\n", BOM},
		{"CR", "a\rb\r", "a\nb\n", CR},
		{"CR and a final LF", "a\rb\r\n", "a\nb\n", CR},
		{"mixed line ends", "a\rb\nc\n", "a\rb\nc\n", 0},
		{"Notepad", wide(le, "\ufeff# 主 🙂\r\na\r\n"), "# 主 🙂\r\na\r\n", UTF16},
		{"big endian", wide(be, "\ufeffa\rb"), "a\nb", UTF16 | CR},
		{"little endian without a BOM", wide(le, "ab\n"), "ab\n", UTF16},
		{"big endian without a BOM", wide(be, "ab\n"), "ab\n", UTF16},
		{"odd length", "\xff\xfea\x00b", "\xff\xfea\x00b", 0},
		{"half a surrogate pair", "\xff\xfe\x3d\xd8", "\xff\xfe\x3d\xd8", 0},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", "\xff\xfe\x00\x00a\x00\x00\x00", 0},
		{"Latin-1", "# gr\xfcn\n", "# gr\xfcn\n", 0},
	} {
		if got, form := Decode(c.raw); got != c.want || form != c.form {
			t.Errorf("%s: got %q (%v), want %q (%v)", c.name, got, form, c.want, c.form)
		}
	}
}

// ReadLine must not wait for the end of the input, however the line arrives.
func TestReadLine(t *testing.T) {
	for _, raw := range []string{"token\n", "\r\n token \r\nmore", "\ufefftoken\r\n",
		wide(binary.LittleEndian, "\ufefftoken\r\n"), wide(binary.BigEndian, "\ufefftoken\r\n")} {
		open := io.MultiReader(strings.NewReader(raw), iotest.ErrReader(io.ErrNoProgress))
		if got, err := ReadLine(iotest.OneByteReader(open)); got != "token" || err != nil {
			t.Errorf("%q: got %q, %v", raw, got, err)
		}
	}
	if got, err := ReadLine(strings.NewReader("token")); got != "token" || err != nil {
		t.Errorf("without a line end: got %q, %v", got, err)
	}
	if _, err := ReadLine(strings.NewReader("\n")); err == nil {
		t.Error("no error for a blank input")
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a\rb", "\ufeff# 主 🙂\r\n", "\xff\xfe\x3d\xd8", "a\x00b\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		text, form := Decode(raw)
		if form == 0 && text != raw || form&UTF16 != 0 && !utf8.ValidString(text) {
			t.Fatalf("%q became %q (%v)", raw, text, form)
		}
		if !utf8.ValidString(raw) || strings.Contains(raw, "\x00") {
			return
		}
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			if got, _ := Decode(wide(order, "\ufeff"+raw)); got != text {
				t.Fatalf("%q in UTF-16 became %q, want %q", raw, got, text)
			}
		}
	})
}
