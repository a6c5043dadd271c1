package health

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/node"
)

// Verdict is the one word about the whole cluster.
type Verdict string

// Verdicts, from good to bad.
const (
	Healthy  Verdict = "HEALTHY"
	Degraded Verdict = "DEGRADED" // everything is served, but something needs attention
	Critical Verdict = "CRITICAL" // an address or a service is not served as it should be
)

// Problem is one thing that is not as it should be and what to do about it.
type Problem struct {
	Verdict Verdict `json:"severity"` // HEALTHY for a mere remark
	Subject string  `json:"subject"`  // a node, an instance, a service
	Text    string  `json:"text"`
	Todo    string  `json:"todo,omitempty"`
	// the directors that say so of themselves; their names stand before what Text says
	On []string `json:"on,omitempty"`
	// Kind is the kind of the condition that those directors report, or the event that matches a BGP problem.
	Kind node.EventKind `json:"-"`
}

// Status is the whole cluster as seen from one member: what GET /api/v1/status answers.
type Status struct {
	APIVersion string    `json:"apiVersion"`
	Verdict    Verdict   `json:"verdict"`
	Problems   []Problem `json:"problems"`
	Cluster    string    `json:"cluster"`
	// Standalone is the configuration file of a director that belongs to no cluster.
	Standalone string `json:"standalone,omitempty"`
	// From is no member any more, and knows nothing of the others
	Removed bool      `json:"removed,omitempty"`
	From    string    `json:"from"` // the member that answered
	Time    time.Time `json:"time"`
	Quorum  bool      `json:"quorum"`
	Etcd    string    `json:"etcd,omitempty"` // its endpoints, if an etcd has the store
	// how many members may be lost, or must come back, for pushes
	Tolerance  string          `json:"tolerance,omitempty"`
	Leader     string          `json:"leader,omitempty"`
	Term       uint64          `json:"term"`
	Generation int64           `json:"generation"` // active, as this member knows it
	PushedBy   string          `json:"pushed_by,omitempty"`
	PushedAt   time.Time       `json:"pushed_at,omitzero"`
	Nodes      []NodeLine      `json:"nodes"`
	VIPs       []VIPLine       `json:"vips"`
	Services   []ServiceStatus `json:"services"` // of many the worst
	Counts     ServiceCounts   `json:"service_counts"`
	Routes     []RouteLine     `json:"routes,omitempty"`
	Neighbors  []NeighborLine  `json:"neighbors,omitempty"`

	trial   *cluster.Trial // of Generation
	split   string         // who belongs to the cluster as it was before a Recovery
	removed bool           // the member that was asked is none any more
	// unleased says why there is no majority, without which takeover quorum has nobody own an
	// address; its Todo is the way to one.
	unleased *Problem
	// why the etcd is of no use to From
	etcdError string
}

// NodeLine is one director in Status.
type NodeLine struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	State   string `json:"state"` // ready, impaired or unreachable
	// leader, follower, learner, witness; what the answering member knows
	Role        string                `json:"role"`
	Witness     bool                  `json:"witness,omitempty"` // it runs nothing of what is pushed
	Version     string                `json:"version,omitempty"`
	Generation  int64                 `json:"generation"` // the lowest that all its workers run
	Saved       int64                 `json:"saved"`
	Masters     int                   `json:"masters"`
	Backups     int                   `json:"backups"`
	Faults      int                   `json:"faults"`
	Instances   []node.InstanceStatus `json:"instances,omitempty"`
	Services    []node.ServiceStatus  `json:"services,omitempty"`
	Workers     []api.WorkerStatus    `json:"workers,omitempty"`
	Heard       []node.HeardRouter    `json:"heard,omitempty"`
	Sources     []netip.Addr          `json:"sources,omitempty"`     // from which it sends adverts
	Repairs     map[string]int        `json:"repairs,omitempty"`     // see NodeStatus
	Missing     []string              `json:"missing,omitempty"`     // see NodeStatus
	CertExpires time.Time             `json:"cert_expires,omitzero"` // see NodeStatus
	CertError   string                `json:"cert_error,omitempty"`  // see NodeStatus
	// by how much its clock is ahead, if that is worth a word
	Ahead   time.Duration  `json:"clock_ahead_ns,omitempty"`
	Drained *node.VIPOrder `json:"drained,omitempty"` // by whom, since when and why
	Local   *api.Local     `json:"local,omitempty"`   // changes that apply to this director only
	Error   string         `json:"error,omitempty"`
}

// VIPLine is one virtual address in Status.
type VIPLine struct {
	VIP      string   `json:"vip"`
	Instance string   `json:"instance"`
	VRID     int      `json:"vrid"`
	Owner    string   `json:"owner,omitempty"` // node name; empty when there is none or more than one
	Owners   []string `json:"owners"`          // everyone who says MASTER
	// the owner's address as backups hear it, when no member that answers owns it
	Heard string `json:"heard,omitempty"`
	// that is a router which the configuration names as peer
	Peer bool `json:"peer,omitempty"`
	// "keepalived (pid 4) on d1": another program of a member's host owns it, and no member
	Beside string `json:"beside,omitempty"`
	// the director that was asked is cut off, and cannot know who owns it
	Unseen bool        `json:"unseen,omitempty"`
	Since  time.Time   `json:"since,omitzero"`
	Next   []Candidate `json:"next"`
	Reason string      `json:"reason,omitempty"` // of the owner's transition
	Detail string      `json:"detail,omitempty"`
	// the order by which its owner has it
	Moved *node.VIPOrder `json:"moved,omitempty"`
	// the takeover timing of the next director in line, else of the owner
	Timing node.Timing `json:"timing,omitzero"`

	denies string // the member at the address Heard, which says that it is not the owner
}

// Candidate is a director that could own a VIP, in the order in which they would.
type Candidate struct {
	Node     string `json:"node"`
	State    string `json:"state"`
	Priority int    `json:"priority"`
}

// ServiceStatus is one virtual server in Status, as the director that owns its address sees it.
type ServiceStatus struct {
	node.ServiceStatus
	On string `json:"on"` // whose view
}

// ServiceCounts are the numbers of all virtual servers in the cluster, each as the director that
// serves it sees it.
type ServiceCounts struct {
	All    int `json:"all"`
	Partly int `json:"partly"` // some real servers are down
	Dead   int `json:"dead"`   // none is up
}

// lateWarning is when the lateness of a worker becomes a problem: an advert that comes so late is
// three intervals of a fast group.
const lateWarning = time.Second

// Merge makes one picture of what every member says, or fails to say. It is a pure function of its
// arguments: self is the member that asked, whose view counts for what the others cannot know
// better.
func Merge(self string, reports []Report, now time.Time) *Status {
	s := &Status{APIVersion: "v1", From: self, Time: now, Problems: []Problem{}, Nodes: []NodeLine{},
		VIPs: []VIPLine{}, Services: []ServiceStatus{}}
	reports = slices.Clone(reports)
	slices.SortFunc(reports, func(a, b Report) int { return cmp.Compare(a.Member.Name, b.Member.Name) })
	if i := slices.IndexFunc(reports, func(r Report) bool {
		return r.Member.Name == self && r.Status != nil && r.Status.Removed != nil
	}); i >= 0 {
		s.mergeRemoved(reports[i])
		return s
	}
	own := s.chooseView(reports)
	for _, r := range reports {
		if r.Status != nil && r.Status.Generation.Saved == s.Generation &&
			!r.Status.Generation.Time.IsZero() {
			s.PushedBy, s.PushedAt = r.Status.Generation.Author, r.Status.Generation.Time
		}
	}
	s.removed = s.mergeRemoval(reports)
	s.mergeShut(reports)
	s.mergeQuorum(reports)
	for _, r := range reports {
		s.mergeNode(r, own, reports)
	}
	s.mergeUnreached(reports)
	s.mergeConditions(reports) // before what follows from them
	s.mergeVIPs(reports)
	s.mergeNeighbors(reports)
	s.mergeRoutes(reports)
	s.mergeOrders(reports)
	s.mergeHomeless(reports)
	s.mergeServices(reports)
	s.mergeClocks(reports)
	if s.Generation == 0 && !s.removed && s.Standalone == "" {
		s.note(Healthy, s.Cluster, "no configuration has been pushed yet", "clusterctl push keepalived.conf")
	}
	if s.Standalone == "" {
		s.mergeTolerance(reports)
	}
	slices.SortStableFunc(s.Problems, func(a, b Problem) int {
		return cmp.Compare(b.Verdict.rank(), a.Verdict.rank())
	})
	s.Verdict = Healthy
	if len(s.Problems) > 0 {
		s.Verdict = s.Problems[0].Verdict
	}
	return s
}

// chooseView takes quorum, leader and generation from the asking member or, when its own store is
// of no help, from one that has quorum: it answered, so it is not cut off.
func (s *Status) chooseView(reports []Report) cluster.Status {
	var view *api.NodeStatus
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		if r.Member.Name == s.From {
			s.Cluster, s.Standalone = r.Status.Cluster.Name, r.Status.Standalone
			s.Generation = r.Status.Generation.Saved
			if e := r.Status.Store.Etcd; e != nil {
				s.Etcd, s.etcdError = strings.Join(e.Endpoints, ", "), e.Error
			}
		}
		if r.Status.StoreError != "" || !r.Status.Store.HasQuorum {
			continue
		}
		if view == nil || r.Member.Name == s.From {
			view = r.Status
		}
	}
	if view == nil {
		return cluster.Status{}
	}
	s.Quorum, s.Term, s.Generation = true, view.Store.Term, view.Generation.Committed
	if s.trial = view.Generation.Trial; s.trial != nil {
		s.mergeTrial(view.Generation.TrialEnds)
	}
	for _, r := range reports {
		if r.Member.ID == view.Store.Leader {
			s.Leader = r.Member.Name
		}
	}
	return view.Store
}

// IsTrial reports whether p says that the active generation is on trial. Nothing is wrong then, but
// people have to see it. It goes by the words, since a Status may have come as JSON.
func (s *Status) IsTrial(p Problem) bool { return strings.HasPrefix(p.Text, s.onTrial()) }

func (s *Status) onTrial() string { return fmt.Sprintf("generation %d is provisional", s.Generation) }

// mergeTrial tells that the active generation may go yet.
func (s *Status) mergeTrial(ends time.Time) {
	text := fmt.Sprintf("%s: it will be rolled back to generation %d", s.onTrial(), s.trial.Before.Number)
	if s.trial.Confirm {
		if !ends.IsZero() {
			text += " at " + ends.UTC().Format("15:04:05 UTC")
		}
		s.note(Healthy, s.Cluster, text+" unless it is confirmed",
			"to keep it: clusterctl confirm; to roll back now: clusterctl rollback")
		return
	}
	s.note(Healthy, s.Cluster, text+" if the push fails", "")
}

func (v Verdict) rank() int { return slices.Index([]Verdict{Healthy, Degraded, Critical}, v) }

func (s *Status) note(v Verdict, subject, text, todo string) {
	s.Problems = append(s.Problems, Problem{Verdict: v, Subject: subject, Text: text, Todo: todo})
}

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
		s.note(Degraded, s.From, fmt.Sprintf("%s was removed from the cluster: its requests are rejected "+
			"by %s",
			s.From, strings.Join(say, ", ")),
			"stop clusterd here; to reuse the host, empty its state directory and rejoin the cluster")
		return true
	default:
		s.note(Degraded, s.From, fmt.Sprintf("%[2]s may have been removed from the cluster: its requests "+
			"are rejected by %[1]s",
			strings.Join(say, ", "), s.From),
			fmt.Sprintf("to find out whether %s was really removed, run clusterctl status on another "+
				"director. Do not empty the state directory until you are sure", s.From))
	}
	return false
}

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
		case r.Status.StoreError != "":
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
			"for details: etcdctl endpoint health"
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
		if s.shutOff(reports) {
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
	case len(failed) > 0:
		todo = "fix the store on " + strings.Join(failed, ", ")
	}
	if leased {
		s.unleased = &Problem{Text: strings.TrimPrefix(text, "NO QUORUM: "), Todo: todo}
		if s.alone(reports) {
			s.unleased.Text += fmt.Sprintf(". Pings fail too, so either %s is cut off or the other members "+
				"are down", s.From)
		}
	}
	s.note(Degraded, s.Cluster, text+"; "+goesOn+"changes need --local", todo)
}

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
			text, todo := s.Silence(r, reports)
			v := Degraded
			if r.Shut(reports) && r.Reached == "" && !s.alone(reports) {
				v = Critical
			}
			s.note(v, n.Name, text, todo)
		}
		s.Nodes = append(s.Nodes, n)
		return
	}
	s.mergeLocal(&n, r, reports)
	n.Version, n.Saved, n.Workers = st.Version, st.Generation.Saved, st.Workers
	n.Instances, n.Services, n.Heard, n.Repairs = st.Instances, st.Services, st.Heard, st.Repairs
	// Not st.Missing: a director of an older release reports only the conditions.
	n.Missing, n.CertExpires, n.CertError = api.MissingOf(st.Conditions), st.CertExpires, st.CertError
	for _, in := range st.Instances {
		switch in.State {
		case "MASTER":
			n.Masters++
		case "FAULT":
			n.Faults++
		default:
			n.Backups++
		}
	}
	bad := func(text, todo string) {
		n.State = "impaired"
		if n.Error == "" {
			n.Error = text
		}
		s.note(Degraded, n.Name, n.Name+": "+text, todo)
	}
	if st.StoreError != "" {
		bad("the store is not open ("+st.StoreError+")", "on "+n.Name+`: fix the cause (see df and `+
			`journalctl -u clusterd); clusterd retries automatically. If the store is damaged, see `+
			`"Rejoin a director" in docs/incidents.md`)
	}
	s.judgeRefused(n.Name, st.Store.Refused)
	if g := st.Generation; g.Error != "" {
		todo := "fix the cause on " + n.Name + "; clusterd retries automatically"
		if g.Committed < g.Saved {
			todo = fmt.Sprintf("decide which configuration all directors should run, and apply it with "+
				"clusterctl push. The configurations saved on %s are in its state "+
				"directory, under generations/", n.Name)
		}
		bad("cannot apply the active generation: "+g.Error, todo)
	}
	n.Generation = st.Generation.Saved
	for _, w := range st.Workers {
		n.Generation = min(n.Generation, w.Applied)
		text, todo := wrongWith(w, n.Name, st.Version, reports)
		if s.Standalone != "" && w.Alive && w.Error != "" {
			text = "the last reload failed, so the previous configuration still runs: " + w.Error
			todo = "fix the file and reload clusterd"
		}
		if text != "" && text != n.Error {
			bad(text, todo)
		}
	}
	should := cluster.Active{Pointer: cluster.Pointer{Number: s.Generation},
		Trial: s.trial}.Runs(n.Name).Number
	if n.State == "ready" && n.Generation < should && !n.Witness {
		bad(fmt.Sprintf("clusterd still runs generation %d, but generation %d is active in the "+
			"cluster", n.Generation, should),
			"this usually clears within seconds; otherwise, on "+n.Name+": journalctl -u clusterd")
	}
	s.Nodes = append(s.Nodes, n)
}

// versionThatRuns is another version than a director's whose worker runs what this one cannot.
func versionThatRuns(w api.WorkerStatus, version string, reports []Report) string {
	for _, r := range reports {
		if r.Status != nil && r.Status.Version != version && slices.ContainsFunc(r.Status.Workers,
			func(o api.WorkerStatus) bool { return o.Worker == w.Worker && o.Error == "" && o.Applied >= w.Failed }) {
			return r.Status.Version
		}
	}
	return ""
}

// judgeRefused tells of messages of other members that one does not take.
func (s *Status) judgeRefused(name string, list []cluster.Refusal) {
	for _, x := range list {
		switch {
		case x.Late:
			s.note(Healthy, name, fmt.Sprintf("%s: ignoring some messages from %s (%s). This is usually "+
				"temporary, after a stall or a network outage", name, x.Member, x.Reason), x.Todo)
		case x.Member != "":
			// It is well itself, and any member can bring it to that.
			s.note(Degraded, name, fmt.Sprintf("%s: rejecting messages from %s: %s", name, x.Member,
				x.Reason), cmp.Or(x.Todo, api.Intruded(x.Member)))
		case name == s.From: // all members say the same
			s.note(Degraded, s.Cluster, x.Reason, cmp.Or(x.Todo,
				"to find out which member wrote the invalid entry, run journalctl -u clusterd on the "+
					"current leader and on the previous one"))
		}
	}
}

// wrongWith says what is wrong with a worker of a member, and what to do; empty: nothing is.
func wrongWith(w api.WorkerStatus, member, version string, reports []Report) (text, todo string) {
	switch log := "on " + member + ": journalctl -u clusterd"; {
	case !w.Alive && w.Seen.IsZero():
		return fmt.Sprintf("the %s worker has not reported yet", w.Worker), log
	case !w.Alive:
		return fmt.Sprintf("the %s worker is hung: no report since %s", w.Worker,
				w.Seen.UTC().Format("15:04:05 UTC")),
			"the worker is normally restarted within 10 s. If it is not, run this on " + member + ": " +
				"systemctl restart clusterd"
	case w.Crashes():
		return fmt.Sprintf("the %s worker keeps crashing: it was restarted repeatedly in the last %v", w.Worker,
				api.StartsSpan),
			log + " | grep -B20 'worker died'; if the worker was killed by signal 9, check for an OOM " +
				"kill: journalctl -k | grep -i 'out of memory'"
	case w.Worker == "vrrp" && w.Late > lateWarning:
		return fmt.Sprintf("the %s worker stalled for %s or more in the last minute; such a stall can trigger "+
				"a failover", w.Worker, w.Late.Truncate(time.Second)),
			"on " + member + ": check for high load (top, iotop) or a paused virtual machine"
	case w.Error != "":
		todo := "fix the cause (clusterd retries automatically), or push another file"
		if w.Failed > 1 {
			todo += ", or roll back: clusterctl rollback"
		}
		if v := versionThatRuns(w, version, reports); v != "" {
			todo = fmt.Sprintf("%s runs quorate %s, but version %s accepts this configuration. Install %s on %s",
				member, version, v, v, member)
		}
		return fmt.Sprintf("the %s worker cannot run generation %d: %s", w.Worker, w.Failed, w.Error), todo
	}
	return "", ""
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
	s.note(Degraded, s.From, text, api.RemovedTodo(r.Member))
	s.Verdict = Degraded
}

// Names are those of all members.
func (s *Status) Names() (list []string) {
	for _, n := range s.Nodes {
		list = append(list, n.Name)
	}
	return list
}

// Of is the whole cluster as a member sees it.
func Of(ctx context.Context, c *api.Client) (*Status, error) {
	s := &Status{}
	if err := c.Call(ctx, http.MethodGet, "/api/v1/status", nil, s); err != nil {
		return nil, err
	}
	return s, nil
}
