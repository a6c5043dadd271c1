package takeovercmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"quorate/internal/base/pulse"
	"quorate/internal/base/userfile"
	"quorate/internal/program/hostconf"
	"quorate/node/host/proc"
)

// running returns the instances that keepalived runs. The dump of a clusterd under that name has few
// settings, but that daemon keeps the files that it has loaded.
func (h *handover) running(ctx context.Context) ([]*instance, error) {
	list, err := h.dump(ctx)
	if _, standsIn := noteOf(h.keepalived.PID); err != nil || !standsIn {
		return list, err
	}
	cfg, err := standInConfig(h.keepalived.PID)
	if err != nil {
		return nil, err
	}
	loaded := routersOf(cfg)
	for _, i := range list {
		at := slices.IndexFunc(loaded, func(r *router) bool { return r.name == i.name })
		if at < 0 {
			return nil, fmt.Errorf("keepalived is still reloading %s", i.name)
		}
		loaded[at].source, i.router = i.source, loaded[at]
	}
	return list, nil
}

// dump has keepalived write keepalived.data, and returns its instances.
func (h *handover) dump(ctx context.Context) ([]*instance, error) {
	k := h.keepalived
	dir := cmp.Or(proc.Getenv(k.PID, "TMPDIR"), "/tmp")
	patterns := []string{filepath.Join(dir, "keepalived*.data")}
	if dir != "/tmp" { // keepalived 2.1 ignores TMPDIR
		patterns = append(patterns, "/tmp/keepalived*.data")
	}
	if named := dumpName(k, dir); named != "" {
		patterns = append(patterns, strings.TrimSuffix(named, filepath.Ext(named))+"*")
	}
	before := dumpFiles(k.Root(), patterns)
	read := func() []*instance {
		for path, changed := range dumpFiles(k.Root(), patterns) {
			if changed.Equal(before[path]) || k.HasOpen(strings.TrimPrefix(path, k.Root())) {
				continue
			}
			text, err := userfile.Kind{Max: 1 << 30}.Read(path)
			if list := parseDump(string(text)); err == nil && len(list) > 0 {
				return list
			}
		}
		return nil
	}
	list, err := awaitDump(ctx, time.Second, func() error { return h.parent.Signal(syscall.SIGUSR1) }, read)
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot ask keepalived for its state: %w", err)
	case list == nil:
		return nil, fmt.Errorf("keepalived did not write its instances to %s after SIGUSR1",
			filepath.Join(dir, "keepalived.data"))
	}
	return list, nil
}

// awaitDump asks until a dump can be read, and returns nil if ctx ends first. A request that meets a reload may
// yield no usable dump. The pause doubles, because a large dump must not be overwritten before it is complete.
func awaitDump(ctx context.Context, pause time.Duration, ask func() error,
	read func() []*instance) ([]*instance, error) {
	for askAt := time.Now(); ; {
		if !time.Now().Before(askAt) {
			if err := ask(); err != nil {
				return nil, err
			}
			askAt, pause = time.Now().Add(pause), 2*pause
		}
		if !pulse.Sleep(ctx, 20*time.Millisecond) {
			return nil, nil
		}
		if list := read(); list != nil {
			return list, nil
		}
	}
}

// dumpName returns the path that state_dump_file gives, or "". It may name a directory, a file in dir, or
// both.
func dumpName(k proc.Keepalived, dir string) string {
	f, _ := hostconf.LoadWith(k, k.Root(), k.File, k.ConfigID)
	for line := range strings.Lines(f.Text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "state_dump_file" {
			name := strings.Trim(words[1], `"`)
			if strings.HasSuffix(name, "/") {
				name += "keepalived.data"
			}
			if !filepath.IsAbs(name) {
				name = filepath.Join(dir, name)
			}
			return name
		}
	}
	return ""
}

// dumpFiles returns the modification times of the files below root that match a pattern. A dump's name may
// include the namespace and instance. Anybody can write to /tmp, so only root's files count.
func dumpFiles(root string, patterns []string) map[string]time.Time {
	files := map[string]time.Time{}
	var paths []string
	for _, pattern := range patterns {
		found, _ := filepath.Glob(root + pattern)
		paths = append(paths, found...)
	}
	for _, path := range paths {
		if st, err := os.Lstat(path); err == nil && st.Mode().IsRegular() && st.Sys().(*syscall.Stat_t).Uid == 0 {
			files[path] = st.ModTime()
		}
	}
	return files
}
