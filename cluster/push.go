package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Pointer is the value of KeyActive: which generation, and its hash so that a reader can tell
// at once whether it already runs those files.
type Pointer struct {
	Number int64  `json:"number"`
	Hash   string `json:"hash"`
}

// Encode returns the value to store.
func (p Pointer) Encode() []byte {
	return fmt.Appendf(nil, `{"number":%d,"hash":%q}`, p.Number, p.Hash)
}

// DecodePointer reads the value of KeyActive. No bytes, the value of a missing key, is generation
// 0.
func DecodePointer(b []byte) (Pointer, error) {
	var p Pointer
	if len(b) == 0 {
		return p, nil
	}
	if err := json.Unmarshal(b, &p); err != nil {
		return Pointer{}, fmt.Errorf("invalid generation pointer: %w", err)
	}
	if p.Number < 1 || p.Hash == "" {
		return Pointer{}, fmt.Errorf("invalid generation pointer %q", b)
	}
	return p, nil
}

// Active is the whole value of KeyActive: with a trial the generation must prove itself first.
type Active struct {
	Pointer
	Trial *Trial `json:"trial,omitempty"`
}

// Trial says who runs a new generation already. Unless a later value of KeyActive follows in time,
// the cluster returns to the files of the generation before.
type Trial struct {
	Before  Pointer  `json:"before"`         // what the other members go on with
	Only    []string `json:"only,omitempty"` // names of those who run the new one; none: all do
	Seconds int64    `json:"for"`
	Confirm bool     `json:"confirm,omitempty"` // an operator decides, else the push that began it
}

// MaxTrial bounds the time of a trial.
const MaxTrial = 24 * time.Hour

// For is how long the cluster waits for news before it returns.
func (t *Trial) For() time.Duration { return time.Duration(t.Seconds) * time.Second }

// Runs is the generation that a member should run.
func (a Active) Runs(member string) Pointer {
	if t := a.Trial; t != nil && len(t.Only) > 0 && !slices.Contains(t.Only, member) {
		return t.Before
	}
	return a.Pointer
}

// Encode returns the value to store.
func (a Active) Encode() []byte {
	if a.Trial == nil {
		return a.Pointer.Encode()
	}
	b, err := json.Marshal(a)
	if err != nil {
		panic(fmt.Sprintf("cluster: encode %+v: %v", a, err)) // it has names and numbers only
	}
	return b
}

// DecodeActive reads the value of KeyActive with its trial. Programs that know of none, and
// DecodePointer, read the same value without.
func DecodeActive(b []byte) (Active, error) {
	p, err := DecodePointer(b)
	if err != nil || len(b) == 0 {
		return Active{}, err
	}
	var a Active
	if err := json.Unmarshal(b, &a); err != nil {
		return Active{}, fmt.Errorf("cannot read the automatic rollback settings of generation %d: %w", p.Number, err)
	}
	if t := a.Trial; t != nil && (t.Before.Number < 1 || t.Before.Number >= p.Number || t.Before.Hash == "" ||
		t.Seconds < 1 || t.For() > MaxTrial || t.For() < 0) {
		return Active{}, fmt.Errorf("provisional generation %d: invalid rollback record %q", p.Number, b)
	}
	return a, nil
}

// Pointer returns the pointer to g.
func (g *Generation) Pointer() Pointer { return Pointer{Number: g.Number, Hash: g.Hash} }

// Prepare fills in the number that follows the active generation and the hash, and checks the rest.
// active is KeyActive as it was read, the zero KV if it does not exist.
func (g *Generation) Prepare(active KV) error {
	p, err := DecodePointer(active.Value)
	if err != nil {
		return fmt.Errorf("key %s: %w", KeyActive, err)
	}
	g.Number = p.Number + 1
	return g.Seal()
}

// FindPush looks for a generation with a push's id among the last ones up to the active one: an
// attempt whose answer got lost.
func (all Generations) FindPush(active Pointer, id string) (Generation, bool) {
	for n := active.Number; n > 0 && n > active.Number-MinGenerations; n-- {
		if g, err := all.Head(n); err == nil && g.ID == id {
			g, err = all.Read(n)
			return g, err == nil
		}
	}
	return Generation{}, false
}

// PushTxn writes gen (which passed Check) and makes it active, provided that the active pointer is
// still the one the pusher has seen and nobody has written this number. active is KeyActive as it
// was read, the zero KV if it does not exist. A push that is repeated after an unknown outcome
// therefore cannot take effect twice; the pusher finds out what happened by comparing Generation.ID
// of the stored one with its own.
func PushTxn(active KV, gen Generation) Txn { return TrialTxn(active, gen, nil) }

// TrialTxn is PushTxn for a generation that is on trial first; nil: it is not.
func TrialTxn(active KV, gen Generation, trial *Trial) Txn {
	value, err := gen.Encode()
	if err != nil {
		panic(fmt.Sprintf("cluster: unchecked generation in a transaction: %v", err))
	}
	return pushTxn(active, gen, trial, value)
}

func pushTxn(active KV, gen Generation, trial *Trial, value []byte) Txn {
	return Txn{
		If: []Compare{
			{Key: KeyActive, ModRev: active.ModRev},
			{Key: GenerationKey(gen.Number)},
		},
		Then: []Op{{Key: GenerationKey(gen.Number), Value: value},
			{Key: KeyActive, Value: Active{gen.Pointer(), trial}.Encode()}},
	}
}

// TurnTxn changes the trial of the active generation, or ends it with nil: the generation stays.
func TurnTxn(active KV, of Pointer, trial *Trial) Txn {
	return Txn{If: []Compare{{Key: KeyActive, ModRev: active.ModRev}},
		Then: []Op{{Key: KeyActive, Value: Active{of, trial}.Encode()}}}
}

// Replace is t, which demands that the key of old is free, for a store in which it has a value
// that is of no use.
func Replace(t Txn, old KV) Txn {
	t.If = slices.Clone(t.If)
	for i := range t.If {
		if t.If[i].Key == old.Key {
			t.If[i].ModRev = old.ModRev
		}
	}
	return t
}
