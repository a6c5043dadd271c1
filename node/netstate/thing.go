package netstate

import (
	"net/netip"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
)

// Thing is an address on an interface, a route or a policy rule.
type Thing struct {
	Dev     string // of an address: the interface that it is on, whatever Address.Dev says
	Address config.Address
	Route   *config.Route // then the fields above mean nothing
	Rule    *config.Rule  // likewise
}

// Kind tells things apart that are changed one after the other.
type Kind uint8

// The kinds in the order in which things are added.
const (
	_ Kind = iota
	Address
	Route
	Rule
)

// String returns address, route or rule.
func (k Kind) String() string {
	return [...]string{Address: "address", Route: "route", Rule: "rule"}[k]
}

// Kind is that of a thing.
func (t Thing) Kind() Kind {
	switch {
	case t.Route != nil:
		return Route
	case t.Rule != nil:
		return Rule
	}
	return Address
}

// String names a thing in reports.
func (t Thing) String() string {
	switch t.Kind() {
	case Route:
		return "route " + t.Route.Text
	case Rule:
		return "rule " + t.Rule.Key()
	}
	return "address " + t.Address.Prefix.String() + " on " + t.Dev
}

// noTrack reports whether it stays away when somebody deletes it, until it is wanted anew.
func (t Thing) noTrack() bool {
	switch t.Kind() {
	case Route:
		return t.Route.NoTrack
	case Rule:
		return t.Rule.NoTrack
	}
	return t.Address.NoTrack
}

// Mortal reports whether an earlier release may have added the address with a lifetime. Adopting
// such an address makes it permanent.
func (t Thing) Mortal() bool {
	p := t.Address.Prefix
	return t.Kind() == Address && !t.noTrack() && (p.Addr().Is4() || p.IsSingleIP())
}

// SameAs reports whether the kernel cannot tell t from u, however they are written.
func (t Thing) SameAs(u Thing) bool {
	if t.Kind() != u.Kind() {
		return false
	}
	switch t.Kind() {
	case Route:
		return t.Route.SameAs(*u.Route)
	case Rule:
		return t.Rule.SameAs(*u.Rule)
	}
	a, b := t.Address, u.Address
	a.Dev, b.Dev = t.Dev, u.Dev
	a.UseVMAC, b.UseVMAC = false, false // Dev says what came of it
	return a.Prefix == b.Prefix && (a == b || a.SameAs(b))
}

// place is where a thing is looked for. Nearly always there is one, and the kernel seldom has room
// for more.
type place struct {
	kind       Kind
	dev        string
	prefix     netip.Prefix
	preference int64
}

func (t Thing) place() place {
	switch t.Kind() {
	case Route:
		return place{kind: Route, prefix: t.Route.Dest, preference: t.Route.Metric}
	case Rule:
		return place{kind: Rule, prefix: t.Rule.From, preference: t.Rule.Preference}
	}
	return place{kind: Address, dev: t.Dev, prefix: t.Address.Prefix}
}

// Op adds a thing to the host or removes it.
type Op struct {
	Thing
	Remove bool
	// Void: the thing is wanted again, and stays. See State.Begun.
	Void bool
	// Lost: the kernel had it and has it no more, though nobody asked for that here. These want it.
	Lost []*Owner
	// Look: it should be there. The driver says if it was not.
	Look bool
	// Renew: the address is there, and is replaced with a permanent one.
	Renew bool
	// Foreign: another program has added the address that is to be removed. The host's own addresses may
	// be its secondaries, and must stay.
	Foreign bool
}

// String is the operation as a shell command.
func (o *Op) String() string {
	verb := "add"
	switch {
	case o.Remove:
		verb = "del"
	case o.Renew:
		verb = "replace"
	}
	var words []string
	switch o.Kind() {
	case Route:
		words = append([]string{"ip", "route", verb}, strings.Fields(o.Route.Text)...)
	case Rule:
		words = append([]string{"ip", "rule", verb}, strings.Fields(o.Rule.Key())...)
	default:
		words = []string{"ip", "addr", verb, o.Address.Prefix.String(), "dev", o.Dev}
		if o.Address.Label != "" {
			words = append(words, "label", o.Address.Label)
		}
	}
	return shellescape.QuoteCommand(words)
}
