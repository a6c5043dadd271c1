package source

import (
	"errors"
	"unsafe"

	"quorate/internal/textfile"
)

// MaxBytes limits the size of a configuration, with all of its includes. That is room for about
// 60,000 services that each have four real servers with HTTP checks.
const MaxBytes = 64 << 20

// ErrTooLarge is what a Source wraps when it refuses to read a file because of MaxBytes.
var ErrTooLarge = errors.New("larger than the limit of 64 MiB")

// Source supplies files to the parser. Relative paths are already joined to the directory of the
// including file.
type Source interface {
	// ReadFile returns bytes that the caller may keep. They must never change.
	ReadFile(path string) ([]byte, error)
	// Glob returns the sorted paths that match an include pattern. Braces are already expanded.
	Glob(pattern string) ([]string, error)
}

// Stored marks a Source whose files were accepted earlier, possibly by an older release. A lone CR
// in such a file stays white space, as in keepalived, so that an upgrade does not change what the
// file means. Files is treated in the same way.
type Stored interface{ Stored() }

// Environment is a Source that also supplies environment variables, for ${_ENV NAME}. A pushed bundle
// has none.
type Environment interface {
	Env(name string) (value string, ok bool)
}

// NotHere is the error of Glob for a pattern that refers to another host, if no copy is available.
type NotHere struct{ Why, Hint string }

func (e NotHere) Error() string { return e.Why }

// ReadText returns a file as UTF-8, and the conversions that it applied. An ordinary file is not
// copied, because it may have megabytes and a Source never changes its bytes.
func ReadText(src Source, name string) (text string, form textfile.Form, err error) {
	var raw string
	_, stored := src.(Stored)
	if f, ok := src.(Files); ok {
		stored = true
		raw, err = f.text(name)
	} else {
		var data []byte
		data, err = src.ReadFile(name)
		raw = unsafe.String(unsafe.SliceData(data), len(data))
	}
	if text, form = textfile.Decode(raw); stored && form == textfile.CR {
		return raw, 0, err
	}
	return text, form, err
}
