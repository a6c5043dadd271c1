package health

import (
	"fmt"
	"slices"

	"quorate/api"
	"quorate/node"
)

// votes counts the members that elect a leader and confirm each push.
type votes struct {
	all       int // learners have none
	here      int // answer, and their store is open
	witnesses int // of all
	// strange live, and take the member that asked for a stranger.
	strange int
	// goesOn is what does without a majority.
	goesOn string
}

func votesOf(reports []Report) (v votes) {
	v.goesOn = "VRRP and health checks continue"
	for _, r := range reports {
		if r.leased() {
			v.goesOn = "VIPs configured with \"takeover quorum\" have no owner"
		}
		if r.Member.Learner {
			continue
		}
		v.all++
		if r.Member.Witness {
			v.witnesses++
		}
		if r.Denied {
			v.strange++
		}
		if r.Status != nil && r.Status.StoreError == "" {
			v.here++
		}
	}
	return v
}

// tolerance says what can be lost now before nothing can be pushed any more, or what has to come
// back.
func (v votes) tolerance(quorum bool) string {
	majority := v.all/2 + 1
	members := api.Plural(v.all, "member")
	if v.witnesses > 0 {
		members += fmt.Sprintf(" (%d as witness)", v.witnesses)
	}
	if v.here < v.all {
		members = fmt.Sprintf("%d of %s available", v.here, members)
	}
	spare := v.here - majority
	switch {
	case !quorum && v.strange > 0:
		return fmt.Sprintf("NO QUORUM: %s, because the other directors no longer accept this one as a "+
			"member; run clusterctl status", members)
	case !quorum && spare < 0:
		return fmt.Sprintf("NO QUORUM: %s; pushes need %s; %s. If the others are permanently lost: "+
			"clusterctl recover --help", members, api.Plural(-spare, "more member"), v.goesOn)
	case !quorum:
		return fmt.Sprintf("NO QUORUM: %s, but no leader, so pushes fail. An election takes a few seconds; "+
			"if this persists, run clusterctl status", members)
	case v.all == 1:
		return "1 member: no other director can take over if it fails"
	case spare <= 0:
		return members + ": if one fails, pushes are blocked until it returns; meanwhile, " + v.goesOn
	case v.here < v.all:
		return fmt.Sprintf("%s: the cluster can lose %s and still accept pushes", members,
			api.Plural(spare, "more member"))
	}
	return fmt.Sprintf("%s: the cluster can lose %s and still accept pushes", members, api.Plural(spare, "member"))
}

// etcdTolerance is that of a cluster whose majority is that of an etcd.
func (v votes) etcdTolerance(quorum bool) string {
	if !quorum {
		return "NO QUORUM: pushes are blocked until etcd answers; " + v.goesOn
	}
	return api.Plural(v.all, "member") + ": pushes work from any member as long as etcd has quorum"
}

// mergeTolerance says what can be lost, and remarks, when nothing is wrong, that a cluster looks
// redundant and is not.
func (s *Status) mergeTolerance(reports []Report) {
	v := votesOf(reports)
	s.Tolerance = v.tolerance(s.Quorum)
	if s.Etcd != "" {
		s.Tolerance = v.etcdTolerance(s.Quorum)
	}
	for _, r := range reports {
		for i := 0; r.Status != nil && i < len(r.Status.Conditions); i++ {
			if c := r.Status.Conditions[i]; c.Kind == node.EventClusterGivenUp {
				s.split = c.Text
			}
		}
	}
	if s.split != "" {
		s.Tolerance += "\n" + s.split
	}
	if v.all <= 2 && (s.Etcd == "" || v.all == 1) && !slices.ContainsFunc(s.Problems,
		func(p Problem) bool { return p.Verdict != Healthy }) {
		todo := "add a third director or a witness (a member that only votes): clusterctl member add"
		if v.all < 2 {
			todo = "add a second director: clusterctl member add"
		}
		for _, r := range reports {
			if r.Member.Learner { // it has no vote yet
				todo = r.Member.Name + " starts voting as soon as it has caught up"
			}
		}
		s.note(Healthy, s.Cluster, s.Tolerance, todo)
	}
}
