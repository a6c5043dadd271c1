package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Keep says which generations stay: the last ones and the young ones, up to MaxGenerations and
// MaxHistoryBytes.
type Keep struct {
	Generations int `json:"generations"`
	Days        int `json:"days"`
}

// Bounds of the history. The last MinGenerations stay in any case: a push looks there for an
// earlier attempt, and a rollback for its target.
const (
	MinGenerations  = 10
	MaxGenerations  = 1000
	MaxHistoryBytes = 64 << 20
	maxKeepDays     = 10 * 365
	maxDrops        = 20 // generations that one push deletes
)

// DefaultKeep is what counts until somebody sets another one.
func DefaultKeep() Keep { return Keep{Generations: 100, Days: 90} }

// Check reports a value that is out of bounds.
func (k Keep) Check() error {
	if k.Generations < MinGenerations || k.Generations > MaxGenerations {
		return fmt.Errorf("cannot keep %d generations: the allowed range is %d to %d",
			k.Generations, MinGenerations,
			MaxGenerations)
	}
	if k.Days < 0 || k.Days > maxKeepDays {
		return fmt.Errorf("cannot keep generations for %d days: the allowed range is 0 to %d days",
			k.Days, maxKeepDays)
	}
	return nil
}

// DecodeKeep reads the value of KeyKeep; what is no valid one counts as the default.
func DecodeKeep(b []byte) Keep {
	var k Keep
	if json.Unmarshal(b, &k) != nil || k.Check() != nil {
		return DefaultKeep()
	}
	return k
}

// Surplus are the keys that the next push deletes, oldest first. now is the time of the generation
// that it writes.
func (all Generations) Surplus(k Keep, active int64, now time.Time) (keys []string) {
	needed := map[int64]bool{active: true}
	for _, kv := range all {
		if IsPacked(kv.Value) {
			if p, _, err := unpackHead(kv.Value); err == nil {
				needed[p.From] = true
			}
		}
	}
	size := 0
	for _, kv := range all {
		size += len(kv.Value)
	}
	for i, kv := range all {
		newer := len(all) - i // than this one, with that of the push
		if newer < MinGenerations || len(keys) == maxDrops {
			break
		}
		if n, ok := GenerationNumber(kv.Key); !ok || needed[n] || n > active {
			continue
		}
		if newer < MaxGenerations && size <= MaxHistoryBytes {
			if newer < k.Generations {
				break
			}
			if g, err := all.head(kv); err == nil && g.Time.After(now.AddDate(0, 0, -k.Days)) {
				continue
			}
		}
		keys, size = append(keys, kv.Key), size-len(kv.Value)
	}
	return keys
}

// Push is TrialTxn in the form of Pack, and deletes what is surplus. keep is KeyKeep as it was
// read.
func (all CachedGenerations) Push(active KV, gen Generation, trial *Trial, keep KV) (Txn, error) {
	var from *Generation
	before, _ := all.Newest(active)
	if kv, ok := all.find(before.Number); ok {
		base := before.Number
		if IsPacked(kv.Value) {
			if p, _, err := unpackHead(kv.Value); err == nil && p.From > 0 {
				base = p.From
			}
		}
		if g, err := all.whole(base); err == nil {
			from = &g
		}
	}
	value, err := gen.Pack(from)
	if err != nil {
		return Txn{}, err
	}
	t := pushTxn(active, gen, trial, value)
	t.If = append(t.If, Compare{Key: KeyKeep, ModRev: keep.ModRev})
	for _, key := range all.Surplus(DecodeKeep(keep.Value), before.Number, gen.Time) {
		t.Then = slices.Insert(t.Then, 1, Op{Key: key})
	}
	return t, nil
}

// CheckPush reads what a push writes as generation n into a store that has these, and judges what
// it deletes.
func (all CachedGenerations) CheckPush(value []byte, keep KV, active int64, deleted []string) (Generation, error) {
	g, err := decodeGeneration(value, all.cache, func(n int64) (Generation, error) {
		if slices.Contains(deleted, GenerationKey(n)) {
			return Generation{}, errors.New("the same push would delete that earlier generation")
		}
		return all.whole(n)
	})
	if err != nil || len(deleted) == 0 {
		return g, err
	}
	surplus := all.Surplus(DecodeKeep(keep.Value), active, g.Time)
	for _, key := range deleted {
		if !slices.Contains(surplus, key) {
			return g, fmt.Errorf("%s may not be deleted, because it is within the history retention limits", key)
		}
	}
	return g, nil
}
