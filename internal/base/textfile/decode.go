package textfile

import (
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// Form is the set of conversions that Decode applied. It is zero for ordinary text.
type Form uint8

// The conversions.
const (
	BOM   Form = 1 << iota // UTF-8 with a byte order mark
	UTF16                  // either byte order, with or without a byte order mark
	CR                     // lines that end in CR alone
)

// String completes the sentence "the file has ...".
func (f Form) String() string {
	var parts []string
	if f&BOM != 0 {
		parts = append(parts, "a byte order mark")
	}
	if f&UTF16 != 0 {
		parts = append(parts, "UTF-16 encoding")
	}
	if f&CR != 0 {
		parts = append(parts, "CR line ends")
	}
	return strings.Join(parts, " and ")
}

const byteOrderMark = "\ufeff"

// Decode returns raw as UTF-8 without a byte order mark. CR counts as a line end only in a file
// whose lines are not separated by LF. Anything else, including CRLF, other encodings and
// malformed UTF-16, is returned unchanged and is not copied.
func Decode(raw string) (text string, form Form) {
	text = raw
	if narrow, ok := fromUTF16(raw); ok {
		text, form = narrow, UTF16
	} else if strings.HasPrefix(raw, byteOrderMark) {
		form = BOM
	}
	text = strings.TrimLeft(text, byteOrderMark)
	if body := strings.TrimRight(text, "\r\n"); !strings.Contains(body, "\n") && strings.Contains(body, "\r") {
		text, form = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n"), form|CR
	}
	return text, form
}

// Text is Decode for callers that do not report the conversions.
func Text(raw []byte) string {
	text, _ := Decode(string(raw))
	return text
}

// FirstLine returns the first line of a file, without its line end.
func FirstLine(raw []byte) string {
	line, _, _ := strings.Cut(Text(raw), "\n")
	return strings.TrimRight(line, "\r")
}

// ReadLine returns the first line of r that is not blank, without white space around it. It returns as
// soon as that line is complete, so r may be a terminal. The caller limits the size of r.
func ReadLine(r io.Reader) (string, error) {
	var raw []byte
	for buf := make([]byte, 64<<10); ; {
		n, err := r.Read(buf)
		raw = append(raw, buf[:n]...)
		text, form := Decode(string(raw))
		// UTF-16 that ends in the middle of a character is not recognized yet.
		partial := form&UTF16 == 0 && strings.Contains(text, "\x00")
		line, _, complete := strings.Cut(strings.TrimLeft(text, " \t\r\n"), "\n")
		if line = strings.TrimSpace(line); line != "" && (complete && !partial || errors.Is(err, io.EOF)) {
			return line, nil
		}
		if err != nil {
			return "", err
		}
	}
}

// Wide returns the UTF-16 encoding that raw starts with, or nil. Without a byte order mark, the first
// two characters must be ASCII, so that every second byte is zero.
func Wide(raw string) encoding.Encoding {
	switch {
	case strings.HasPrefix(raw, "\xff\xfe"), len(raw) >= 4 && raw[1] == 0 && raw[3] == 0 && raw[0]|raw[2] < utf8.RuneSelf:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case strings.HasPrefix(raw, "\xfe\xff"), len(raw) >= 4 && raw[0] == 0 && raw[2] == 0 && raw[1]|raw[3] < utf8.RuneSelf:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return nil
}

// fromUTF16 converts well-formed UTF-16 that has no NUL character.
func fromUTF16(raw string) (text string, ok bool) {
	wide := Wide(raw)
	if wide == nil {
		return "", false
	}
	text, _ = wide.NewDecoder().String(raw) // replaces what is malformed, which then does not convert back
	back, _ := wide.NewEncoder().String(text)
	return text, back == raw && !strings.Contains(text, "\x00")
}
