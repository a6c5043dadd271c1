package statedir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"quorate/internal/base/nowait"
)

// ConversionName is the file that holds a Conversion.
const ConversionName = "converting.json"

// Conversion is the replacement of a running keepalived by this member, from its start until the takeover.
type Conversion struct {
	Joins bool `json:"joins"` // the command is join, not init
	// WillFollow says that keepalived is clusterd under that name, on which the member will depend.
	WillFollow bool `json:"will_follow"`
	Begun      bool `json:"begun"`
	// Leaves says that the direction is the reverse: keepalived has replaced this member, which only votes.
	Leaves bool `json:"leaves,omitempty"`
}

// BeginConversion records c for the workers, which need not run as root.
func BeginConversion(dir string, c Conversion) error {
	c.Begun = true
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir) // see ReadFile
	if err != nil {
		return err
	}
	_ = root.Remove(ConversionName)
	f, err := root.OpenFile(ConversionName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		_, err = f.Write(text)
		err = errors.Join(err, f.Chmod(0o644), f.Close())
	}
	return errors.Join(err, root.Close())
}

// EndConversion deletes the record, if there is one.
func EndConversion(dir string) { _ = os.Remove(filepath.Join(dir, ConversionName)) }

// Unfinished returns the conversion that is running or has failed. Without one, it returns the zero value.
func Unfinished(dir string) (c Conversion) {
	if nowait.Missing(filepath.Join(dir, ConversionName)) { // the cluster worker asks every second
		return c
	}
	if text, err := ReadFile(dir, ConversionName); err != nil || json.Unmarshal(text, &c) != nil {
		return Conversion{}
	}
	return c
}
