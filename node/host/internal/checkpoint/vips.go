package checkpoint

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"quorate/internal/base/nowait"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// VIPs is the vrrp worker's checkpoint: the addresses it holds (vrrp-held.json) and when it was last
// alive (vrrp-alive: Recovered.Alive and Due, eight bytes each). The boot ID covers run directories that survive a reboot.
type VIPs struct {
	dir      string
	alive    *os.File
	fd       int // of alive
	leases   leaseFile
	dirty    bool
	moves    uint64 // node.Elector.Moves, as last seen
	beaten   time.Duration
	holding  bool // the last list was not empty
	listedAt time.Duration
	listCost time.Duration
	table    atomic.Pointer[string]                   // the no_accept table, saved with the list
	left     string                                   // the previous worker's table
	signed   atomic.Pointer[map[string]time.Duration] // node.Recovered.Signed, saved with the list
	backups  atomic.Pointer[[]string]                 // node.Recovered.Backups, likewise
	scripts  atomic.Pointer[map[string]bool]          // node.Recovered.Scripts, likewise
	vmacs    atomic.Pointer[[]node.VMAC]              // node.Recovered.VMACs, likewise
	sysctls  atomic.Pointer[[]Sysctl]                 // likewise
}

// Sysctl is a setting of an interface that the worker has changed, and restores when it stops.
type Sysctl struct {
	Path   string `json:"path"`
	Before string `json:"before"`
	Set    string `json:"set"`
}

const beatSize = 8 // bytes of an instant

func alivePath(dir string) string { return filepath.Join(dir, "vrrp-alive") }

// beatEvery limits the rate of heartbeat writes, which would otherwise cost more than thousands of
// adverts a second.
const beatEvery = 2 * time.Millisecond

type heldFile struct {
	Boot    string                   `json:"boot"`
	Held    []node.Held              `json:"held"`
	Table   string                   `json:"firewall,omitempty"` // nftables table
	Signed  map[string]time.Duration `json:"signed,omitempty"`
	Backups []string                 `json:"backups,omitempty"`
	Scripts map[string]bool          `json:"scripts,omitempty"`
	VMACs   []node.VMAC              `json:"vmacs,omitempty"`
	Sysctls []Sysctl                 `json:"sysctls,omitempty"`
}

// Open opens the checkpoint in a run directory.
func Open(dir string) (*VIPs, error) {
	_ = os.MkdirAll(dir, 0o755) // a deleted run directory must not prevent every later start
	f, err := os.OpenFile(alivePath(dir), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("checkpoint of held VIPs: %w", err)
	}
	return &VIPs{dir: dir, alive: f, fd: int(f.Fd()), leases: leaseFile{path: leasePath(dir)}}, nil
}

// Load opens and reads the checkpoint of a dead worker.
func Load(dir string) (*VIPs, node.Recovered, error) {
	c, err := Open(dir)
	if err != nil {
		return nil, node.Recovered{}, err
	}
	found, err := c.Recover()
	if err != nil {
		c.Close()
	}
	return c, found, err
}

// Recover reads the previous worker's checkpoint. If it is missing or unreadable, the worker can
// still start and elect as after a boot.
func (c *VIPs) Recover() (node.Recovered, error) {
	var none node.Recovered
	b, err := os.ReadFile(c.path())
	if errors.Is(err, os.ErrNotExist) {
		return none, nil
	}
	if err != nil {
		return none, err
	}
	var h heldFile
	if err := json.Unmarshal(b, &h); err != nil {
		return none, fmt.Errorf("%s: %w", c.path(), err)
	}
	if h.Boot != supervisor.BootID() {
		return none, nil // addresses do not outlive their kernel
	}
	c.left = h.Table
	c.signed.Store(&h.Signed)
	c.vmacs.Store(&h.VMACs)
	c.sysctls.Store(&h.Sysctls)
	found := node.Recovered{Held: h.Held, Signed: h.Signed, Leases: c.leases.read(), VMACs: h.VMACs}
	found.HadBackups = len(h.Backups) > 0 && supervisor.Inherits() != supervisor.InheritNothing
	if supervisor.AfterUpgrade() { // after any other gap, the scripts may have missed a change
		found.Backups = h.Backups
	}
	if supervisor.AfterUpgrade() || len(h.Held) > 0 { // otherwise there is no heartbeat to tell their age
		found.Scripts = h.Scripts
	}
	var at [2 * beatSize]byte // what is missing is 0: it died before its first heartbeat, or is an older release
	_, _ = c.alive.ReadAt(at[:], 0)
	found.Alive = time.Duration(binary.LittleEndian.Uint64(at[:]))
	found.Due = time.Duration(binary.LittleEndian.Uint64(at[beatSize:]))
	return found, nil
}

// beat records that the worker is alive, with one write to the page cache.
func (c *VIPs) beat(now time.Duration, e *node.Elector) {
	if now-c.beaten < beatEvery {
		return
	}
	c.beaten = now
	var at [2 * beatSize]byte
	due, _ := e.Deadline()
	binary.LittleEndian.PutUint64(at[:], uint64(now))
	binary.LittleEndian.PutUint64(at[beatSize:], uint64(due))
	_, _ = nowait.WriteStart(c.fd, at[:]) // a stale heartbeat only causes an election
}

// Save replaces the list of held addresses. It may be called from another goroutine.
func (c *VIPs) Save(held []node.Held) error {
	f := heldFile{Boot: supervisor.BootID(), Held: held, Sysctls: c.Sysctls()}
	if name := c.table.Load(); name != nil {
		f.Table = *name
	}
	if signed := c.signed.Load(); signed != nil {
		f.Signed = *signed
	}
	if backups := c.backups.Load(); backups != nil {
		f.Backups = *backups
	}
	if scripts := c.scripts.Load(); scripts != nil {
		f.Scripts = *scripts
	}
	if vmacs := c.vmacs.Load(); vmacs != nil {
		f.VMACs = *vmacs
	}
	return supervisor.ReplaceJSON(c.path(), f)
}

func (c *VIPs) path() string { return filepath.Join(c.dir, "vrrp-held.json") }

// Close leaves the files in place.
func (c *VIPs) Close() {
	_ = c.alive.Close()
	_ = c.leases.file.Close() // it may be nil
}

// SetTable records the name of the no_accept table. The first call returns the previous worker's.
func (c *VIPs) SetTable(name string) (previous string) {
	previous, c.left = c.left, ""
	c.table.Store(&name)
	return previous
}

// SetVMACs records the virtual interfaces.
func (c *VIPs) SetVMACs(list []node.VMAC) {
	c.vmacs.Store(&list)
	c.dirty = true
}

// Sysctls returns what SetSysctls has recorded, in this worker or the previous one.
func (c *VIPs) Sysctls() []Sysctl {
	if list := c.sysctls.Load(); list != nil {
		return *list
	}
	return nil
}

// SetSysctls records the changed sysctls. The list must not be modified afterwards.
func (c *VIPs) SetSysctls(list []Sysctl) {
	c.sysctls.Store(&list)
	c.dirty = true
}

// MarkDirty records that the held addresses have changed.
func (c *VIPs) MarkDirty() { c.dirty = true }

// Dirty reports whether Update has yet to return the latest change.
func (c *VIPs) Dirty() bool { return c.dirty }

// Update follows every step of the machine. It writes the heartbeat, and returns the held addresses
// if they need saving. Listing thousands of addresses is slow, so it takes at most a tenth of the time.
func (c *VIPs) Update(e *node.Elector) (held []node.Held, changed bool) {
	if n := e.Moves(); n != c.moves {
		c.moves, c.dirty = n, true
	}
	if !c.holding && !c.dirty {
		return nil, false // the heartbeat only matters with addresses to adopt
	}
	now := clock.Instant()
	c.beat(now, e)
	if !c.dirty || now-c.listedAt < 10*c.listCost {
		return nil, false
	}
	held, signed, backups, scripts := e.Held(), e.Signed(), e.Backups(), e.Scripts()
	c.scripts.Store(&scripts)
	c.backups.Store(&backups)
	c.signed.Store(&signed)
	c.dirty, c.holding = false, len(held) > 0
	c.listedAt, c.listCost = now, clock.Instant()-now
	return held, true
}
