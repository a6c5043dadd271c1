package elector

import (
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

func (e *Elector) setClock(ev event.WallClock) {
	e.clock = ev.Unix - e.now
	for _, i := range e.instances {
		e.tellClock(i)
	}
}

// tellClock comes before anything else that an instance hears.
func (e *Elector) tellClock(i *instance) {
	ev := vrrp.SetClock{Unix: e.clock + e.now}
	if clock, ok := e.recovered.Signed[i.cfg.Name]; ok && i.signed == 0 {
		i.signed = clock
		ev.Signed = clock + e.now
	}
	i.m.Step(e.now, ev)
}

// noteSigned has the clock by which adverts are signed noted when it has changed by a second.
func (i *instance) noteSigned(e *Elector) {
	if at := i.m.SignedClock(); at != 0 && (at-e.now-i.signed).Abs() >= time.Second {
		i.signed = at - e.now
		e.emit(event.Remember{})
	}
}

// Signed lists for Recovered the clocks by which adverts are signed.
func (e *Elector) Signed() map[string]time.Duration {
	var all map[string]time.Duration
	for _, i := range e.instances {
		if i.signed != 0 {
			if all == nil {
				all = map[string]time.Duration{}
			}
			all[i.cfg.Name] = i.signed
		}
	}
	return all
}

func (e *Elector) setKeys(ev event.AdvertKeys) {
	e.keys = ev
	for _, i := range e.instances {
		i.step(e, ev.ForVRRP())
	}
}

// KeysStep says which AdvertKeys count.
func (e *Elector) KeysStep() int64 { return e.keys.Number }

// authHMAC translates the block auth_hmac.
func authHMAC(i *config.Instance) (h vrrp.AuthHMAC) {
	c := i.AuthHMAC
	if c == nil {
		return h
	}
	if c.Cluster {
		h.Derived = i.Name
	}
	for _, k := range c.Keys {
		h.Keys = append(h.Keys, vrrp.HMACKey{ID: uint8(k.ID), Secret: k.Secret})
	}
	h.Active, h.Window = uint8(c.ActiveKey.V), c.TimeWindow.V
	switch c.Mode.V {
	case "permissive":
		h.Mode = vrrp.HMACPermissive
	case "receive-only":
		h.Mode = vrrp.HMACReceiveOnly
	}
	return h
}
