package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
)

// Version is the format version that this release writes, and the highest that it reads. It is the
// field "version" in node.json, in roster.json and in the header of a saved generation. A file
// without the field has version 1.
//
// The version in node.json also covers the files that have no room for a field of their own, such
// as JSON arrays. A release that changes one of them incompatibly must raise it first.
const Version = 1

// ErrNewer is in the error for a file that a newer release wrote. Such a file is not damaged, and
// must not be repaired or overwritten.
var ErrNewer = errors.New("was written by a newer release")

// CheckVersion refuses a JSON object whose version is higher than Version. Any other fault is left
// to the caller's parser.
func CheckVersion(path string, object []byte) error {
	var head struct {
		Version uint64 `json:"version"`
	}
	_ = json.Unmarshal(object, &head)
	if head.Version > Version {
		return fmt.Errorf("%s %w (format version %d; this release reads up to %d): install the newer "+
			"release again", path, ErrNewer, head.Version, Version)
	}
	return nil
}

// CheckFormat refuses a state directory that a newer release wrote. Call it before writing there.
func CheckFormat(dir string) error {
	for _, name := range []string{"node.json", "node.json" + SpareSuffix, "roster.json"} {
		b, _ := ReadFile(dir, name) // the file's reader reports a missing or unreadable file
		if err := CheckVersion(filepath.Join(dir, name), b); err != nil {
			return err
		}
	}
	return nil
}
