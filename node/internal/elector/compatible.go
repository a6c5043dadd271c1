package elector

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

// askedWithin is until it is known whether somebody else on the segment has an address that has
// just been taken: a typing error may name another host's.
const askedWithin = 3 * time.Second

// CompareVRRP says what a new configuration does to the elections of a director. apart: adverts
// look different, so that a program which knows no Former must switch with all others at once.
// deaf: an instance moves to another interface, where nobody hears those that have not switched.
// settle is how long it takes until a director that hears nobody has become owner.
func CompareVRRP(was, is *config.Config) (settle time.Duration, apart, deaf bool) {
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
		at := counterpart(i, is.Instances, was.Instances)
		deaf = deaf || at < 0 && wentTo(i, was, is)
		if at < 0 || !reflect.DeepEqual(onWire(was.Instances[at], &was.Global), onWire(i, &is.Global)) {
			apart = true
		}
	}
	a, b := *was, *is
	a.VirtualServers, a.ServerGroups, b.VirtualServers, b.ServerGroups = nil, nil, nil, nil
	changes := diff.Of(&a, &b)
	if apart || slices.ContainsFunc(changes, mayMove) {
		// a better one discards what it hears, and takes over as if it heard nobody
		return election + time.Second/2 + max(asked, results(is, changes)), apart, deaf
	}
	if len(changes) > 0 {
		return longest + time.Second/2 + asked, false, false
	}
	return 0, false, false
}

// wentTo says whether a new instance is one that was on another interface.
func wentTo(i *config.Instance, was, is *config.Config) bool {
	there := *i
	return slices.ContainsFunc(was.Instances, func(o *config.Instance) bool {
		there.Interface = o.Interface
		return o.Interface.V != i.Interface.V && (o.Name == i.Name || alike(o, &there)) &&
			Continuation(o, was.Instances, is.Instances) < 0
	})
}

// mayMove says whether a change may give an address to another director: all of an instance but who
// is told of it, and what is tracked.
func mayMove(c diff.Change) bool {
	switch c.Kind {
	case "instance":
		return !strings.HasPrefix(c.Field, "notify") && !strings.HasPrefix(c.Field, "garp") &&
			c.Field != "smtp_alert" && c.Field != "name"
	case "script", "tracker", "group":
		return true
	}
	return strings.Contains(c.Field, "script") // who runs them
}

// resultsMost bounds how long a push waits for scripts.
const resultsMost = 25 * time.Second

// results is how long scripts take to say something new, if any of them is changed or tracked anew.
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

// onWire is what both sides of an advert have to agree on.
func onWire(i *config.Instance, g *config.Global) any {
	c := vrrpConfig(i, g)
	return []any{c.Version, c.VRID, c.AdvertInt, c.AuthType, c.AuthPass, c.HMAC, c.McastDst, c.Peers,
		c.ChecksumMessageOnly, c.OldUnicast, is6(i)}
}
