package conffile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/textfile"
)

// Source is a config.Source on this host's file system.
type Source struct{}

var _ config.Source = Source{}

// Open opens a file for reading. It refuses a named pipe, at which open(2) would wait for a writer.
// The pipe of a shell's <(command) has one.
func Open(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	var on unix.Statfs_t
	if st, err := f.Stat(); err == nil && st.Mode()&fs.ModeNamedPipe != 0 && unix.Statfs(path, &on) == nil &&
		on.Type != unix.PIPEFS_MAGIC {
		_ = f.Close()
		return nil, &fs.PathError{Op: "open", Path: path, Err: errors.New("is a named pipe")}
	}
	return f, nil
}

// ReadFile returns the contents of a file.
func (Source) ReadFile(path string) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if st.IsDir() {
		return nil, fmt.Errorf("read %s: is a directory", path)
	}
	b, err := ReadAll(f, st.Size())
	if errors.Is(err, config.ErrTooLarge) {
		err = fmt.Errorf("read %s: %w", path, err)
	}
	return b, err
}

// ReadAll reads a configuration file of about size bytes. It fails with config.ErrTooLarge instead of
// returning a part of the file.
func ReadAll(r io.Reader, size int64) ([]byte, error) {
	if size > config.MaxBytes {
		return nil, config.ErrTooLarge
	}
	b := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead)) // so that it need not grow
	if _, err := b.ReadFrom(io.LimitReader(r, config.MaxBytes+1)); err != nil {
		return nil, err
	}
	if b.Len() > config.MaxBytes {
		return nil, config.ErrTooLarge
	}
	return b.Bytes(), nil
}

// Glob returns the sorted paths that match. A wildcard does not match a leading dot. Directories
// are left out.
func (Source) Glob(pattern string) ([]string, error) {
	names, err := filepath.Glob(pattern)
	if err != nil {
		return nil, fmt.Errorf("pattern %q: %w", pattern, err)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(n string) bool {
		st, err := os.Stat(n)
		return hiddenByWildcard(pattern, n) || err == nil && st.IsDir()
	}), nil
}

// hiddenByWildcard reports whether a wildcard of the pattern matched a leading dot.
func hiddenByWildcard(pattern, path string) bool {
	ps, ns := strings.Split(filepath.Clean(pattern), "/"), strings.Split(path, "/")
	for i := range min(len(ps), len(ns)) {
		if strings.HasPrefix(ns[i], ".") && !strings.HasPrefix(ps[i], ".") {
			return true
		}
	}
	return false
}

// Mode returns the permissions of a file, for the finding about passwords that everybody can read.
func (Source) Mode(path string) (fs.FileMode, error) {
	st, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return st.Mode(), nil
}

var (
	_ config.Modes       = Source{}
	_ config.Environment = Source{}
)

// Env is the environment of this process, for ${_ENV NAME} in a file that this host alone
// runs. A configuration that is pushed is read without one.
func (Source) Env(name string) (string, bool) { return os.LookupEnv(name) }

// Key returns a key of auth_hmac from its file: what would stand in the configuration. Errors do
// not tell what is in the file.
func Key(path string) (string, error) {
	b, err := Source{}.ReadFile(path)
	if err != nil {
		return "", err
	}
	secret, err := config.HMACSecret(strings.TrimRight(textfile.Text(b), "\r\n"))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return secret, nil
}
