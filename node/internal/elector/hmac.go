package elector

import (
	"time"

	"quorate/node/internal/admission"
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
	if clock, ok := e.recovered.Signed[i.cfg.Name]; ok && i.start.signed == 0 {
		i.start.signed = clock
		ev.Signed = clock + e.now
	}
	i.m.Step(e.now, ev)
}

// noteSigned has the clock by which adverts are signed noted when it has changed by a second.
func (i *instance) noteSigned(e *Elector) {
	if at := i.m.SignedClock(); at != 0 && (at-e.now-i.start.signed).Abs() >= time.Second {
		i.start.signed = at - e.now
		e.emit(event.Remember{})
	}
}

// Signed lists for Recovered the clocks by which adverts are signed.
func (e *Elector) Signed() map[string]time.Duration {
	var all map[string]time.Duration
	for _, i := range e.instances {
		if i.start.signed != 0 {
			if all == nil {
				all = map[string]time.Duration{}
			}
			all[i.cfg.Name] = i.start.signed
		}
	}
	return all
}

func (e *Elector) setKeys(ev event.AdvertKeys) {
	e.keys = ev
	for _, i := range e.instances {
		i.step(e, admission.Keys(ev))
	}
}

// KeysStep says which AdvertKeys count.
func (e *Elector) KeysStep() int64 { return e.keys.Number }
