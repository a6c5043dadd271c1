package checkpoint

import (
	"path/filepath"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/supervisor"
)

const pathName = "checker-path.json"

// pathFile is the checkpoint of the data-path checks.
type pathFile struct {
	Boot string `json:"boot"`
	pathcheck.Memory
}

// RecoverPath reads what the previous checker worker has seen working, if that was in this boot.
func RecoverPath(dir string) (pathcheck.Memory, error) {
	var f pathFile
	if err := ReadJSON(filepath.Join(dir, pathName), &f); err != nil || f.Boot != supervisor.BootID() {
		return pathcheck.Memory{}, err
	}
	return f.Memory, nil
}

// SavePath replaces that checkpoint.
func SavePath(dir string, m pathcheck.Memory) error {
	return supervisor.ReplaceJSON(filepath.Join(dir, pathName), pathFile{supervisor.BootID(), m})
}
