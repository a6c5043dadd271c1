package storeadmin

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
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
)

// HandleRecover makes this director the only member, without the consent of the others: they are
// lost, and with them the majority that any change needs. VRRP and health checks are not affected.
func (s *Service) HandleRecover(r *http.Request) (any, error) {
	if _, ok := httpreq.Conn(r).(*net.UnixConn); !ok {
		return nil, api.Errorf(api.CodeDenied, "recovery must be started on the surviving director itself, "+
			"not through a remote context")
	}
	var req api.RecoverRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	what := "recover (status check of %s)"
	if req.Sure {
		what = "recover without %s"
	}
	httpreq.Describe(r, what, strings.Join(req.Lost, ", "))
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	self := s.Self.ID()
	rec, err := s.planRecovery(st, req.Lost)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(rec.Lost))
	for _, m := range rec.Lost {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	reports := s.Fleet.Reports(r.Context())
	if err := s.checkAllLost(reports); err != nil {
		return nil, err
	}
	known := s.lastContacts(st, reports)
	if !req.Sure {
		return api.RecoverResult{Name: self.Name, Lost: names, Known: known}, nil
	}
	kept, err := s.Store.Recover()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	if st, err = s.Store.WaitReady(ctx, func(st storage.Store) bool { return st.Status().HasQuorum }); err != nil {
		return nil, err
	}
	ops := []cluster.Op{{Key: identity.KeyRecovered, Value: cluster.JSON(rec)}}
	// This member may have missed the last write of a variable, and scripts trust what they read.
	if rules.Understood(st, rules.NewFeatures, "variables") == nil {
		ops = append(ops, cluster.Op{Key: rules.KeyVariables})
	}
	// The tokens name the lost members, which would admit a new host to the old cluster.
	if err := localstore.RevokeTokens(r.Context(), st, ops...); err != nil {
		return nil, api.Errorf(api.AsError(err).Code,
			"the cluster was recovered, but its join tokens could not be revoked: %v", err).
			WithHint("run clusterctl token list, then clusterctl token revoke for each token")
	}
	s.Self.Log.Warn("this director is now the only member; the previous cluster data was backed up",
		"lost", names, "known", known, "kept", kept, "by", s.Auth.Author(r, ""))
	return api.RecoverResult{Name: self.Name, Lost: names, Generation: localstore.ActiveNumber(st), Kept: kept,
		Known: known}, nil
}

// planRecovery checks that named lists all other members, and returns the record of the recovery.
func (s *Service) planRecovery(st storage.Store, named []string) (rec api.Recovery, err error) {
	self := s.Self.ID()
	rec = api.Recovery{By: self.Name, Time: s.Self.Now().UTC().Truncate(time.Second),
		Sources: map[string][]netip.Addr{}}
	var others []string
	for _, m := range s.Self.Members() {
		if m.ID != self.ID {
			others, rec.Lost = append(others, m.Name), append(rec.Lost, m)
			rec.Sources[m.Name] = s.Peers.Sources(m.Name)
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
			"--lost must list every other member, because only this director remains after a recovery "+
				"(got %q, expected %q)", named, others).
			WithHint("clusterctl recover --lost %s", shellescape.Quote(strings.Join(others, ",")))
	}
	return rec, nil
}

// checkAllLost refuses to drop a member that shows any sign of life.
func (s *Service) checkAllLost(reports []health.Report) error {
	self := s.Self.ID()
	for _, rep := range reports {
		if rep.Denied {
			return api.Errorf(api.CodeConflict, "%s is not lost: it is running, and reports that this "+
				"director (%s) is not a member",
				rep.Member.Name, self.Name).
				WithHint("%s may have been removed from the cluster. To find out, run clusterctl status "+
					"on both hosts", self.Name)
		}
		if rep.Status != nil && rep.Member.ID != self.ID {
			return api.Errorf(api.CodeConflict, "%s is not lost: it is running and reachable",
				rep.Member.Name).
				WithHint("you may not need a recovery: wait a few seconds, then check with clusterctl "+
					"status whether cluster quorum is back. To recover without %[1]s anyway, first stop "+
					"clusterd on %[1]s and empty its state directory", rep.Member.Name)
		}
	}
	_, port, _ := net.SplitHostPort(self.Address)
	if m, h := s.advertisingMember(); m != "" {
		return api.Errorf(api.CodeConflict,
			"%s may still be running: its last VRRP advert arrived on interface %s (%s ago)",
			m, h.Interface, s.Self.Now().Sub(h.Last).Round(time.Second)).
			WithHint("recovery is refused until the adverts have stopped; try again in %v. If they "+
				"continue, that member is alive but unreachable: check its clusterd, and open TCP port %s "+
				"between the two hosts. If it has left the cluster, stop its keepalived until the recovery is done",
				(recentAdvert - s.Self.Now().Sub(h.Last) + time.Second).Round(time.Second), port)
	}
	return nil
}

// lastContacts describes why each other member is unreachable and when it was last heard. A backup
// behind a blocked port looks the same as a destroyed one; only the operator can tell them apart.
func (s *Service) lastContacts(st storage.Store, reports []health.Report) (lines []string) {
	now, heard := s.Self.Now(), s.Fleet.Own().Heard
	view := &health.Status{From: s.Self.Name()}
	for _, rep := range reports {
		if rep.Member.ID == s.Self.ID().ID {
			continue
		}
		line, _ := view.Silence(rep, reports)
		if up := st.LastHeard(rep.Member.ID); up.IsZero() {
			line += fmt.Sprintf("; no message from that member since clusterd started here at %s",
				api.Day(s.Self.Started))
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

// advertisingMember returns a member whose adverts this director has recently received. Backups
// send none.
func (s *Service) advertisingMember() (name string, heard node.HeardRouter) {
	self := s.Self.ID()
	for _, h := range s.Fleet.Own().Heard {
		for _, m := range s.Self.Members() {
			if m.ID != self.ID && s.Peers.Sends(m, h.Address) && s.Self.Now().Sub(h.Last) < recentAdvert {
				return m.Name, h
			}
		}
	}
	return "", heard
}

// recentAdvert is longer than the worker's reporting interval and most advert intervals.
const recentAdvert = 15 * time.Second
