package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
)

// handleRecover makes this director the only member of its cluster, without asking the others: they
// are lost, and with them the majority that every change needs. VRRP and health checks do not
// notice.
func (s *Server) handleRecover(r *http.Request) (any, error) {
	if _, ok := httpreq.Conn(r).(*net.UnixConn); !ok {
		return nil, api.Errorf(api.CodeDenied, "only a local user of this host can recover the cluster "+
			"without the other members")
	}
	var req api.RecoverRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	what := "recover: check the state of %s"
	if req.Sure {
		what = "recover without %s"
	}
	httpreq.Describe(r, what, strings.Join(req.Lost, ", "))
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	self := s.self.ID()
	rec, err := s.lost(st, req.Lost)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(rec.Lost))
	for _, m := range rec.Lost {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	reports := s.fleet.Reports(r.Context())
	if err := s.noneLives(reports); err != nil {
		return nil, err
	}
	known := s.lastSigns(st, reports)
	if !req.Sure {
		return api.RecoverResult{Name: self.Name, Lost: names, Known: known}, nil
	}
	kept, err := s.store.Recover()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	if st, err = s.store.WaitReady(ctx, func(st storage.Store) bool { return st.Status().HasQuorum }); err != nil {
		return nil, err
	}
	// They name the lost ones, who would let a newcomer into the old cluster.
	if err := localstore.RevokeTokens(r.Context(), st, cluster.Op{Key: identity.KeyRecovered,
		Value: cluster.JSON(rec)}); err != nil {
		return nil, fmt.Errorf("revoke the join tokens: %w", err)
	}
	s.self.Log.Warn("this director continues as the only member", "lost", names, "known", known, "kept", kept,
		"by", s.auth.Author(r, ""))
	return api.RecoverResult{Name: self.Name, Lost: names, Generation: localstore.ActiveNumber(st), Kept: kept,
		Known: known}, nil
}

// lost is what becomes of the cluster without the members that the operator has named, which must be
// all others.
func (s *Server) lost(st storage.Store, named []string) (rec api.Recovery, err error) {
	self := s.self.ID()
	rec = api.Recovery{By: self.Name, Time: s.self.Now().UTC().Truncate(time.Second),
		Sources: map[string][]netip.Addr{}}
	var others []string
	for _, m := range s.self.Members() {
		if m.ID != self.ID {
			others, rec.Lost = append(others, m.Name), append(rec.Lost, m)
			rec.Sources[m.Name] = s.peers.Sources(m.Name)
		}
	}
	for _, n := range named {
		if !slices.Contains(others, n) {
			return rec, api.Errorf(api.CodeNotFound, "no other member is named %q",
				n).WithHint("clusterctl member list")
		}
	}
	slices.Sort(others)
	named = slices.Sorted(slices.Values(named))
	switch {
	case len(others) == 0:
		return rec, api.Errorf(api.CodeUsage, "%s is already the only member", self.Name)
	case st.Status().HasQuorum:
		return rec, api.Errorf(api.CodeConflict,
			"the cluster has quorum: no recovery is needed").WithHint("to remove a single director: clusterctl member remove NAME")
	case !slices.Equal(slices.Compact(named), others):
		return rec, api.Errorf(api.CodeUsage,
			"--lost names %q, but the other members are %q; recovery removes every other member, so --lost "+
				"must name them all", named, others).
			WithHint("clusterctl recover --lost %s", shellescape.Quote(strings.Join(others, ",")))
	}
	return rec, nil
}

// noneLives refuses to give up a member of which there is a sign of life.
func (s *Server) noneLives(reports []health.Report) error {
	self := s.self.ID()
	for _, rep := range reports {
		if rep.Denied {
			return api.Errorf(api.CodeConflict, "%s is not lost: it is running, but does not recognize "+
				"%s as a member",
				rep.Member.Name, self.Name).
				WithHint("to check whether %s is still a member: clusterctl status", self.Name)
		}
		if rep.Status != nil && rep.Member.ID != self.ID {
			return api.Errorf(api.CodeConflict, "%s answers: it is not lost", rep.Member.Name).
				WithHint("wait a few seconds for the members to elect a leader. To recover without %s, "+
					"first stop clusterd on that member and empty its state directory", rep.Member.Name)
		}
	}
	if m, h := s.heardMember(); m != "" {
		return api.Errorf(api.CodeConflict,
			"%s is running, or died a moment ago: its last VRRP advert arrived on %s %s ago",
			m, h.Interface, s.self.Now().Sub(h.Last).Round(time.Second)).
			WithHint("try again in %v; if that member's adverts still arrive, it is not lost, only "+
				"unreachable from this director: open TCP %s between the two hosts",
				(heardLately - s.self.Now().Sub(h.Last) + time.Second).Round(time.Second), port(self.Address))
	}
	return nil
}

// lastSigns says of each other member why it is silent and when it was heard last. A backup that
// lives behind a closed port looks the same as one that has burnt down: only the operator can tell.
func (s *Server) lastSigns(st storage.Store, reports []health.Report) (lines []string) {
	now, heard := s.self.Now(), s.nodeStatus().Heard
	view := &health.Status{From: s.self.Name()}
	for _, rep := range reports {
		if rep.Member.ID == s.self.ID().ID {
			continue
		}
		line, _ := view.Silence(rep, reports)
		if up := st.LastHeard(rep.Member.ID); up.IsZero() {
			line += fmt.Sprintf("; no message from it since clusterd started here at %s", api.Day(s.self.Started))
		} else {
			line += fmt.Sprintf("; last message at %s, %s ago", up.UTC().Format("15:04:05 UTC"),
				now.Sub(up).Round(time.Second))
		}
		advert := "no VRRP advert seen (a backup sends none)"
		for _, h := range heard {
			if rep.Sends(h.Address) {
				advert = fmt.Sprintf("last VRRP advert on %s at %s, %s ago", h.Interface,
					h.Last.UTC().Format("15:04:05 UTC"), now.Sub(h.Last).Round(time.Second))
			}
		}
		lines = append(lines, line+"; "+advert)
	}
	return lines
}

// heardMember is another member that advertises on a network of this director. One that is backup
// says nothing there.
func (s *Server) heardMember() (name string, heard node.HeardRouter) {
	self := s.self.ID()
	for _, h := range s.nodeStatus().Heard {
		for _, m := range s.self.Members() {
			if m.ID != self.ID && s.peers.Sends(m, h.Address) && s.self.Now().Sub(h.Last) < heardLately {
				return m.Name, h
			}
		}
	}
	return "", heard
}

// heardLately is longer than a worker waits before it reports, and than most intervals of adverts.
const heardLately = 15 * time.Second

func port(address string) string {
	_, p, _ := net.SplitHostPort(address)
	return p
}
