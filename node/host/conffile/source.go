package conffile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorate/config"
	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
)

// Source is a config.Source on this host's file system.
type Source struct{}

var _ config.Source = Source{}

// Open opens a file for reading. It refuses a named pipe, at which open(2) would wait for a writer.
// The pipe of a shell's <(command) has one.
func Open(path string) (*os.File, error) { return userfile.Open(path) }

var configuration = userfile.Kind{Max: config.MaxBytes}

// ReadFile returns the contents of a file.
func (Source) ReadFile(path string) ([]byte, error) {
	b, err := configuration.Read(path)
	if errors.As(err, new(userfile.TooLargeError)) {
		err = fmt.Errorf("read %s: %w", path, config.ErrTooLarge)
	}
	return b, err
}

// ReadAll reads a configuration file of about size bytes. It fails with config.ErrTooLarge instead of
// returning a part of the file.
func ReadAll(r io.Reader, size int64) ([]byte, error) {
	b, err := configuration.ReadAll(r, size)
	if errors.As(err, new(userfile.TooLargeError)) {
		err = config.ErrTooLarge
	}
	return b, err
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
	b, err := userfile.Setting.Read(path)
	if err != nil {
		return "", err
	}
	secret, err := config.HMACSecret(strings.TrimRight(textfile.Text(b), "\r\n"))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return secret, nil
}
