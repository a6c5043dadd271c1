package console

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ReplaceFile writes a file so that a reader, or a power failure, sees the old text or the new one.
// A symbolic link stays one.
func ReplaceFile(name, text string) error {
	target, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	st, err := os.Stat(target)
	if err != nil {
		return err
	}
	return writeBeside(target, text, st.Mode().Perm(), os.Rename)
}

// CreateFile is like ReplaceFile for a new file that only its owner can read. If the name is taken, the
// error wraps fs.ErrExist.
func CreateFile(name, text string) error {
	return writeBeside(name, text, 0o600, func(written, name string) error {
		if os.Link(written, name) == nil {
			return os.Remove(written)
		}
		// The name is taken, or the file system has no hard links.
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(f.Close(), os.Rename(written, name))
	})
}

// writeBeside writes a temporary file in the directory of name, and calls install once it is complete.
func writeBeside(name, text string, mode fs.FileMode, install func(written, name string) error) (err error) {
	f, err := os.CreateTemp(filepath.Dir(name), ".replace-*")
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	_, werr := io.WriteString(f, text)
	if err := errors.Join(werr, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return install(f.Name(), name)
}
