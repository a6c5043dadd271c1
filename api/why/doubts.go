package why

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/node"
)

// withoutWitnesses returns a copy of ev in which only directors are silent. A witness owns no VIP and runs
// no check, so its missing journal casts no doubt on a story.
func withoutWitnesses(ev *api.Events) *api.Events {
	out := *ev
	out.Silent, out.SilentWitnesses = maps.Clone(ev.Silent), nil
	for _, name := range ev.SilentWitnesses {
		delete(out.Silent, name)
	}
	return &out
}

// missing names the directors whose journals could not be read, except one. It is empty if there are none.
func missing(ev *api.Events, except string) string {
	names := slices.Sorted(maps.Keys(ev.Silent))
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return name == except }), ", ")
}

// notFound is the error for a search without result, which only covers the journals that were read.
func notFound(ev *api.Events, text string) error {
	if names := missing(ev, ""); names != "" {
		text += " (events from " + names + " are missing)"
	}
	return api.Errorf(api.CodeNotFound, "%s", text)
}

// unknownBefore reports whether a director whose journal is missing, rather than old, may have been the
// owner before the takeover t. A takeover that names the previous owner's address settles the question.
func (p *past) unknownBefore(t node.Entry, old string) bool {
	if t.To != "MASTER" || isAdoption(t) || missing(p.Events, old) == "" {
		return false
	}
	heard := heardOwner(t)
	return p.Addresses[heard] == "" && (old == "" || old == t.Node) ||
		heard == "" && t.Reason == "master-down"
}

// stillMaster reports whether a director answers, last logged MASTER and has not restarted since a given
// time. running means that its vrrp worker has logged something since then, so it is not stalled or dead.
func (p *past) stillMaster(name string, since time.Time) (master, running bool) {
	if _, silent := p.Silent[name]; silent {
		return false, false
	}
	for _, e := range p.states {
		if e.Node == name {
			master = e.To == "MASTER"
		}
	}
	for _, e := range p.Entries {
		if e.Node != name || !e.Time.After(since) {
			continue
		}
		if e.Event == node.EventWorkerDied && e.Instance == "vrrp" ||
			e.Event == node.EventConfigApplied && e.First {
			return false, false
		}
		running = running || e.Event.Subject() == "vrrp"
	}
	return master, master && running
}

// addLaterEvents adds what shows that the transition may not be the whole story: a previous owner that
// is still MASTER, or a later stall during which a director without a journal may have taken over.
func (p *past) addLaterEvents(s *Story) {
	t := s.Transition
	if t.To != "MASTER" {
		return
	}
	if _, running := p.stillMaster(s.From, t.Time); running && s.From != t.Node &&
		p.stallAt(s.From, t.Time) != nil {
		s.Because += ". " + s.From + " has since resumed, and still considers itself MASTER"
	}
	names := missing(p.Events, t.Node)
	for _, e := range slices.Backward(p.Entries) {
		if names != "" && e.Node == t.Node && e.Event == node.EventVRRPLapse && e.Time.After(t.Time) {
			s.Unseen = append(s.Unseen, fmt.Sprintf("whether %s took over later, while %s was stalled "+
				"(the stall ended at %s)", names, t.Node, e.Time.UTC().Format("2006-01-02 15:04:05 UTC")))
			return
		}
	}
}
