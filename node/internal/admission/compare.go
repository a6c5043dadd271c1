package admission

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/config/diff"
	"quorate/node/internal/event"
)

// askedWithin is how long it takes to learn whether another host has a new VIP, as after a typing error.
const askedWithin = 3 * time.Second

// Compare returns what a new configuration does to a director's elections. settle is how long they take
// to finish. apart says that the advert format changes, so a router that knows only one format must
// switch together with all others. moved says that an instance moves to another interface, where it
// does not hear the members that have not switched.
func Compare(was, is *config.Config) (settle time.Duration, apart, moved bool) {
	if was == nil || is == nil {
		return 0, false, false
	}
	asked := time.Duration(0)
	if had := event.Floating(was); slices.ContainsFunc(event.Floating(is),
		func(a netip.Addr) bool { return !slices.Contains(had, a) }) {
		asked = askedWithin
	}
	longest, election := time.Duration(0), time.Duration(0)
	for _, i := range is.Instances {
		longest = max(longest, i.AdvertInt.V)
		// RFC 9568 6.1: three intervals and at most one of skew
		election = max(election, time.Duration(i.DownTimerAdverts.V+1)*i.AdvertInt.V)
		at := Counterpart(i, is.Instances, was.Instances)
		moved = moved || at < 0 && changedInterface(i, was, is)
		if at < 0 || !reflect.DeepEqual(OnWire(was.Instances[at], &was.Global), OnWire(i, &is.Global)) {
			apart = true
		}
	}
	a, b := *was, *is
	a.VirtualServers, a.ServerGroups, b.VirtualServers, b.ServerGroups = nil, nil, nil, nil
	changes := diff.Of(&a, &b)
	if apart || slices.ContainsFunc(changes, mayMove) {
		// a better backup discards the adverts, and preempts after a full master-down interval
		return election + time.Second/2 + max(asked, results(is, changes)), apart, moved
	}
	if len(changes) > 0 {
		return longest + time.Second/2 + asked, false, false
	}
	return 0, false, false
}

// changedInterface reports whether a new instance was on another interface.
func changedInterface(i *config.Instance, was, is *config.Config) bool {
	there := *i
	return slices.ContainsFunc(was.Instances, func(o *config.Instance) bool {
		there.Interface = o.Interface
		return o.Interface.V != i.Interface.V && (o.Name == i.Name || alike(o, &there)) &&
			Continuation(o, was.Instances, is.Instances) < 0
	})
}

// mayMove reports whether a change can move a VIP. Notifications and announcements cannot.
func mayMove(c diff.Change) bool {
	switch c.Kind {
	case "instance":
		return !strings.HasPrefix(c.Field, "notify") && !strings.HasPrefix(c.Field, "garp") &&
			c.Field != "smtp_alert" && c.Field != "name"
	case "script", "tracker", "group":
		return true
	}
	return strings.Contains(c.Field, "script") // the script user
}

// resultsMost bounds how long a push waits for scripts.
const resultsMost = 25 * time.Second

// results returns how long scripts take to reach a verdict, if any is changed or newly tracked.
func results(is *config.Config, changes []diff.Change) (most time.Duration) {
	if !slices.ContainsFunc(changes, func(c diff.Change) bool {
		return c.Kind == "script" || strings.Contains(c.Field, "script")
	}) {
		return 0
	}
	for _, s := range is.Scripts {
		most = max(most, s.Interval.V*time.Duration(max(s.Rise.V, s.Fall.V))+s.Timeout.V)
	}
	return min(most, resultsMost)
}

// OnWire returns the settings that the sender and the receiver of an advert must agree on.
func OnWire(i *config.Instance, g *config.Global) any {
	c := RouterConfig(i, g)
	return []any{c.Version, c.VRID, c.AdvertInt, c.AuthType, c.AuthPass, c.HMAC, c.McastDst, c.Peers,
		c.ChecksumMessageOnly, c.OldUnicast, Is6(i)}
}
