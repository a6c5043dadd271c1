package checkpoint

import (
	"path/filepath"

	"quorate/node"
	"quorate/node/host/supervisor"
)

// weightsName needs no boot ID: the worker keeps only the weights that the kernel's table still has.
const weightsName = "checker-weights.json"

// RecoverWeights reads the lowered weights that the previous checker worker has saved.
func RecoverWeights(dir string) (ev node.LoweredWeights, err error) {
	err = ReadJSON(filepath.Join(dir, weightsName), &ev.List)
	return ev, err
}

// SaveWeights replaces the saved weights.
func SaveWeights(dir string, a node.LoweredWeights) error {
	return supervisor.ReplaceJSON(filepath.Join(dir, weightsName), a.List)
}
