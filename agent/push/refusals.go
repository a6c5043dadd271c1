package push

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"quorate/internal/base/durable"
)

const (
	refusalsName = "refusals.json" // in the state directory
	maxRefusals  = 100             // the oldest one is forgotten
)

// refusal is a file whose push was refused because another one took effect at the same time.
type refusal struct {
	File string `json:"file"` // see push.file
	Base int64  `json:"base"` // the newest generation that it is known to contain
}

// refusals keep a refused file refused when the same push is repeated, also after a restart.
type refusals struct {
	mu   sync.Mutex
	path string
	log  *slog.Logger
	list []refusal // the newest last
}

func (r *refusals) open(dir string, log *slog.Logger) {
	r.path, r.log = filepath.Join(dir, refusalsName), log
	b, err := os.ReadFile(r.path)
	if err == nil {
		err = json.Unmarshal(b, &r.list)
	}
	if err != nil && !os.IsNotExist(err) {
		log.Warn("cannot read the list of pushes that were refused because of a conflict. If such a push "+
			"is repeated, it may now succeed and overwrite someone else's changes",
			"error", err, "next", "run clusterctl diff FILE before a push")
	}
}

func (r *refusals) find(file string) (base int64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.index(file)
	if i < 0 {
		return 0, false
	}
	return r.list[i].Base, true
}

func (r *refusals) index(file string) int {
	return slices.IndexFunc(r.list, func(x refusal) bool { return x.File == file })
}

// add notes a refusal. An earlier one of the same file stays: it lacks what came since that one.
func (r *refusals) add(file string, base int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.index(file) >= 0 {
		return
	}
	r.list = append(r.list, refusal{File: file, Base: base})
	r.list = r.list[max(0, len(r.list)-maxRefusals):]
	r.save()
}

// settle forgets the refusal of a file that has taken effect.
func (r *refusals) settle(file string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.index(file); i >= 0 {
		r.list = slices.Delete(r.list, i, i+1)
		r.save()
	}
}

func (r *refusals) save() {
	text, _ := json.Marshal(r.list) // plain fields: it always has one
	if err := durable.ReplaceFile(r.path, append(text, '\n')); err != nil {
		r.log.Warn("cannot save the list of files that were refused for conflicting with another push. "+
			"After clusterd restarts, pushing such a file again may overwrite the other push's changes",
			"error", err, "next", "clusterctl status")
	}
}
