package host

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"quorate/internal/nowait"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// memory is what a vrrp worker leaves for the one that is started after it was killed: the
// addresses it held (vrrp-held.json), and when it was last alive (vrrp-alive, eight bytes).
// Both lie in the run directory, which a reboot empties; the boot id is for those whose run
// directory it does not.
type memory struct {
	dir    string
	alive  *os.File
	fd     int // of alive
	dirty  bool
	beaten time.Duration
	table  atomic.Pointer[string]                   // of the firewall, noted with the list
	left   string                                   // that of the worker before this one
	signed atomic.Pointer[map[string]time.Duration] // node.Recovered.Signed, noted with the list
}

const signSize = 8 // of the last sign of life

func alivePath(dir string) string { return filepath.Join(dir, "vrrp-alive") }

// beatEvery is how old the last sign of life may be at least: with thousands of adverts a second it
// would cost more than they do.
const beatEvery = 2 * time.Millisecond

type heldFile struct {
	Boot   string                   `json:"boot"`
	Held   []node.Held              `json:"held"`
	Table  string                   `json:"firewall,omitempty"` // nftables table
	Signed map[string]time.Duration `json:"signed,omitempty"`
}

func openMemory(dir string) (*memory, error) {
	_ = os.MkdirAll(dir, 0o755) // somebody may have cleaned up; without it no worker could start any more
	f, err := os.OpenFile(alivePath(dir), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("checkpoint of held VIPs: %w", err)
	}
	return &memory{dir: dir, alive: f, fd: int(f.Fd())}, nil
}

// recollect opens the memory of a worker that does not live and reads it.
func recollect(dir string) (*memory, node.Recovered, error) {
	m, err := openMemory(dir)
	if err != nil {
		return nil, node.Recovered{}, err
	}
	found, err := m.recover()
	if err != nil {
		m.close()
	}
	return m, found, err
}

// recover reads what a predecessor left. Nothing, or something unreadable, is no reason not to
// start: without it the worker elects as after a boot.
func (m *memory) recover() (node.Recovered, error) {
	var none node.Recovered
	b, err := os.ReadFile(m.path())
	if errors.Is(err, os.ErrNotExist) {
		return none, nil
	}
	if err != nil {
		return none, err
	}
	var h heldFile
	if err := json.Unmarshal(b, &h); err != nil {
		return none, fmt.Errorf("%s: %w", m.path(), err)
	}
	if h.Boot != supervisor.BootID() {
		return none, nil // addresses do not outlive their kernel
	}
	m.left = h.Table
	m.signed.Store(&h.Signed)
	var at [signSize]byte
	if n, _ := m.alive.ReadAt(at[:], 0); n < len(at) {
		return node.Recovered{Held: h.Held, Signed: h.Signed}, nil // it died before its first sign of life
	}
	return node.Recovered{Alive: time.Duration(binary.LittleEndian.Uint64(at[:])), Held: h.Held,
		Signed: h.Signed}, nil
}

// beat notes that the worker lives; it costs one write to memory.
func (m *memory) beat(now time.Duration) {
	if now-m.beaten < beatEvery {
		return
	}
	m.beaten = now
	var at [signSize]byte
	binary.LittleEndian.PutUint64(at[:], uint64(now))
	_, _ = nowait.WriteStart(m.fd, at[:]) // an old sign of life only means an election
}

// save replaces the list.
func (m *memory) save(held []node.Held) error {
	f := heldFile{Boot: supervisor.BootID(), Held: held}
	if name := m.table.Load(); name != nil {
		f.Table = *name
	}
	if signed := m.signed.Load(); signed != nil {
		f.Signed = *signed
	}
	return supervisor.ReplaceJSON(m.path(), f)
}

// servicesFile is what a checker worker leaves for the next one: the services it may have put into
// the kernel, and the checks that have failed.
type servicesFile struct {
	Boot     string         `json:"boot"`
	Services []ipvs.Key     `json:"services"`
	Down     []node.ProbeID `json:"down,omitempty"`
}

func servicesPath(dir string) string { return filepath.Join(dir, "checker-services.json") }

// recoverServices reads what a predecessor left, if it ran on this kernel.
func recoverServices(dir string) (node.RecoveredServices, error) {
	var f servicesFile
	b, err := os.ReadFile(servicesPath(dir))
	if errors.Is(err, os.ErrNotExist) {
		return node.RecoveredServices{}, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	if err != nil || f.Boot != supervisor.BootID() {
		return node.RecoveredServices{}, err
	}
	return node.RecoveredServices{Keys: f.Services, Down: f.Down}, nil
}

func (m *memory) path() string { return filepath.Join(m.dir, "vrrp-held.json") }

func (m *memory) close() { _ = m.alive.Close() }

// remember follows every step of the machine: a sign of life, and the list if it changed. Listing
// thousands of addresses takes its time, so that is done for at most a tenth of ours.
func (e *elector) remember() {
	if !e.holding && !e.memory.dirty {
		return // a sign of life is for addresses to adopt
	}
	now := clock.Instant()
	e.memory.beat(now)
	if !e.memory.dirty || now-e.heldAt < 10*e.heldCost {
		return
	}
	e.memory.dirty = false
	list, signed := e.held(), e.signed()
	e.memory.signed.Store(&signed)
	e.holding = len(list) > 0
	e.install.Remember(list)
	e.heldAt, e.heldCost = now, clock.Instant()-now
}
