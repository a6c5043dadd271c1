package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Kind is what a file is read as.
type Kind struct {
	Max int64 // bytes, in whole MiB
	// Piped accepts a named pipe that has a writer, see OpenPiped. It is not for a daemon, which must
	// not wait, nor for a file that is read twice.
	Piped bool
}

// The kinds of files. docs/reference/limits.md lists their limits.
var (
	// Credential is a passphrase, token, key, certificate or context that a command reads.
	Credential = Kind{Max: 1 << 20, Piped: true}
	// Setting is a small file that a daemon reads, such as the script policy or a webhook's file.
	Setting = Kind{Max: 1 << 20}
	// Scenario is a scenario of the simulator.
	Scenario = Kind{Max: 16 << 20, Piped: true}
	// Backup is a backup after decompression. A full store has 512 MiB, which JSON enlarges.
	Backup = Kind{Max: 2 << 30}
	// BackupRecord is one key of a backup, with its value of up to 16 MiB.
	BackupRecord = Kind{Max: 64 << 20}
)

// MaxWorkFactor limits the scrypt parameter of an encrypted file. The file states it, and age would
// otherwise take up to 4 GiB of memory before it knows whether the passphrase is right. This allows 1 GiB.
const MaxWorkFactor = 20

// TooLargeError says that a file exceeds its limit.
type TooLargeError struct{ Max int64 }

func (e TooLargeError) Error() string {
	return fmt.Sprintf("larger than the limit of %d MiB; check that this is the right file", e.Max>>20)
}

// Read returns the contents of a file. Its errors name the path.
func (k Kind) Read(path string) ([]byte, error) {
	var f *os.File
	var err error
	if k.Piped {
		f, err = OpenPiped(path, nil)
	} else {
		f, err = Open(path)
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b, err := k.ReadAll(f, st.Size())
	if errors.As(err, new(TooLargeError)) {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return b, err
}

// ReadAll returns the contents of r, which has at least size bytes.
func (k Kind) ReadAll(r io.Reader, size int64) ([]byte, error) {
	if size > k.Max {
		return nil, TooLargeError{k.Max}
	}
	b := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead)) // so that it need not grow
	if _, err := b.ReadFrom(k.Limit(r)); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// Limit returns a reader that fails with a TooLargeError if r has more than k.Max bytes.
func (k Kind) Limit(r io.Reader) *Reader { return &Reader{r: r, max: k.Max} }

// Reader is the result of Kind.Limit.
type Reader struct {
	r         io.Reader
	max, read int64
}

// Restart counts from zero again, for a limit that applies to each record of a stream.
func (r *Reader) Restart() { r.read = 0 }

func (r *Reader) Read(p []byte) (int, error) {
	if r.read > r.max {
		return 0, TooLargeError{r.max}
	}
	n, err := r.r.Read(p[:min(int64(len(p)), r.max-r.read+1)])
	if r.read += int64(n); r.read > r.max {
		return n, TooLargeError{r.max}
	}
	return n, err
}
