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

	"quorate/internal/pulse"
	"quorate/internal/userfile"
	"quorate/node/host/proc"
)

// instance is a vrrp_instance in keepalived.data.
type instance struct {
	name, state, iface string
	vrid               int
	vips               []netip.Addr
}

// dump has keepalived write keepalived.data, and returns its instances.
func (h *handover) dump(ctx context.Context) ([]instance, error) {
	k := h.keepalived
	dir := cmp.Or(proc.Getenv(k.PID, "TMPDIR"), "/tmp")
	before := dumpFiles(k.Root() + dir)
	if err := h.parent.Signal(syscall.SIGUSR1); err != nil {
		return nil, fmt.Errorf("cannot ask keepalived for its state: %w", err)
	}
	for pulse.Sleep(ctx, 20*time.Millisecond) {
		for path, changed := range dumpFiles(k.Root() + dir) {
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

// dumpFiles returns the modification times of the dumps in a directory. Their names may include the namespace and
// instance. Anybody can write to /tmp, so only root's files count.
func dumpFiles(dir string) map[string]time.Time {
	files := map[string]time.Time{}
	paths, _ := filepath.Glob(filepath.Join(dir, "keepalived*.data"))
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
