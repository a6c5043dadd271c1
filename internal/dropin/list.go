package dropin

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// noteName is the file in a run directory that has the daemon's Note.
const noteName = "daemon.json"

// Note is what a daemon that runs under the name keepalived says about itself.
type Note struct {
	ID        string `json:"id"`
	PID       int    `json:"pid"`
	PIDFile   string `json:"pid_file"`
	File      string `json:"file"`
	Namespace string `json:"namespace,omitempty"` // from -s or net_namespace
	RunDir    string `json:"run_dir"`
}

// Save writes the note into its run directory.
func (n Note) Save() error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(n.RunDir, noteName), text, 0o644)
}

// List returns the running daemons below root, which is RunRoot except in tests. The default daemon comes first.
func List(root string) (list []Note) {
	paths, _ := filepath.Glob(filepath.Join(root, "*", noteName))
	for _, path := range paths {
		var n Note
		if json.Unmarshal(readSmall(path), &n) != nil || n.PID == 0 || Running(n.PIDFile) != n.PID {
			continue
		}
		if n.ID == DefaultID {
			list = slices.Insert(list, 0, n)
		} else {
			list = append(list, n)
		}
	}
	return list
}
