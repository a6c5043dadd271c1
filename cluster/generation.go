package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
	"unsafe"
)

// ComputeHash returns the hex SHA-256 over Main and Files. Every name and content is preceded by
// its length, so that no two different sets of files have the same input, and the files are taken
// in order of their names. Number, author, time and message do not count: pushing the same files
// again gives the same hash.
func (g *Generation) ComputeHash() string {
	if g.sealed.fits(g) {
		return g.sealed.hash
	}
	h := sha256.New()
	write := func(s string) {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(s)))
		h.Write(n[:])
		h.Write(bytesOf(s))
	}
	write(g.Main)
	for _, name := range g.fileNames() {
		write(name)
		write(g.Files[name])
	}
	return hex.EncodeToString(h.Sum(nil))
}

// sealed is a hash and what it was computed of: a push asks for that of megabytes a dozen times.
type sealed struct {
	hash, main string
	files      map[string]string
	frame      []byte // the files as Pack writes them whole, if they came so
}

// fits says whether g still has the very same texts.
func (s *sealed) fits(g *Generation) bool {
	return s != nil && s.main == g.Main && maps.EqualFunc(s.files, g.Files, func(a, b string) bool {
		return len(a) == len(b) && unsafe.StringData(a) == unsafe.StringData(b)
	})
}

// Recall has g know what is known of another one, if both have the very same texts: neither its
// hash nor its packed form is computed again.
func (g *Generation) Recall(of Generation) {
	if of.sealed.fits(g) {
		g.sealed = of.sealed
	}
}

// Head is g without its files, of which it keeps nothing in memory.
func (g *Generation) Head() Generation {
	h := *g
	h.Files, h.sealed = nil, nil
	return h
}

// bytesOf are those of a text, which nobody may change: a configuration may have megabytes.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// textOf is a text out of bytes that nobody changes any more.
func textOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func (g *Generation) fileNames() []string { return slices.Sorted(maps.Keys(g.Files)) }

// invalidUTF8 returns where the first byte is that belongs to no UTF-8 character, -1 if there is
// none.
func invalidUTF8(s string) int {
	if utf8.ValidString(s) { // the usual case, and much faster
		return -1
	}
	for i, r := range s {
		if r == utf8.RuneError {
			if _, n := utf8.DecodeRuneInString(s[i:]); n == 1 {
				return i
			}
		}
	}
	return -1
}

// Check reports what keeps g from being stored: a missing part or a hash that is not that of its
// files.
func (g *Generation) Check() error {
	was := g.Hash
	if err := g.Seal(); err != nil {
		return err
	}
	if want := g.Hash; was != want {
		g.Hash = was
		return fmt.Errorf("generation %d is corrupt: the recorded hash is %q, but the files hash to %s",
			g.Number, was, want)
	}
	return nil
}

// Seal gives g the hash of its files, and reports what else keeps it from being stored.
func (g *Generation) Seal() error {
	if g.Number < 1 {
		return fmt.Errorf("invalid generation number %d: numbers start at 1", g.Number)
	}
	if _, ok := g.Files[g.Main]; !ok {
		return fmt.Errorf("generation %d: main file %q is not among its %d files", g.Number, g.Main,
			len(g.Files))
	}
	if y := g.Time.UTC().Year(); y < 0 || y > 9999 {
		return fmt.Errorf("generation %d: its timestamp is invalid (year %d); check the directors' clocks", g.Number, y)
	}
	if g.sealed.fits(g) {
		g.Hash = g.sealed.hash
		return nil
	}
	for _, name := range g.fileNames() {
		// JSON would silently replace such bytes and with them the meaning of the hash.
		if at := invalidUTF8(g.Files[name]); at >= 0 {
			line := 1 + strings.Count(g.Files[name][:at], "\n")
			return fmt.Errorf("generation %d: %s:%d: byte %#02x is not UTF-8; convert the file, e.g. iconv -f latin1 -t utf8",
				g.Number, name, line, g.Files[name][at])
		}
		if invalidUTF8(name) >= 0 {
			return fmt.Errorf("generation %d: file name %q is not UTF-8; rename the file", g.Number, name)
		}
	}
	g.Hash = g.ComputeHash()
	g.sealed = &sealed{hash: g.Hash, main: g.Main, files: maps.Clone(g.Files)}
	return nil
}

// Label is a member's id as a Generation names it. Who joins anew has another one; a new address
// changes nothing.
func (m Member) Label() string { return strconv.FormatUint(m.ID, 10) }

// MadeFor says whether g was pushed with a member. One that has joined since then is not known to
// the others' unicast_peer lists. It would hear no owner, and must not elect.
func (g *Generation) MadeFor(m Member) bool {
	return len(g.Members) == 0 || slices.Contains(g.Members, m.Label()) // older generations do not say
}

// Encode returns g as the JSON value of its key. Equal generations give equal bytes.
func (g *Generation) Encode() ([]byte, error) {
	c := *g
	c.Time = c.Time.UTC()
	b, err := json.Marshal(&c)
	if err != nil {
		return nil, fmt.Errorf("generation %d: %w", g.Number, err)
	}
	return b, nil
}

// DecodeGeneration reads the value of a generation's key and checks it, hash included. One that
// differs from another generation is read by [Generations.Read].
func DecodeGeneration(b []byte) (Generation, error) { return DecodeCached(b, nil) }

// DecodeCached is DecodeGeneration with a Cache, which may be nil.
func DecodeCached(b []byte, c Cache) (Generation, error) {
	return decodeGeneration(b, c, func(n int64) (Generation, error) {
		return Generation{}, fmt.Errorf("generation %d is not available", n)
	})
}

func decodeGeneration(b []byte, c Cache, whole func(n int64) (Generation, error)) (Generation, error) {
	if IsPacked(b) {
		return unpack(b, c, whole)
	}
	var g Generation
	if err := json.Unmarshal(b, &g); err != nil {
		return Generation{}, fmt.Errorf("cannot decode a generation: %w", err)
	}
	if err := g.Check(); err != nil {
		return Generation{}, err
	}
	return g, nil
}
