package legacy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"quorate/agent/identity"
	"quorate/cluster/raftstore"
	"quorate/internal/base/durable"
	"quorate/node/host/statedir"
)

// stagedName is the directory below keptName with the new files that are not in place yet.
const stagedName = "staged"

var (
	// oldNames are moved to keptName, in this order. ca.crt marks an unconverted directory, so it
	// is the last. node.json and the saved generations stay: the other workers are reading them.
	oldNames = []string{"raft", "node.key", "node.crt", identity.AuthorityName}
	// newNames are moved from stagedName to the state directory.
	newNames = []string{"raft", "node.key", "roster.json"}
)

// Open converts the state directory if 506b534 wrote it, or resumes an interrupted conversion. It
// returns the upgrade that remains to be completed, or nil if there is none.
func Open(dir string) (*Upgrade, error) {
	old, err := exists(filepath.Join(dir, identity.AuthorityName))
	if err != nil {
		return nil, err
	}
	if old {
		for _, step := range steps(dir) {
			if err := step(); err != nil {
				return nil, fmt.Errorf("VRRP and health checks continue with the last configuration, but "+
					"converting state directory %s from release 0.6.0 failed: %w", dir, err)
			}
		}
	}
	return unfinished(dir)
}

// steps lists the conversion. After a crash the list is run again from its start, and each step
// skips what is already done.
func steps(dir string) []func() error {
	kept := filepath.Join(dir, keptName)
	staged := filepath.Join(kept, stagedName)
	list := []func() error{func() error { return stage(dir) }}
	for _, name := range newNames {
		list = append(list, func() error {
			// Once the staged file is gone, the file in the state directory is the new one.
			if waiting, err := exists(filepath.Join(staged, name)); !waiting || err != nil {
				return err
			}
			return move(dir, kept, name)
		}, func() error { return move(staged, dir, name) })
	}
	for _, name := range []string{"node.crt", identity.AuthorityName} {
		list = append(list, func() error { return move(dir, kept, name) })
	}
	return list
}

// stage writes all new files and publishes them as keptName with one rename.
func stage(dir string) (err error) {
	kept := filepath.Join(dir, keptName)
	if done, err := exists(filepath.Join(kept, stagedName)); done || err != nil {
		return err
	}
	b, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err != nil {
		return err
	}
	var id identity.Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return fmt.Errorf("node.json is damaged (%w): %s", err, statedir.JoinAnew(dir))
	}
	disk := raftstore.OpenDisk(filepath.Join(dir, "raft"), nil)
	store, err := disk.Load()
	if err = errors.Join(err, disk.Close()); err != nil {
		return err
	}
	if store.Self.ID != id.ID {
		return fmt.Errorf("the store belongs to member %d, but node.json names member %d: %s", store.Self.ID,
			id.ID, statedir.JoinAnew(dir))
	}
	seed, roster, err := convertStore(&store)
	if err != nil {
		return fmt.Errorf("%w: %s", err, statedir.JoinAnew(dir))
	}
	id.Key, id.Roster = seed.key(id.ID), roster
	if err := id.Check(); err != nil {
		return err
	}

	tmp := kept + ".new"
	if err := os.RemoveAll(tmp); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tmp) }() // nothing is left there after the rename
	if err := os.Mkdir(tmp, 0o700); err != nil {
		return err
	}
	if err := id.Write(filepath.Join(tmp, stagedName), func(dir string) error {
		return writeStore(dir, store)
	}); err != nil {
		return err
	}
	if _, err := id.Rekey(); err != nil {
		return err
	}
	if err := durable.ReplaceFile(filepath.Join(tmp, seedName), seed[:]); err != nil {
		return err
	}
	// An operator who went back to 506b534 may have left the files of an earlier attempt.
	if err := os.RemoveAll(kept); err != nil {
		return err
	}
	if err := os.Rename(tmp, kept); err != nil {
		return err
	}
	return syncDirs(dir)
}

// move durably moves a file or directory, if it exists.
func move(from, to, name string) error {
	if there, err := exists(filepath.Join(from, name)); !there || err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
		return err
	}
	return syncDirs(to, from)
}

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func syncDirs(dirs ...string) error {
	for _, dir := range dirs {
		d, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return err
		}
	}
	return nil
}
