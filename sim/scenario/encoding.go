package scenario

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// decode returns a file's text as UTF-8 without a byte order mark, and a function that converts
// text back to the file's encoding.
func decode(file string) (text string, encode func(string) string) {
	if text, ok := strings.CutPrefix(file, "\ufeff"); ok {
		return text, func(s string) string { return "\ufeff" + s }
	}
	var order interface {
		binary.ByteOrder
		binary.AppendByteOrder
	}
	switch {
	case strings.HasPrefix(file, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(file, "\xfe\xff"):
		order = binary.BigEndian
	default:
		return file, func(s string) string { return s }
	}
	var units []uint16
	for b := []byte(file[2:]); len(b) >= 2; b = b[2:] {
		units = append(units, order.Uint16(b))
	}
	return string(utf16.Decode(units)), func(s string) string {
		b := []byte(file[:2])
		for _, u := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
}
