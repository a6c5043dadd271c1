package locator

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/dropin"
	"quorate/node"
	"quorate/node/host/statedir"
)

// Clone describes this host if it is a clone, and otherwise returns nil.
func (s *Service) Clone() *api.Clone {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clone
}

func (s *Service) setClone(c *api.Clone) {
	s.mu.Lock()
	s.clone = c
	s.mu.Unlock()
	s.Self.SetClone(c != nil)
}

func (s *Service) describeClone(originalRuns bool) *api.Clone {
	c := &api.Clone{Of: s.Self.Name(), OriginalRuns: originalRuns, StateDir: s.Self.Dir,
		Keepalived: dropin.Follows(s.Self.Dir) != ""}
	if old := s.Clone(); old != nil {
		c.Host, c.Original = old.Host, old.Original
	}
	return c
}

// standDown makes this host a clone of the director that runs at an address. own is this host's address.
func (s *Service) standDown(original, own netip.Addr) {
	c := s.describeClone(true)
	c.Host, c.Original = own, original
	if old := s.Clone(); old == nil || !old.OriginalRuns {
		s.Self.Log.Error("this host is a clone of a running director, so it takes no VIP and does not vote",
			"original", original, "next", "clusterctl status")
	}
	s.logFailure(s.become(c))
}

// become puts a clone's restrictions in force. The saved drain also keeps them across a restart.
func (s *Service) become(c *api.Clone) error {
	s.setClone(c)
	s.Peers.SyncMembers()
	s.Store.Review()
	if old := s.Overrides.CloneDrain(); old != nil && old.Barred == c.OriginalRuns {
		return nil
	}
	return s.Overrides.SetCloneDrain(&node.VIPOrder{Node: c.Of, By: "clusterd",
		Why:  "this host is a clone of " + c.Of,
		Time: s.Self.Now().UTC(), Local: true, Barred: c.OriginalRuns})
}

// resume lifts a clone's restrictions.
func (s *Service) resume() error {
	if err := s.Overrides.SetCloneDrain(nil); err != nil {
		return err
	}
	s.Self.Log.Warn("this clone takes the place of its original")
	s.setClone(nil)
	s.Peers.SyncMembers()
	return nil
}

func (s *Service) logFailure(err error) {
	if err != nil {
		s.Self.Log.Debug("cannot save that this host is a clone; retrying", "error", err)
	}
}

// Claim lets this host act as its member, unless another host does that.
func (s *Service) Claim(ctx context.Context) error {
	if !s.isDisplaced() && !s.Self.IsClone() {
		return nil
	}
	s.Survey(ctx)
	s.surveying.Lock()
	defer s.surveying.Unlock()
	switch c := s.Clone(); {
	case ctx.Err() != nil:
		return ctx.Err()
	case c == nil:
		return nil
	case c.OriginalRuns:
		return c.Refusal()
	}
	return s.resume()
}

const (
	// cloneSeenFor is how long a clone is reported after its last survey.
	cloneSeenFor = 4 * time.Second
	maxClones    = 16
)

type cloneKey struct {
	member uint64
	host   netip.Addr
}

type sighting struct {
	api.Clone
	last time.Time
}

// noteClone records a caller that says that it is a clone.
func (s *Service) noteClone(of cluster.Member, from netip.Addr, said api.Clone) {
	c := api.Clone{Of: of.Name, Host: from, OriginalRuns: said.OriginalRuns, Keepalived: said.Keepalived,
		StateDir: statedir.Default}
	if dir := said.StateDir; filepath.IsAbs(dir) && dir == api.Printable(dir, 200) {
		c.StateDir = filepath.Clean(dir)
	}
	s.sightings()
	s.mu.Lock()
	defer s.mu.Unlock()
	key := cloneKey{of.ID, from}
	_, known := s.clones[key]
	if !known && len(s.clones) >= maxClones {
		return
	}
	if !known {
		s.Self.Log.Warn("a clone of a member is running", "member", of.Name, "at", from,
			"next", "clusterctl status")
	}
	if s.clones == nil {
		s.clones = map[cloneKey]sighting{}
	}
	s.clones[key] = sighting{c, time.Now()}
}

// sightings forgets the clones that have stopped calling, and returns the others.
func (s *Service) sightings() (list []api.Clone) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.clones, func(_ cloneKey, c sighting) bool { return time.Since(c.last) > cloneSeenFor })
	for _, c := range s.clones {
		list = append(list, c.Clone)
	}
	slices.SortFunc(list,
		func(a, b api.Clone) int { return cmp.Or(a.Host.Compare(b.Host), cmp.Compare(a.Of, b.Of)) })
	return list
}
