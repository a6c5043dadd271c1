package statedir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// SpareSuffix ends the name of the second copy of a file that a director needs in order to serve.
const SpareSuffix = ".spare"

// Spared is a file below the state directory that may have a spare copy.
type Spared struct {
	Dir, Name string
	Check     func([]byte) error // reports whether the content is intact
}

func (f Spared) readCopy(suffix string) ([]byte, error) {
	b, err := ReadFile(f.Dir, f.Name+suffix)
	if err == nil {
		err = f.Check(b)
	}
	return b, err
}

// Read returns the content of the file, or of its spare copy if only that is intact. If neither is,
// it returns what ReadFile returns, and the caller's parser reports the damage.
func (f Spared) Read() ([]byte, error) {
	b, err := ReadFile(f.Dir, f.Name)
	if err != nil || f.Check(b) != nil {
		if spare, err := f.readCopy(SpareSuffix); err == nil {
			return spare, nil
		}
	}
	return b, err
}

// Repair restores a damaged or missing file from its spare copy, or else brings the spare copy up to
// date. It returns a sentence for the operator if the file was damaged and its copy intact.
func (f Spared) Repair(write func(path string, b []byte) error) (report string) {
	path := filepath.Join(f.Dir, f.Name)
	b, damage := f.readCopy("")
	spare, spareErr := f.readCopy(SpareSuffix)
	if damage == nil && !bytes.Equal(b, spare) {
		WriteSpare(path, b, write)
	}
	if damage == nil || spareErr != nil {
		return ""
	}
	report = fmt.Sprintf("%s was damaged (%v)", path, damage)
	if errors.Is(damage, fs.ErrNotExist) {
		report = path + " was missing"
	}
	if err := write(path, spare); err != nil {
		return fmt.Sprintf("%s, and rewriting it failed (%v). clusterd is using the intact spare copy. "+
			"Repair the disk and restart clusterd", report, err)
	}
	return report + " and has been restored from its spare copy; check the disk with dmesg"
}

// WriteSpare writes the spare copy of a file. A failure is not an error, because the file itself is
// safe, but it must not leave an outdated copy behind.
func WriteSpare(path string, b []byte, write func(path string, b []byte) error) {
	if write(path+SpareSuffix, b) != nil {
		_ = os.Remove(path + SpareSuffix)
	}
}
