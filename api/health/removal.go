package health

import (
	"fmt"
	"strings"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
)

// mergeRemoval says what a removed member cannot learn from its own copy of the store. Who has a
// quorum was not removed: it hears of its removal from the log.
func (s *Status) mergeRemoval(reports []Report) (proven bool) {
	var say []string
	var denied []uint64
	var members []cluster.Member
	var self uint64
	for _, r := range reports {
		members = append(members, r.Member)
		if r.Member.Name == s.From {
			self = r.Member.ID
			if r.Status != nil && r.Status.StoreError == "" && r.Status.Store.HasQuorum {
				return false
			}
		}
		if r.Denied && r.GivenUp == "" && !r.Member.Learner {
			say, denied = append(say, r.Member.Name), append(denied, r.Member.ID)
		}
	}
	switch {
	case len(say) == 0:
	case cluster.ProvesRemoval(members, self, denied):
		s.note(Degraded, problem.RemovedMember, s.From, fmt.Sprintf("%s was removed from the cluster, or its key "+
			"was replaced: its requests are rejected by %s",
			s.From, strings.Join(say, ", ")),
			"stop clusterd here; to reuse the host, empty its state directory and rejoin the cluster")
		return true
	default:
		s.note(Degraded, problem.RemovedMember, s.From, fmt.Sprintf("%[2]s may have been removed from the cluster: its requests "+
			"are rejected by %[1]s",
			strings.Join(say, ", "), s.From),
			fmt.Sprintf("to find out whether %s was really removed, run clusterctl status on another "+
				"director. Do not empty the state directory until you are sure", s.From))
	}
	return false
}

// mergeRemoved makes the whole status of a director that was removed: of the cluster it knows
// nothing that counts.
func (s *Status) mergeRemoved(r Report) {
	st := r.Status
	s.Removed, s.Cluster = true, st.Cluster.Name
	text := fmt.Sprintf("%s was removed from cluster %s (it was notified at %s) and has released its "+
		"VIPs and services", s.From, s.Cluster, api.Day(st.Removed.Time))
	for _, in := range st.Instances {
		if in.State == "MASTER" {
			text = fmt.Sprintf("%s was removed from cluster %s but still holds %s", s.From, s.Cluster,
				strings.Join(in.VIPs, ", "))
		}
	}
	s.Nodes = append(s.Nodes, NodeLine{Name: s.From, Address: r.Member.Address, State: "removed", Role: "-",
		Version: st.Version, Instances: st.Instances,
		Services: st.Services, Workers: st.Workers, Heard: st.Heard})
	s.note(Degraded, problem.RemovedMember, s.From, text, api.RemovedTodo(r.Member))
	s.rankProblems()
}
