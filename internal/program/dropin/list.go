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
	// Placeholder says that the process is only the switch for a cluster member's VIPs.
	Placeholder bool `json:"placeholder,omitempty"`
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
func List(root string) []Note {
	return slices.DeleteFunc(notes(root), func(n Note) bool { return n.Placeholder })
}

// Placeholder returns the running keepalived on which a member's VIPs depend. Its PID is 0 if there is none.
func Placeholder(root, stateDir string) Note {
	for _, n := range notes(root) {
		if n.Placeholder && n.PIDFile == Follows(stateDir) {
			return n
		}
	}
	return Note{}
}

func notes(root string) (list []Note) {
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
