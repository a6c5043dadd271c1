package dropin

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
)

// WriteDump replaces one of keepalived's dump files atomically. It does not follow a symbolic link at path, and
// leaves a device such as /dev/null alone.
func WriteDump(path string, text []byte, mode os.FileMode) error {
	if st, err := os.Lstat(path); err == nil && st.Mode()&(os.ModeDevice|os.ModeDir) != 0 {
		return fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = cmp.Or(err, f.Chmod(mode)); err == nil {
		err = os.Rename(f.Name(), path)
	}
	// Readers wait for IN_CLOSE_WRITE, which carries the name that the file has when it is closed.
	if err = cmp.Or(err, f.Close()); err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}
