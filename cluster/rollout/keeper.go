package rollout

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"quorate/cluster"
)

// Keeper is the machine that ends a trial of which nothing more is heard: the director that pushed
// has died, or no operator has confirmed. Every member has one, and that of the leader acts.
type Keeper struct {
	name  string
	began time.Time // wall clock at instant 0
	local LocalStore
	now   time.Duration
	kv    cluster.KV // KeyActive as seen last
	on    cluster.Active
	due   time.Duration
	out   []Action
}

// NewKeeper is for the member with that name.
func NewKeeper(name string, began time.Time, local LocalStore) *Keeper {
	return &Keeper{name: name, began: began, local: local}
}

// Ready returns what to do now, and forgets it.
func (k *Keeper) Ready() []Action {
	out := k.out
	k.out = nil
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (k *Keeper) Deadline() (time.Duration, bool) { return k.due, k.on.Trial != nil }

// Step takes Changed, when KeyActive may have, and Tick. leads says whether this member leads now.
func (k *Keeper) Step(now time.Duration, ev Event, leads bool) {
	k.now = max(k.now, now)
	if kv, _ := find(k.local, cluster.KeyActive); kv.ModRev != k.kv.ModRev {
		k.kv = kv
		k.on, _ = cluster.DecodeActive(kv.Value)
		if k.on.Trial != nil {
			k.due = k.now + k.on.Trial.For()
		}
	}
	if _, tick := ev.(Tick); !tick || k.on.Trial == nil || k.now < k.due {
		return
	}
	k.due = k.now + RetryEvery
	if !leads {
		return
	}
	why := fmt.Sprintf("the director that pushed generation %d is down, or the new configuration made it "+
		"unreachable", k.on.Number)
	if k.on.Trial.Confirm {
		why = fmt.Sprintf("generation %d was not confirmed in time", k.on.Number)
	}
	if g, err := goBack(k.local, k.on, k.name, []string{why}, k.began.Add(k.now)); err == nil {
		k.out = append(k.out, Commit{Txn: returnTxn(k.local, k.kv, g)},
			GoingBack{Generation: g, Worse: []string{why}})
	}
}

// maxReason bounds the message of a generation that returns, in characters.
const maxReason = 400

// goBack is the generation that ends a trial: the next one, with the files of the one before.
func goBack(r LocalStore, on cluster.Active, by string, why []string,
	at time.Time) (cluster.Generation, error) {
	was, ok := generation(r, on.Trial.Before.Number)
	if !ok {
		return was, fmt.Errorf("cannot roll back to generation %d, because this member has no copy of it",
			on.Trial.Before.Number)
	}
	text := fmt.Sprintf("rolled back to generation %d from %d: %s", was.Number, on.Number, strings.Join(why, "; "))
	text = strings.Join(strings.FieldsFunc(text,
		func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
	if utf8.RuneCountInString(text) > maxReason {
		text = string([]rune(text)[:maxReason-2]) + " …"
	}
	return cluster.Generation{Number: on.Number + 1, ID: returnID(on.Number), Author: "clusterd@" + by,
		Time:    at,
		Message: text, Again: cmp.Or(was.Again, was.Number), Members: was.Members, Main: was.Main,
		Files: was.Files, Hash: was.Hash}, nil
}

// returnID is the same for whoever ends the trial of a generation.
func returnID(n int64) string { return fmt.Sprintf("return-%d", n) }

// TakenBack says whose trial the generation with that id has ended.
func TakenBack(id string) (n int64, ok bool) {
	_, err := fmt.Sscanf(id, "return-%d", &n)
	return n, err == nil && id == returnID(n)
}

// Restores returns the generation that g rolled back to, as its message names it, or 0. For an automatic
// rollback that is the one before the failed push, even if that was a rollback itself.
func Restores(g cluster.Generation) int64 {
	if tried, ok := TakenBack(g.ID); ok {
		return tried - 1
	}
	return g.Again
}

func returnTxn(r LocalStore, active cluster.KV, g cluster.Generation) cluster.Txn {
	txn, err := packedTxn(r, nil, active, g, nil) // who knows trials reads that
	if err != nil {
		txn = cluster.PushTxn(active, g)
	}
	if kv, ok := find(r, cluster.GenerationKey(g.Number)); ok {
		txn = cluster.Replace(txn, kv) // what no push wrote
	}
	return txn
}
