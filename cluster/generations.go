package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// MaxJump is more than the numbers of two generations ever differ by, since every push adds one. A
// number far above the others was written by no program of ours, and nothing could follow the
// highest number there is.
const MaxJump = 1_000_000_000

// Generations are the keys under PrefixGenerations of a store, in order.
type Generations []KV

// LocalGenerations are those in a member's own copy of the store.
func LocalGenerations(st Store) Generations {
	kvs, _ := st.LocalRange(PrefixGenerations)
	return kvs
}

func (all Generations) find(n int64) (KV, bool) {
	at, found := slices.BinarySearchFunc(all, GenerationKey(n),
		func(kv KV, key string) int { return strings.Compare(kv.Key, key) })
	if !found {
		return KV{}, false
	}
	return all[at], true
}

// Read returns a generation and checks it, hash included.
func (all Generations) Read(n int64) (Generation, error) { return all.With(nil).Read(n) }

// Read is [Generations.Read].
func (all CachedGenerations) Read(n int64) (Generation, error) {
	kv, ok := all.find(n)
	if !ok {
		return Generation{}, fmt.Errorf("generation %d: %w", n, ErrNotFound)
	}
	g, err := decodeGeneration(kv.Value, all.cache, all.whole)
	if err == nil {
		err = all.fits(kv, g)
	}
	return g, err
}

// ReadKnowing is Read for who may have the files already: if known passed Check and has the same
// hash, they are not unpacked again.
func (all Generations) ReadKnowing(n int64, known Generation) (Generation, error) {
	if known.sealed.fits(&known) {
		if g, err := all.Head(n); err == nil && g.Hash == known.sealed.hash && g.Main == known.Main {
			g.Files, g.sealed = known.Files, known.sealed
			return g, nil
		}
	}
	return all.Read(n)
}

// whole reads one that others may differ from.
func (all CachedGenerations) whole(n int64) (Generation, error) {
	kv, ok := all.find(n)
	if !ok {
		return Generation{}, fmt.Errorf("generation %d: %w", n, ErrNotFound)
	}
	return DecodeCached(kv.Value, all.cache)
}

// Head is Read without the files. They were checked when the value was written; in the form of
// Encode they are checked again.
func (all Generations) Head(n int64) (Generation, error) {
	kv, ok := all.find(n)
	if !ok {
		return Generation{}, fmt.Errorf("generation %d: %w", n, ErrNotFound)
	}
	return all.head(kv)
}

func (all Generations) head(kv KV) (g Generation, err error) {
	if IsPacked(kv.Value) {
		var p packed
		p, _, err = unpackHead(kv.Value)
		g = p.Generation
	} else {
		g, err = DecodeGeneration(kv.Value)
		g = g.Head()
	}
	if err == nil {
		err = all.fits(kv, g)
	}
	return g, err
}

func (all Generations) fits(kv KV, g Generation) error {
	switch {
	case GenerationKey(g.Number) != kv.Key:
		return fmt.Errorf("the cluster store has invalid data: key %s holds the "+
			"wrong generation (%d)", kv.Key, g.Number)
	case g.Number-int64(len(all)) > MaxJump:
		return fmt.Errorf("invalid generation number %d: the store has only %d generations",
			g.Number, len(all))
	}
	return nil
}

// Heads are all that can be read, newest first, without their files. What cannot was written by no
// program of ours.
func (all Generations) Heads() (list []Generation) {
	for _, kv := range slices.Backward(all) {
		if g, err := all.head(kv); err == nil {
			list = append(list, g)
		}
	}
	return list
}

// Newest is what the next generation follows: the active one or, if active leads nowhere, the
// newest that can be read. A member whose program is not ours may have written either. active is
// KeyActive as it was read.
func (all Generations) Newest(active KV) (p Pointer, intact bool) {
	if len(active.Value) == 0 && len(all) == 0 {
		return p, true
	}
	if p, err := DecodePointer(active.Value); err == nil {
		if g, err := all.Head(p.Number); err == nil && g.Pointer() == p {
			return p, true
		}
	}
	for _, kv := range slices.Backward(all) {
		if g, err := all.head(kv); err == nil {
			return g.Pointer(), false
		}
	}
	return Pointer{}, false
}
