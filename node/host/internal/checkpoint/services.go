package checkpoint

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// servicesFile is the checker worker's checkpoint: the services that it may have added to the kernel,
// and the failed checks.
type servicesFile struct {
	Boot     string         `json:"boot"`
	Services []ipvs.Key     `json:"services"`
	Down     []node.ProbeID `json:"down,omitempty"`
}

// ServicesPath returns the path of the checker worker's checkpoint.
func ServicesPath(dir string) string { return filepath.Join(dir, "checker-services.json") }

// RecoverServices reads the previous checker worker's checkpoint, if it is from this boot.
func RecoverServices(dir string) (node.RecoveredServices, error) {
	var f servicesFile
	if err := ReadJSON(ServicesPath(dir), &f); err != nil || f.Boot != supervisor.BootID() {
		return node.RecoveredServices{}, err
	}
	return node.RecoveredServices{Keys: f.Services, Down: f.Down}, nil
}

// SaveServices replaces the checker worker's checkpoint.
func SaveServices(dir string, a node.RememberServices) error {
	return supervisor.ReplaceJSON(ServicesPath(dir),
		servicesFile{Boot: supervisor.BootID(), Services: a.Keys, Down: a.Down})
}

// ReadJSON decodes a checkpoint file into v. A missing file leaves v unchanged and is not an error.
func ReadJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}
