package checkpoint

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// programmedName is an empty file that exists while the checker worker has its services in the kernel.
const programmedName = "ipvs-programmed"

// SetProgrammed records whether the checker worker's services are in the kernel.
func SetProgrammed(runDir string, programmed bool) error {
	path := filepath.Join(runDir, programmedName)
	if programmed {
		return os.WriteFile(path, nil, 0o644)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Programmed reports what SetProgrammed has recorded.
func Programmed(runDir string) bool {
	_, err := os.Stat(filepath.Join(runDir, programmedName))
	return err == nil
}
