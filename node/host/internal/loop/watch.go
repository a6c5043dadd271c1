package loop

import (
	"context"
	"os"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/numbers"
)

// Task is a background job of which one instance runs at a time. The zero value is ready.
type Task struct{ cancel context.CancelFunc }

// Restart cancels the previous instance and returns the context for the next one.
func (t *Task) Restart(l *Loop) (ctx context.Context) {
	if t.cancel != nil {
		t.cancel()
	}
	ctx, t.cancel = context.WithCancel(l.ctx)
	return ctx
}

// TrackFiles follows track_file blocks. It applies init_file only the first time it sees a path,
// so that a value written since then survives a reload.
type TrackFiles struct {
	Adopted bool // a crashed worker has already initialised the first list
	Shared  bool // the daemon that this one replaces has initialised the files that exist
	seen    map[string]bool
}

// Follow posts the files' values to l until ctx ends.
func (f *TrackFiles) Follow(ctx context.Context, l *Loop, files []*config.TrackFile) {
	if len(files) > 0 {
		go numbers.Follow(ctx, files, f.fresh(files), l.cfg.Policy(), func(n node.FileNumber) { l.Post(n) },
			l.ErrorSink())
	}
}

func (f *TrackFiles) fresh(list []*config.TrackFile) (files []*config.TrackFile) {
	if f.seen == nil {
		f.seen = map[string]bool{}
	}
	for _, t := range list {
		_, missing := os.Lstat(t.File.V)
		if !f.seen[t.File.V] && !f.Adopted && (!f.Shared || missing != nil) {
			files = append(files, t)
		}
		f.seen[t.File.V] = true
	}
	f.Adopted = false
	return files
}
