package locator

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/durable"
)

// bookName is the file of the state directory that has the moves.
const bookName = "moves.json"

// move is a member's last change of address. It is pending while the member list has From. It is kept afterwards,
// because the configuration may still have that address.
type move struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Confirmed says that the member itself has named To.
	Confirmed bool `json:"confirmed,omitempty"`
}

// book keeps the moves of all members, including this one.
type book struct {
	self *local.Self

	mu     sync.Mutex
	moves  map[uint64]move
	listed map[uint64]string // the addresses in the member list, at the last follow
}

// readMoves returns the moves that a state directory has, by member ID.
func readMoves(dir string) (saved map[uint64]move, err error) {
	data, err := os.ReadFile(filepath.Join(dir, bookName))
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	return saved, err
}

func (b *book) load() {
	self := b.self
	saved, err := readMoves(self.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		self.Log.Warn("cannot read the members' new addresses", "file", bookName, "error", err)
	}
	maps.Copy(b.moves, saved)
	b.follow(self.Members())
}

// put saves a move, or deletes it if it is zero. b.mu must be held.
func (b *book) put(id uint64, m move) error {
	if b.moves[id] == m {
		return nil
	}
	if b.moves[id] = m; m == (move{}) {
		delete(b.moves, id)
	}
	err := durable.ReplaceFile(filepath.Join(b.self.Dir, bookName), append(cluster.JSON(b.moves), '\n'))
	if err != nil {
		b.self.Log.Warn("cannot save a member's new address; it is known only until clusterd restarts",
			"error", err)
	}
	return err
}

// follow records the changes of the member list, and this director's own move.
func (b *book) follow(members []cluster.Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	listed, self := map[uint64]string{}, b.self.ID()
	for _, m := range members {
		listed[m.ID] = m.Address
		if was := b.listed[m.ID]; was != "" && !api.SameAddress(was, m.Address) {
			_ = b.put(m.ID, move{was, m.Address, true}) // put has logged the error
		}
		if m.ID == self.ID && !api.SameAddress(m.Address, self.Address) {
			_ = b.put(m.ID, move{m.Address, self.Address, true})
		}
	}
	b.listed = listed
}

// isPending reports whether the member list lacks a move of another member. b.mu must be held.
func (b *book) isPending(id uint64) bool {
	m, moved := b.moves[id]
	return moved && id != b.self.ID().ID && m.From == b.listed[id]
}

// confirm records the address that a member names as its own.
func (b *book) confirm(m cluster.Member, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !api.SameAddress(m.Address, address) {
		_ = b.put(m.ID, move{m.Address, address, true})
	} else if b.moves[m.ID].From == m.Address {
		_ = b.put(m.ID, move{})
	}
}

// expect records an address that the operator names.
func (b *book) expect(m cluster.Member, address string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if api.SameAddress(m.Address, address) || b.moves[m.ID] == (move{m.Address, address, true}) {
		return nil
	}
	return b.put(m.ID, move{From: m.Address, To: address})
}

// suggest records an address that a third member names, unless this director knows one.
func (b *book) suggest(m cluster.Member, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isPending(m.ID) && !api.SameAddress(m.Address, address) && identity.CheckAddress(address) == nil {
		_ = b.put(m.ID, move{From: m.Address, To: address})
	}
}

// address returns where to connect to a member.
func (b *book) address(m cluster.Member) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if moved := b.moves[m.ID]; moved.Confirmed && moved.From == m.Address {
		return moved.To
	}
	return m.Address
}

// pending returns the new addresses of other members that the member list lacks.
func (b *book) pending() (list []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, m := range b.moves {
		if b.isPending(id) {
			list = append(list, m.To)
		}
	}
	return list
}

func (b *book) hasPending() bool { return len(b.pending()) > 0 }

// confirmed returns those of the pending addresses that their members have named, by ID.
func (b *book) confirmed() map[uint64]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[uint64]string{}
	for id, m := range b.moves {
		if m.Confirmed && b.isPending(id) {
			found[id] = m.To
		}
	}
	return found
}

func (b *book) all() map[uint64]move {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.moves)
}
