package rules

import (
	"encoding/json"
	"errors"
	"slices"

	"quorate/cluster"
	"quorate/cluster/flows"
)

// formation is for who belongs to the group that shares LVS connections.
func (w write) formation(value []byte) error {
	var is, was flows.Formation
	if err := json.Unmarshal(value, &is); err != nil {
		return err
	}
	if w.p.By == nil {
		return is.Check()
	}
	if _, seen := w.seen[flows.KeyGroup]; !seen {
		return errors.New("the update of the connection sync members could overwrite a concurrent change")
	}
	kv, _ := w.p.State.Get(flows.KeyGroup)
	_ = json.Unmarshal(kv.Value, &was) // none: nobody
	return was.CheckNext(is, w.p.By.Name, func(name string) bool {
		return slices.ContainsFunc(w.p.Members, func(m cluster.Member) bool { return m.Name == name })
	})
}
