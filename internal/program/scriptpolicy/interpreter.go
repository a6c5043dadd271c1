package scriptpolicy

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// writtenFor reports whether a script is in the interpreter's language. Another interpreter would
// quote the script, which may hold secrets, in its error messages.
func writtenFor(interpreter, script string) bool {
	line, err := hashBang(script)
	if errors.Is(err, fs.ErrNotExist) {
		return true // reported when the script is started
	}
	language := func(program string) string {
		if program = filepath.Base(program); shells.MatchString(program) {
			return "sh"
		}
		return strings.TrimRight(program, "0123456789.")
	}
	if len(line) > 0 && filepath.Base(line[0]) == "env" {
		line = slices.DeleteFunc(line[1:],
			func(w string) bool { return w[0] == '-' || strings.Contains(w, "=") })
	} else if len(line) == 0 {
		line = []string{"sh"} // the default for a script without #!
	}
	return err == nil && len(line) > 0 && language(line[0]) == language(interpreter)
}

// Interpreter returns the program in a script's #! line, and whether that program is missing.
func Interpreter(path string) (program string, lacks bool) {
	line, _ := hashBang(path)
	if len(line) == 0 {
		return "", false
	}
	if !filepath.IsAbs(line[0]) {
		return line[0], true
	}
	_, err := os.Stat(line[0])
	return line[0], err != nil
}

// hashBang returns the words of a file's #! line; none if it has no such line.
func hashBang(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, 256) // BINPRM_BUF_SIZE
	n, _ := io.ReadFull(f, head)
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	rest, is := strings.CutPrefix(line, "#!")
	if !is {
		return nil, nil
	}
	return strings.FieldsFunc(rest, func(r rune) bool { return r == ' ' || r == '\t' }), nil
}
