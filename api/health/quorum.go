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
	"quorate/node"
)

func (s *Status) mergeQuorum(reports []Report) {
	if s.Quorum || s.removed ||
		slices.ContainsFunc(reports, func(r Report) bool { return r.GivenUp != "" }) { // which says more, see silence
		return
	}
	var silent, strange, failed []string
	for _, r := range reports {
		switch {
		case r.Denied: // it lives, and nothing is lost for good
			strange = append(strange, r.Member.Name)
		case r.Status == nil:
			silent = append(silent, r.Member.Name)
		case r.Status.StoreError != "" && !hasJustStarted(r.Status):
			failed = append(failed, r.Member.Name)
		}
	}
	text := fmt.Sprintf("NO QUORUM: %s sees no leader", s.From)
	goesOn := "VRRP and health checks keep working, but "
	leased := slices.ContainsFunc(reports, Report.leased)
	if leased {
		goesOn = "health checks keep working, but "
	}
	todo := "wait for the election, which takes a few seconds"
	switch {
	case s.Etcd != "":
		text, todo = fmt.Sprintf("NO QUORUM: cannot use etcd at %s: %s", s.Etcd,
			cmp.Or(s.etcdError, "no answer yet")),
			cmp.Or(s.etcdTodo, "for details: etcdctl endpoint health")
	case len(strange) > 0 && len(silent) == 0:
		text, todo = fmt.Sprintf("NO QUORUM: the other directors no longer accept this director (%s) as a "+
			"member", s.From), ""
	case len(silent) > 0:
		names, do, are := strings.Join(silent, ", "), "do", "are"
		if len(silent) == 1 {
			do, are = "does", "is"
		}
		text = fmt.Sprintf("NO QUORUM: %s %s not answer", names, do)
		todo = "start clusterd on " + names + " or repair the network between the members"
		if len(strange) == 0 {
			todo += fmt.Sprintf(". If %s %s permanently lost: clusterctl recover --help", names, are)
		}
		if !slices.ContainsFunc(reports, func(r Report) bool { return r.Status == nil && len(ownedBy(r, reports)) == 0 }) {
			todo = "the adverts of " + names + " arrive, so repair the network between the members, or open the cluster port: " +
				"clusterctl doctor, here and there. If both are fine, see journalctl -u clusterd there"
		} else if s.shutOff(reports) {
			todo = fmt.Sprintf("the other hosts are up, so check the firewall and MTU on %s with "+
				"clusterctl doctor. If both are fine, %s", s.From, todo)
		}
		if s.alone(reports) { // it is the first suspect
			todo = fmt.Sprintf("ping other hosts from %[1]s. If none replies, fix the network on %[1]s. "+
				"If any host replies, %[2]s", s.From, todo)
		}
		if fault := s.ownFault(reports); fault != "" {
			text += " (" + fault + ")"
			// this director can do neither, and the others tell it nothing
			todo, goesOn = s.ownRemedy(reports), ""
		}
		if s.lossExplainsSilence(reports) {
			todo = repairLoss
		}
	case len(failed) > 0:
		todo = "fix the store on " + strings.Join(failed, ", ")
	case slices.ContainsFunc(reports, Report.reportsLoss):
		todo = repairLoss
	}
	if leased {
		s.unleased = &Problem{Text: strings.TrimPrefix(text, "NO QUORUM: "), Todo: todo}
		if s.alone(reports) {
			s.unleased.Text += fmt.Sprintf(". Pings fail too, so either %s is cut off or the other members "+
				"are down", s.From)
		}
	}
	s.note(Degraded, problem.NoQuorum, s.Cluster, text+"; "+goesOn+"changes need --local", todo)
}

// votes counts the members that elect a leader and confirm each push.
type votes struct {
	all       int // learners have none
	here      int // answer, and their store is open
	witnesses int // of all
	learners  int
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
			v.learners++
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
	case v.all == 1 && v.learners > 0:
		return "1 voting member: if it fails, pushes are blocked until it returns"
	case v.all == 1:
		return "1 member: if it fails, only a router outside the cluster, such as keepalived, can take over"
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
	s.checkSurvivor(reports)
	if v.all <= 2 && (s.Etcd == "" || v.all == 1) && !slices.ContainsFunc(s.Problems,
		func(p Problem) bool { return p.Verdict != Healthy }) {
		todo := "add a third director or a witness (a member that only votes): clusterctl member add"
		if v.all < 2 {
			todo = "add a second director: clusterctl member add (where keepalived runs, join with --convert)"
		}
		for _, r := range reports {
			if r.Member.Learner { // it has no vote yet
				todo = r.Member.Name + " starts voting as soon as it has caught up"
			}
		}
		s.note(Healthy, problem.FewMembers, s.Cluster, s.Tolerance, todo)
	}
}

// aloneOnPurpose is how long after a recovery a single director is taken for the intended size of the cluster.
const aloneOnPurpose = 30 * 24 * time.Hour

// checkSurvivor warns while the directors that a recovery has dropped are not replaced. Their VIPs had a backup before.
func (s *Status) checkSurvivor(reports []Report) {
	directors := slices.DeleteFunc(slices.Clone(reports), func(r Report) bool { return r.Member.Witness })
	if len(directors) != 1 || directors[0].Status == nil || len(s.VIPs)+len(s.Routes) == 0 {
		return
	}
	name, st := directors[0].Member.Name, directors[0].Status
	recent := st.Recovered != nil && !st.Recovered.Replenished &&
		st.Time.Sub(st.Recovered.Time) < aloneOnPurpose
	if recent && slices.ContainsFunc(st.Recovered.Lost, func(m cluster.Member) bool { return !m.Witness }) {
		s.note(Degraded, problem.Alone, name, fmt.Sprintf("%s is the only director since the recovery at %s, so no member "+
			"can take over its VIPs", name, api.Day(st.Recovered.Time)), "add a second director: clusterctl member add").of(name)
	}
}

// QuorumWatch turns one sample a second of a member's cluster quorum into journal entries. It counts samples, not
// time, so that a director that was stalled does not seem to have been cut off.
type QuorumWatch struct {
	had    bool // since the start
	missed int
}

// Sample returns the entry that a sample causes, if any. The loss of quorum counts from the second sample.
func (w *QuorumWatch) Sample(quorum bool) (node.Entry, bool) {
	const enough = 2
	e, missed := node.Entry{Event: node.EventClusterNoQuorum}, w.missed
	if quorum {
		w.had, w.missed, e.To, e.Detail = true, 0, "over", "this director has cluster quorum again"
		return e, missed >= enough
	}
	if w.had {
		w.missed++
	}
	e.Warn, e.Detail = true, "this director has lost cluster quorum"
	return e, w.missed == enough
}
