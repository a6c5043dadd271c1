package checkpoint

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/cluster/holder"
	"quorate/node/host/supervisor"
)

// leaseFile holds the leases of the vrrp worker, in one line: a checksum and JSON. It is overwritten in
// place, because the worker must wait for the write, and a rename can block on a busy disk.
type leaseFile struct {
	path string
	file *os.File // nil until the first write
}

// leaseSum also covers the boot ID, because a lease ends at an instant of the monotonic clock.
func leaseSum(text string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(supervisor.BootID()+text)))
}

// read returns no leases if the file is missing, torn or from an earlier boot.
func (f *leaseFile) read() (h holder.Holding) {
	b, _ := os.ReadFile(f.path)
	line, _, _ := strings.Cut(string(b), "\n")
	sum, text, _ := strings.Cut(line, " ")
	if sum != leaseSum(text) || json.Unmarshal([]byte(text), &h) != nil {
		return holder.Holding{}
	}
	return h
}

func (f *leaseFile) write(h holder.Holding) error {
	text, err := json.Marshal(h)
	if err == nil && f.file == nil {
		f.file, err = os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE, 0o600)
	}
	if err == nil {
		_, err = f.file.WriteAt(fmt.Appendf(nil, "%s %s\n", leaseSum(string(text)), text), 0)
	}
	return err
}

// SaveLeases performs a node.RememberLeases action.
func (c *VIPs) SaveLeases(h holder.Holding) error {
	err := c.leases.write(h)
	if err != nil {
		_ = os.Truncate(c.leases.path, 0) // the file may name a lease that is about to be given up
	}
	return err
}

// LeasedUntil returns the end of the leases that the vrrp worker of a run directory has saved, or 0.
func LeasedUntil(dir string) time.Duration {
	f := leaseFile{path: leasePath(dir)}
	if h := f.read(); len(h.Names) > 0 {
		return h.Until
	}
	return 0
}

func leasePath(dir string) string { return filepath.Join(dir, "vrrp-leases") }
