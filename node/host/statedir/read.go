package statedir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// maxFile is more than any file of ours has.
const maxFile = 256 << 20

// ReadFile reads a file below the state directory for root. The worker that writes it may be in the
// hands of an intruder: no link leads out of the directory, and nothing is read that is no file.
func ReadFile(dir, name string) ([]byte, error) {
	whole := func(err error) error {
		var in *fs.PathError
		if errors.As(err, &in) {
			in.Op, in.Path = "open", filepath.Join(dir, name)
		}
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	f, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // a pipe would wait for a writer
	if err != nil {
		return nil, whole(err)
	}
	defer func() { _ = f.Close() }()
	st, err := f.Stat()
	if err != nil {
		return nil, whole(err)
	}
	if !st.Mode().IsRegular() || st.Size() > maxFile {
		return nil, fmt.Errorf("%s is not a regular file, or is larger than %d bytes",
			filepath.Join(dir, name), maxFile)
	}
	b := make([]byte, st.Size())
	n, err := io.ReadFull(f, b)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		err = nil // it has become shorter
	}
	return b[:n], err
}
