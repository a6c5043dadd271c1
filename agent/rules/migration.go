package rules

import (
	"encoding/json"
	"errors"
	"fmt"

	"quorate/cluster"
	"quorate/cluster/etcdstore"
)

// A cluster moves to another store with one write. KeyNext says where to, and nothing is written
// after it: each director that reads it has the same content, and opens the next store
// with that. Directors that were away learn of it when they find the old one without a majority.
const (
	KeyNext = "/store/next" // Migration; the store ends with it
	KeyHere = "/store/here" // the Migration that has led to this store
)

// Migration says which store follows another one.
type Migration struct {
	Number int `json:"number"` // counts those of a cluster
	// Group is the id of the embedded store; Etcd is set if an etcd is to have the store.
	Group uint64            `json:"group,string"`
	Etcd  *etcdstore.Access `json:"etcd,omitempty"`
}

// ErrMigrated ends following a store that another one replaces.
var ErrMigrated = errors.New("the cluster has migrated to another store")

// ended refuses everything after the last write of a store.
func ended(state *cluster.Machine) error {
	if _, over := state.Get(KeyNext); over && ruled(state) >= 2 {
		return fmt.Errorf("the write was refused because %w; try again", ErrMigrated)
	}
	return nil
}

// maxMigration is ample for addresses, certificates and a key.
const maxMigration = 64 << 10

func (w write) migration(value []byte) error {
	var m, here Migration
	if err := json.Unmarshal(value, &m); err != nil {
		return err
	}
	kv, _ := w.p.State.Get(KeyHere)
	_ = json.Unmarshal(kv.Value, &here) // none: 0
	if len(w.ops) != 1 || len(value) > maxMigration || m.Number != here.Number+1 || m.Group == 0 {
		return fmt.Errorf("the request to start store migration number %d is malformed or out of sequence "+
			"(the last migration was number %d)",
			m.Number, here.Number)
	}
	return nil
}
