package scenario

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"quorate/internal/textfile"
)

// decode returns a file's text as UTF-8, and a function that converts text back to the encoding that
// the file's byte order mark names.
func decode(file string) (text string, encode func(string) string) {
	text, _ = textfile.Decode(file)
	var order binary.AppendByteOrder
	switch {
	case strings.HasPrefix(file, "\ufeff"):
		return text, func(s string) string { return "\ufeff" + s }
	case strings.HasPrefix(file, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(file, "\xfe\xff"):
		order = binary.BigEndian
	default:
		return text, func(s string) string { return s }
	}
	return text, func(s string) string {
		b := []byte(file[:2])
		for _, u := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
}
