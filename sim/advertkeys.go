package sim

import (
	"encoding/json"
	"fmt"
	"time"

	"quorate/cluster"
	"quorate/node"
	"quorate/sim/wire"
)

// keysLook is how often a leader sees to the keys with which directors sign adverts (sign_adverts):
// more often than a real one, so that short runs see it.
const keysLook = 10 * time.Second

// firstKeys puts the keys into a new store that it begins with. They are a day old, so that each
// run sees them replaced.
func (w *World) firstKeys(store *cluster.Machine) node.AdvertKeys {
	first, _ := node.AdvertKeys{}.Next(time.Unix(0, 0).AddDate(0, 0, -1), w.keyHolders(nil), w.secret(0))
	store.Apply(cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyAdvertKeys, Value: cluster.JSON(first)}}})
	return first
}

// keyHolders are the members as one of them sees them.
func (w *World) keyHolders(by *daemon) (all []node.KeyHolder) {
	for k, d := range w.members {
		o := node.KeyHolder{ID: uint64(k + 1), Step: d.keys.Number}
		if by != nil && (!d.works() || !by.reaches(d)) {
			o.Step = -1 // it does not answer
		}
		all = append(all, o)
	}
	return all
}

func (w *World) secret(step int64) (s [node.AdvertSecret]byte) {
	chance := wire.NewStream(w.opt.Seed, "keys for adverts")
	for k := range s {
		s[k] = byte(chance.Below(256)) ^ byte(step)
	}
	return s
}

// turnKeys has the leader take the next step if every director has taken the last one, for as long
// as adverts are signed.
func (w *World) turnKeys() {
	w.turning = false
	signs := false
	for _, d := range w.members {
		signs = signs || d.conf != nil && d.conf.SignsForCluster()
		if m := d.store; m != nil && m.leads && !m.Paused() {
			m.turnKeys()
		}
	}
	if signs {
		w.turnLater()
	}
}

func (w *World) turnLater() {
	if !w.turning {
		w.turning = true
		w.after(keysLook, w.turnKeys)
	}
}

func (m *storeMember) turnKeys() {
	is, kv := m.advertKeys()
	w := m.d.w
	if next, due := is.Next(time.Unix(0, int64(w.Now())), w.keyHolders(m.d), w.secret(is.Number)); due {
		m.txn(cluster.CompareAndSwap(cluster.KeyAdvertKeys, kv.ModRev, next),
			func(res cluster.TxnResult, err error) {
				if err == nil && res.Succeeded {
					w.note(m.d.Name, EventStore,
						fmt.Sprintf("advert keys, rotation step %d: key %d signs adverts, %d keys are known",
							next.Number, next.Active, len(next.Keys)))
				}
			})
	}
}

func (m *storeMember) advertKeys() (k node.AdvertKeys, kv cluster.KV) {
	kv, _ = m.keys().Get(cluster.KeyAdvertKeys)
	_ = json.Unmarshal(kv.Value, &k) // only we write it
	return k, kv
}

// takeKeys is the moment at which a director has what its store has.
func (m *storeMember) takeKeys() {
	k, _ := m.advertKeys()
	switch {
	case m.d.store != m || k.Number <= m.d.keys.Number:
	case m.Paused():
		m.d.w.after(stageWithin, m.takeKeys)
	default:
		m.d.keys = k
		m.d.feed(k)
	}
}
