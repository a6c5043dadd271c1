package hostconf

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"quorate/internal/base/durable"
	"quorate/node/host/statedir"
)

// RecordName is the file in a member's state directory that holds its Record.
const RecordName = "keepalived-file.json"

const recordVersion = 1

// Record is what a member knows of its keepalived.conf. The cluster worker can write it, so root must not open Path
// on its word.
type Record struct {
	Version  int    `json:"version"`
	Path     string `json:"path"`
	ConfigID string `json:"config_id"`
	// Applied is the File.Text whose edits have all reached the cluster.
	Applied string `json:"applied"`
	// Staged is a later one, whose edit waits for other directors or is a local change.
	Staged string `json:"staged,omitempty"`
	// Stamp is that of the last file that was applied or staged.
	Stamp Stamp `json:"stamp"`
	// Failure says why the last reload failed.
	Failure string `json:"failure,omitempty"`
}

// Read returns the record of a state directory, or nil if it has none.
func Read(stateDir string) (*Record, error) {
	text, err := statedir.ReadFile(stateDir, RecordName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := &Record{}
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err == nil && r.Version != recordVersion {
		err = fmt.Errorf("it has version %d, but this release reads version %d", r.Version, recordVersion)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", filepath.Join(stateDir, RecordName), err)
	}
	return r, nil
}

// Write saves the record for the user who owns the member's identity. The caller holds Lock.
func (r *Record) Write(stateDir string) error {
	r.Version = recordVersion
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := filepath.Join(stateDir, RecordName)
	if err := durable.ReplaceFile(path, text); err != nil {
		return err
	}
	identity, err := os.Lstat(filepath.Join(stateDir, "node.json"))
	if err != nil || os.Geteuid() != 0 {
		return nil //nolint:nilerr // clusterd hands over all files when it starts the worker
	}
	owner := identity.Sys().(*syscall.Stat_t)
	return os.Lchown(path, int(owner.Uid), int(owner.Gid))
}

// Lock excludes other writers of the record. It fails at once if there is one.
func Lock(stateDir string) (unlock func(), err error) {
	dir, err := os.Open(stateDir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another reload is running: %w", err), dir.Close())
	}
	return func() { _ = dir.Close() }, nil
}
