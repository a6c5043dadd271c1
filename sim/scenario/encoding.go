package scenario

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"quorate/internal/base/textfile"
)

// decode returns a file's text as UTF-8, and a function that converts text back to the file's form.
func decode(file string) (text string, encode func(string) string) {
	text, form := textfile.Decode(file)
	return text, func(s string) string {
		if form&textfile.CR != 0 {
			s = strings.ReplaceAll(s, "\n", "\r")
		}
		if form&textfile.BOM != 0 {
			s = "\ufeff" + s
		}
		if form&textfile.UTF16 == 0 {
			return s
		}
		var order binary.AppendByteOrder = binary.LittleEndian
		if file[0] == 0xfe || file[0] == 0 {
			order = binary.BigEndian
		}
		var b []byte
		if file[0] >= 0xfe { // a byte order mark
			b = []byte(file[:2])
		}
		for _, u := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
}
