package numbers

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Board is a directory in which one worker leaves a number, or another JSON value, for each of some names,
// for another one to read. A file needs no reader and no writer that lives, so that the last word counts.
type Board struct {
	Dir  string
	last chan map[string]any // the last word, until it is written
}

// NewBoard is the directory of that name in the run directory.
func NewBoard(runDir, name string) Board {
	return Board{Dir: filepath.Join(runDir, name), last: make(chan map[string]any, 1)}
}

// File is the file of a name.
func (b Board) File(name string) string { return filepath.Join(b.Dir, url.PathEscape(name)) }

// Put has numbers written, and those of all other names removed. Only one goroutine may call it; it
// does not wait.
func (b Board) Put(numbers map[string]int) {
	values := make(map[string]any, len(numbers))
	for name, n := range numbers {
		values[name] = n
	}
	b.PutValues(values)
}

// PutValues is Put for values of any type. The caller must not change them afterwards.
func (b Board) PutValues(values map[string]any) {
	select {
	case <-b.last:
	default:
	}
	b.last <- values
}

// Run writes until ctx ends.
func (b Board) Run(ctx context.Context, trouble func(error)) {
	var again <-chan time.Time
	var numbers map[string]any
	for {
		select {
		case <-ctx.Done():
			return
		case numbers = <-b.last:
		case <-again:
		}
		err := b.write(numbers)
		trouble(err)
		if again = nil; err != nil {
			again = time.After(time.Second)
		}
	}
}

func (b Board) write(numbers map[string]any) error {
	var errs []error
	names := map[string]bool{}
	for name, n := range numbers {
		path := b.File(name)
		names[filepath.Base(path)] = true
		errs = append(errs, supervisor.ReplaceJSON(path, n))
	}
	old, err := os.ReadDir(b.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		errs = append(errs, err)
	}
	for _, f := range old {
		if !names[f.Name()] {
			errs = append(errs, os.Remove(filepath.Join(b.Dir, f.Name())))
		}
	}
	return errors.Join(errs...)
}

// Follow tells what is there of some names, at once and on every change; 0 if there is nothing.
func (b Board) Follow(ctx context.Context, names []string, tell func(name string, n int),
	trouble func(string, error)) {
	var files []*config.TrackFile
	for _, name := range names {
		files = append(files, &config.TrackFile{Name: name,
			File: config.Value[string]{V: b.File(name), Set: true}})
	}
	Follow(ctx, files, nil, nil, func(n node.FileNumber) { tell(n.File, n.Number) }, trouble)
}

// Value reads the value of a name into v, and leaves v alone if there is none.
func (b Board) Value(name string, v any) error {
	data, err := os.ReadFile(b.File(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

// Watch calls look at once, after every change, and every second, until ctx ends.
func (b Board) Watch(ctx context.Context, look func()) {
	_ = os.MkdirAll(b.Dir, 0o700) // without it, the first value is noticed up to a second late
	watch(ctx, []string{b.Dir}, func() {}, look)
}
