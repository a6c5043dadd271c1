package takeovercmd

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorate/internal/base/pulse"
	"quorate/internal/base/userfile"
	"quorate/internal/program/hostconf"
	"quorate/node/host/proc"
)

// instance is a vrrp_instance in keepalived.data.
type instance struct {
	name, state, iface string
	vrid               int
	vips               []netip.Addr
	master             netip.Addr // that a backup has heard
	unauthenticated    bool
}

// dump has keepalived write keepalived.data, and returns its instances.
func (h *handover) dump(ctx context.Context) ([]instance, error) {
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
	if err := h.parent.Signal(syscall.SIGUSR1); err != nil {
		return nil, fmt.Errorf("cannot ask keepalived for its state: %w", err)
	}
	for pulse.Sleep(ctx, 20*time.Millisecond) {
		for path, changed := range dumpFiles(k.Root(), patterns) {
			if changed.Equal(before[path]) || k.HasOpen(strings.TrimPrefix(path, k.Root())) {
				continue
			}
			text, err := userfile.Kind{Max: 1 << 30}.Read(path)
			if list := parseDump(string(text)); err == nil && len(list) > 0 {
				return list, nil
			}
		}
	}
	return nil, fmt.Errorf("keepalived did not write its instances to %s after SIGUSR1",
		filepath.Join(dir, "keepalived.data"))
}

// dumpName returns the path that state_dump_file gives, or "". It may name a directory, a file in dir, or both.
func dumpName(k proc.Keepalived, dir string) string {
	f, _ := hostconf.Load(k.Root(), k.File, k.ConfigID)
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

// dumpFiles returns the modification times of the files below root that match a pattern. A dump's name may include
// the namespace and instance. Anybody can write to /tmp, so only root's files count.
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

func parseDump(text string) (list []instance) {
	var i *instance
	inVIPs := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		key, value, _ := strings.Cut(line, " = ")
		if vip := leadingAddr(line); inVIPs && vip.IsValid() {
			i.vips = append(i.vips, vip)
			continue
		}
		inVIPs = i != nil && strings.HasPrefix(line, "Virtual IP")
		switch {
		case key == "VRRP Instance":
			list = append(list, instance{name: value})
			i = &list[len(list)-1]
		case strings.HasPrefix(line, "------<"): // later sections have states and interfaces too
			i = nil
		case i == nil:
		case key == "State" && i.state == "":
			i.state, _, _ = strings.Cut(value, " ")
		case key == "Interface" && i.iface == "": // "eth0" or "vrrp.5, vmac on eth0, xmit base i/f"
			value = strings.TrimSuffix(value, ", xmit base i/f")
			i.iface = value[strings.LastIndexByte(value, ' ')+1:]
		case key == "Master router":
			if a := leadingAddr(value); !a.IsUnspecified() {
				i.master = a
			}
		case key == "Authentication type":
			i.unauthenticated = value == "none"
		case key == "Virtual Router ID":
			i.vrid, _ = strconv.Atoi(value)
		}
	}
	return list
}

// leadingAddr returns the address at the start of a text such as "192.0.2.1/24 dev eth0".
func leadingAddr(text string) netip.Addr {
	if end := strings.IndexAny(text, "/ "); end >= 0 {
		text = text[:end]
	}
	a, _ := netip.ParseAddr(text)
	return a
}
