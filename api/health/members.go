package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
)

func (s *Status) mergeNode(r Report, own cluster.Status, reports []Report) {
	n := NodeLine{Name: r.Member.Name, Address: r.Member.Address, State: "ready", Role: "follower",
		Sources: r.Sources}
	switch {
	case s.Standalone != "":
		n.Role = "standalone"
	case r.Member.Learner:
		n.Role = "learner"
	case r.Member.ID == own.Leader && s.Quorum:
		n.Role = "leader"
	}
	if n.Witness = r.Member.Witness; n.Witness {
		n.Role = strings.TrimPrefix(n.Role+", witness", "follower, ")
	}
	st := r.Status
	if st == nil {
		n.State, n.Role, n.Error = "unreachable", "-", r.Err
		if s.Quorum || s.ownFault(reports) == "" && !(s.removed && r.Denied) { // else all is said
			s.Problems = append(s.Problems, s.unreachable(r, reports))
		}
		s.Nodes = append(s.Nodes, n)
		return
	}
	s.mergeLocal(&n, r, reports)
	n.Version, n.Saved, n.Workers = st.Version, st.Generation.Saved, st.Workers
	n.Probes, n.Drains = st.Probes, st.Drains
	n.Instances, n.Services, n.Heard, n.Repairs = st.Instances, st.Services, st.Heard, st.Repairs
	// Not st.Missing: a director of an older release reports only the conditions.
	n.Missing, n.CertExpires, n.CertError = api.MissingOf(st.Conditions), st.CertExpires, st.CertError
	for _, in := range st.Instances {
		switch {
		case in.State == "MASTER":
			n.Masters++
		case in.Standby != "":
			n.Standbys++
		case in.State == "FAULT":
			n.Faults++
		default:
			n.Backups++
		}
	}
	if st.StoreError != "" && hasJustStarted(st) {
		s.impair(&n, problem.StoreClosed, "the store is not open ("+st.StoreError+")",
			"wait a few seconds, because clusterd has just started on "+n.Name)
	} else if st.StoreError != "" {
		s.impair(&n, problem.StoreClosed, "the store is not open ("+st.StoreError+")", "on "+n.Name+`: fix the cause `+
			`(see df and journalctl -u clusterd); clusterd retries automatically. If the store is damaged, see `+
			`"Rejoin a director" in docs/incidents.md`)
	}
	s.checkEtcdAccess(&n, st, reports)
	s.checkRefusals(n.Name, st.Store.Refused)
	s.checkGeneration(&n, st.Generation)
	n.Generation = st.Generation.Saved
	for _, w := range st.Workers {
		n.Generation = min(n.Generation, w.Applied)
		s.checkWorker(&n, w, reports)
	}
	s.checkLag(&n)
	s.Nodes = append(s.Nodes, n)
}

// checkEtcdAccess reports a director that etcd locks out while others have quorum. If the director does not know that
// its credentials are the cause, the evidence is that it has not followed the migration to new ones.
func (s *Status) checkEtcdAccess(n *NodeLine, st *api.NodeStatus, reports []Report) {
	e := st.Store.Etcd
	if e == nil || !s.Quorum || st.Store.HasQuorum {
		return
	}
	missedMigration := st.Store.Applied > 0 && slices.ContainsFunc(reports, func(r Report) bool {
		return r.Status != nil && r.Status.Store.Etcd != nil && r.Status.Migrations > st.Migrations
	})
	if e.Todo != "" || missedMigration {
		s.impair(n, problem.StoreCredentials, "cannot use etcd: "+e.Error, "on "+n.Name+": "+
			cmp.Or(e.Todo, "if this lasts, repeat the last clusterctl migrate --to etcd there"))
	}
}

// impair adds a problem that keeps a director from being ready.
func (s *Status) impair(n *NodeLine, code Code, text, todo string) *Problem {
	n.State, n.Error = "impaired", cmp.Or(n.Error, text)
	return s.note(Degraded, code, n.Name, n.Name+": "+text, todo).of(n.Name)
}

// checkRefusals reports the messages of other members that a member rejects.
func (s *Status) checkRefusals(name string, list []cluster.Refusal) {
	for _, x := range list {
		switch {
		case x.Late: // more often the receiver was away than the sender
			s.note(Healthy, problem.Refused, name, fmt.Sprintf("%s: ignoring some messages from %s. This is usual "+
				"after a stall or a network outage, and clears within a minute", name, x.Member), "").of(name).as(x.Member)
		case x.Member != "": // any member can cause that, so the receiver stays ready
			s.note(Degraded, problem.Refused, name, fmt.Sprintf("%s: rejecting messages from %s: %s", name, x.Member,
				x.Reason), cmp.Or(x.Todo, api.Intruded(x.Member))).of(name).as(x.Member)
		case name == s.From: // all members say the same
			s.note(Degraded, problem.StoreInvalid, s.Cluster, x.Reason, cmp.Or(x.Todo,
				"to find out which member wrote the invalid entry, run journalctl -u clusterd on the "+
					"current leader and on the previous one"))
		}
	}
}

// hasJustStarted reports whether a cluster worker may still be opening its store.
func hasJustStarted(st *api.NodeStatus) bool {
	return !st.Started.IsZero() && st.Time.Sub(st.Started) < 3*time.Second
}
