package releaser

import (
	"reflect"
	"slices"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/nft"
)

// actForDrain performs the actions of drain_connections.
func (r *Releaser) actForDrain(a stranded.Action, targets *conntable.Targets) {
	switch a := a.(type) {
	case stranded.Inspect:
		go keptaddr.RemoveIdleRoutes()
		go func(vips []stranded.VIP) { r.post(r.inspect(vips)) }(r.site.Drained())
	case stranded.Listen:
		r.listen(a)
	case stranded.SendTest:
		go sendTest(a)
	case stranded.Keep:
		r.keep(a)
	case stranded.Unkeep:
		r.unkeep(a, targets)
	case stranded.Forward:
		r.host.Busy()
		r.inOrder(func() { r.forward(a) })
	case stranded.Unforward:
		r.inOrder(func() { r.remarks.failed(forwarding, unforward(a.VIP)) })
	case stranded.EndHold:
		r.inOrder(func() { nft.EndHold(a.VIP) })
	case stranded.Progress:
		r.host.Event(a.Entry())
	}
}

// Drains returns the state of the instances with drain_connections.
func (r *Releaser) Drains() []stranded.Drain {
	if r == nil {
		return nil
	}
	if list := r.drains.Load(); list != nil {
		return slices.Clone(*list)
	}
	return nil
}

// shareDrains updates Drains. An owner's count waits for the next regular status.
func (r *Releaser) shareDrains() {
	was, now := r.Drains(), r.machine.Drains()
	r.drains.Store(&now)
	isSame := func(a, b stranded.Drain) bool {
		if a.Phase == stranded.Owning {
			a.Connections = b.Connections
		}
		return reflect.DeepEqual(a, b)
	}
	if !slices.EqualFunc(was, now, isSame) {
		r.host.Changed()
	}
}
