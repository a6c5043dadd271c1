package scenario

import (
	"strings"

	"quorate/internal/base/textfile"
)

// decode returns a file's text as UTF-8, and a function that converts text back to the file's form.
func decode(file string) (text string, encode func(string) string) {
	text, form := textfile.Decode(file)
	return text, func(s string) string {
		if form&textfile.CR != 0 {
			s = strings.ReplaceAll(s, "\n", "\r")
		}
		if form&textfile.BOM != 0 || form&textfile.UTF16 != 0 && file[0] >= 0xfe {
			s = "\ufeff" + s
		}
		if form&textfile.UTF16 != 0 {
			s, _ = textfile.Wide(file).NewEncoder().String(s) // replaces invalid UTF-8, so it cannot fail
		}
		return s
	}
}
