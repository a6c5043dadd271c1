package stored

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"embed"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

//go:embed testdata/*.tar.gz
var archives embed.FS

// Archive is an unpacked copy of one commit's files, which the test may change.
type Archive struct {
	Schema6 bool // [EachSchema6] selects it
	Schema7 bool // [EachSchema7] selects it
	dir     string
}

// olderSchemas has the store schema version of the archives that predate version 9.
var olderSchemas = map[string]int{"c5548a8c": 5, "d3a4be17": 6, "25d85773": 6, "fa8ea598": 7}

// Each runs a subtest for every archive.
func Each(t *testing.T, test func(*testing.T, Archive)) { each(t, 0, test) }

// EachSchema6 is like Each, but leaves out c5548a8c, which has store schema version 5.
func EachSchema6(t *testing.T, test func(*testing.T, Archive)) { each(t, 6, test) }

// EachSchema7 is like Each, but leaves out the archives before fa8ea598.
func EachSchema7(t *testing.T, test func(*testing.T, Archive)) { each(t, 7, test) }

// EachSchema9 is like Each, but leaves out the archives before 0.10.0.
func EachSchema9(t *testing.T, test func(*testing.T, Archive)) { each(t, 9, test) }

func each(t *testing.T, minSchema int, test func(*testing.T, Archive)) {
	entries, err := archives.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		commit := strings.TrimSuffix(e.Name(), ".tar.gz")
		schema := cmp.Or(olderSchemas[commit], 9)
		a := Archive{Schema6: schema >= 6, Schema7: schema >= 7}
		if schema < minSchema {
			continue
		}
		t.Run(commit, func(t *testing.T) {
			a.dir = t.TempDir()
			if err := a.unpack("testdata/" + e.Name()); err != nil {
				t.Fatal(err)
			}
			test(t, a)
		})
	}
}

func (a Archive) unpack(name string) error {
	packed, err := archives.ReadFile(name)
	if err != nil {
		return err
	}
	plain, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	for r := tar.NewReader(plain); ; {
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
		case h.Typeflag == tar.TypeDir:
			err = os.MkdirAll(a.Path(h.Name), 0o700)
		default:
			b := make([]byte, h.Size)
			if _, err = io.ReadFull(r, b); err == nil {
				// Raft logs end in megabytes of zeros, which need not be written.
				err = errors.Join(os.WriteFile(a.Path(h.Name), bytes.TrimRight(b, "\x00"), 0o600),
					os.Truncate(a.Path(h.Name), h.Size))
			}
		}
		if err != nil {
			return err
		}
	}
}

// Path returns the location of a file or directory of the archive.
func (a Archive) Path(name string) string { return filepath.Join(a.dir, name) }

// Read returns the content of a file of the archive.
func (a Archive) Read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(a.Path(name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}
