package takeovercmd

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/internal/rules/advertauth"
)

// difference is a setting in which keepalived differs from a configuration. Without values it is a secret,
// and without a setting one of them lacks the instance.
type difference struct {
	instance    string
	setting     setting
	theirs, own string
}

// mismatch is the error that the daemons run different settings. Waiting does not end it.
type mismatch struct {
	list    []difference
	ownName string // what keepalived was compared with
}

func (m *mismatch) Error() string {
	var texts []string
	for _, d := range m.list {
		text := fmt.Sprintf("%s is %s in keepalived, but %s in %s", d.setting, d.theirs, d.own, m.ownName)
		switch {
		case d.setting == "" && d.own == "":
			text = "vrrp_instance runs in keepalived, but " + m.ownName + " has no instance " + d.instance
		case d.setting == "":
			text = "vrrp_instance is in " + m.ownName + ", but keepalived has no instance " + d.instance
		case d.theirs == "":
			text = fmt.Sprintf("%s differs between keepalived and %s", d.setting, m.ownName)
		}
		texts = append(texts, d.instance+": "+text)
	}
	return abridged(texts)
}

func abridged(texts []string) string {
	const shown = 8
	if more := len(texts) - shown; more > 0 {
		texts = append(texts[:shown:shown], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, "; ")
}

// pair is one virtual router in both daemons.
type pair struct {
	theirs *instance
	own    *router
}

// counterpart finds the same virtual router in another list, although it may differ in its VRID, interface or
// name.
func counterpart(r *router, list []*router) *router {
	for _, same := range []func(o *router) bool{
		func(o *router) bool { return o.iface == r.iface && o.vrid == r.vrid && o.ipv6 == r.ipv6 },
		func(o *router) bool { return o.name == r.name },
		func(o *router) bool {
			return slices.ContainsFunc(r.vips, func(vip netip.Addr) bool { return slices.Contains(o.vips, vip) })
		},
	} {
		if at := slices.IndexFunc(list, same); at >= 0 {
			return list[at]
		}
	}
	return nil
}

// comparison compares what keepalived runs with the configuration that is to replace it, or that it is to
// replace.
type comparison struct {
	theirs  []*instance
	own     []*router
	ownName string
	global  *config.Global // of own
	file    []*router      // keepalived's file, which is evidence only of secrets that nothing else shows
	// unrelated reports whether one of own's instances has nothing to do with this keepalived. It may be nil.
	unrelated func(*router) bool
	// speaksBoth says that own also sends and accepts adverts without authentication, see
	// advertauth.DependsOnVersion.
	speaksBoth bool
	skipWire   bool
}

// run returns the instances that correspond, or a *mismatch.
func (c comparison) run(ctx context.Context) (pairs []pair, err error) {
	var found []difference
	left := slices.Clone(c.own)
	for _, k := range c.theirs {
		own := counterpart(k.router, c.own)
		if own == nil {
			found = append(found, difference{instance: k.name})
			continue
		}
		left = slices.DeleteFunc(left, func(r *router) bool { return r == own })
		p := pair{k, own}
		if k.settings[setAuthType] == none && advertauth.DependsOnVersion(own.cfg, c.global) && k.strict {
			if !c.speaksBoth {
				return nil, &strictOffError{k.name}
			}
			own.settings[setAuthType] = none
		}
		pairs, found = append(pairs, p), append(found, p.differences()...)
	}
	for _, r := range left {
		if c.unrelated == nil || !c.unrelated(r) {
			found = append(found, difference{instance: r.name, own: r.name})
		}
	}
	if len(found) == 0 && !c.skipWire {
		found, err = secretDifferences(ctx, pairs, c.file)
	}
	if len(found) > 0 {
		return nil, &mismatch{found, c.ownName}
	}
	return pairs, err
}

func (p pair) differences() (found []difference) {
	k := p.theirs
	for _, s := range slices.Sorted(maps.Keys(k.settings)) {
		d := difference{instance: k.name, setting: s, theirs: k.settings[s], own: p.own.settings[s]}
		switch {
		case d.own == "", d.own == d.theirs:
			continue
		case s == setSource && k.source.IsValid() && k.source == p.own.source:
			continue
		case s == setAccept && d.theirs == "off": // keepalived's firewall rules go with it
			continue
		case s == setPassword:
			d.theirs, d.own = "", ""
		}
		found = append(found, d)
	}
	if k.cfg != nil && k.cfg.AuthHMAC != nil && len(found) == 0 && !sameSecrets(k.cfg, p.own.cfg) {
		found = append(found, difference{instance: k.name, setting: setHMACKey})
	}
	return found
}

// strictOffError says that keepalived ignores an instance's authentication block.
type strictOffError struct{ instance string }

func (e *strictOffError) Error() string {
	return fmt.Sprintf("keepalived runs %s without the authentication of its file, so the other routers "+
		"would reject clusterd's adverts. Before 2.3.0, keepalived takes \"vrrp_strict off\" for on. "+
		"On each router, delete that line and the authentication block, and reload keepalived", e.instance)
}
