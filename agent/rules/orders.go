package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
)

// MaxVIPOrders bounds what operators have ordered about virtual addresses and not taken back.
const MaxVIPOrders = 1000

// decodeOverrides returns the new and the stored list of overrides under key.
func decodeOverrides[T any](w write, key string, value []byte, limit int) (list, was []T, err error) {
	if _, seen := w.seen[key]; !seen {
		return nil, nil, errors.New("the update of the overrides could overwrite a concurrent change")
	}
	if err := json.Unmarshal(value, &list); err != nil {
		return nil, nil, err
	}
	if len(list) > limit {
		return nil, nil, fmt.Errorf("too many overrides (%d); the limit is %d", len(list), limit)
	}
	kv, _ := w.p.State.Get(key)
	_ = json.Unmarshal(kv.Value, &was) // what cannot be read is replaced
	return list, was, nil
}

// baseline removes the fields that earlier releases drop, because all members must come to the same verdict.
func baseline(o node.VIPOrder) node.VIPOrder {
	o.WhileFailing, o.Replaces, o.Finding = 0, "", ""
	return o
}

// vipOrders judges what a member writes about virtual addresses.
func (w write) vipOrders(value []byte) error {
	list, was, err := decodeOverrides[node.VIPOrder](w, cluster.KeyVIPOrders, value, MaxVIPOrders)
	if err != nil {
		return err
	}
	for k := range was {
		was[k] = baseline(was[k])
	}
	for _, o := range list {
		o = baseline(o)
		if err := errors.Join(o.Check(), identity.CheckName(o.Node)); err != nil {
			return err
		}
		if w.p.By == nil || slices.Contains(was, o) {
			continue
		}
		if o.Why != api.OneLine(o.Why, 200) || o.Instance != api.OneLine(o.Instance, 400) {
			return fmt.Errorf("an override for %s has a field that is too long or contains "+
				"unprintable characters", o.Node)
		}
		if err := w.author(o.By); err != nil {
			return err
		}
	}
	return nil
}

// MaxOrders bounds what operators have said of real servers and not taken back.
const MaxOrders = 1000

func (w write) orders(value []byte) error {
	list, was, err := decodeOverrides[node.ServerOrder](w, cluster.KeyOrders, value, MaxOrders)
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, o := range was {
		b, _ := json.Marshal(o)
		known[string(b)] = true
	}
	for _, o := range list {
		if err := o.Check(); err != nil {
			return err
		}
		b, err := json.Marshal(o)
		if err != nil {
			return err
		}
		if w.p.By == nil || known[string(b)] {
			continue
		}
		if o.Why != api.Printable(o.Why, 200) || o.Server != api.OneLine(o.Server, 100) ||
			o.Service != api.OneLine(o.Service, 400) {
			return fmt.Errorf("an override for %q has a field that is too long or contains "+
				"unprintable characters", o.Server)
		}
		if err := w.author(o.By); err != nil {
			return err
		}
	}
	return nil
}

// advertKeys is for the next step with the keys for adverts.
func (w write) advertKeys(value []byte) error {
	var is, was node.AdvertKeys
	if _, seen := w.seen[cluster.KeyAdvertKeys]; !seen {
		return errors.New("the update of the advert signing keys could overwrite a concurrent change")
	}
	if err := json.Unmarshal(value, &is); err != nil {
		return err
	}
	kv, _ := w.p.State.Get(cluster.KeyAdvertKeys)
	_ = json.Unmarshal(kv.Value, &was) // none: 0
	if w.p.By != nil && is.Number != was.Number+1 {
		return fmt.Errorf("the new advert signing keys are out of sequence: they have version %d, and the "+
			"current keys have version %d", is.Number, was.Number)
	}
	return is.Check()
}
