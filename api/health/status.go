package health

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/problem"
	"quorate/internal/rules/stranded"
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
	// why the etcd is of no use to From, and the remedy if its credentials are the cause
	etcdError, etcdTodo string
}

// NodeLine is one director in Status.
type NodeLine struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	State   string `json:"state"` // ready, impaired, unreachable, removed or clone
	// leader, follower, learner, witness; what the answering member knows
	Role        string                `json:"role"`
	Witness     bool                  `json:"witness,omitempty"` // it runs nothing of what is pushed
	Version     string                `json:"version,omitempty"`
	Generation  int64                 `json:"generation"` // the lowest that all its workers run
	Saved       int64                 `json:"saved"`
	Masters     int                   `json:"masters"`
	Backups     int                   `json:"backups"`
	Faults      int                   `json:"faults"`
	Standbys    int                   `json:"standbys,omitempty"` // see Candidate; not in Faults
	Instances   []node.InstanceStatus `json:"instances,omitempty"`
	Services    []node.ServiceStatus  `json:"services,omitempty"`
	Workers     []api.WorkerStatus    `json:"workers,omitempty"`
	Heard       []node.HeardRouter    `json:"heard,omitempty"`
	Probes      []fitness.Probe       `json:"probes,omitempty"`      // see NodeStatus
	Drains      []stranded.Drain      `json:"drains,omitempty"`      // see NodeStatus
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
	Unseen bool `json:"unseen,omitempty"`
	// LastOwner is the member that sent the last adverts, if it does not answer and the others stand by.
	LastOwner string      `json:"last_owner,omitempty"`
	Since     time.Time   `json:"since,omitzero"`
	Next      []Candidate `json:"next"`
	Reason    string      `json:"reason,omitempty"` // of the owner's transition
	Detail    string      `json:"detail,omitempty"`
	// Cause, Because and From are those of clusterctl why, if the journals have the last move.
	Cause   Cause  `json:"cause,omitzero"`
	Because string `json:"because,omitempty"`
	From    string `json:"from,omitempty"`
	// the order by which its owner has it
	Moved *node.VIPOrder `json:"moved,omitempty"`
	// the takeover timing of the next director in line, else of the owner
	Timing node.Timing `json:"timing,omitzero"`

	denies string // the member at the address Heard, which says that it is not the owner
}

// Candidate is a director that could own a VIP, in the order in which a drain would choose them.
type Candidate struct {
	Node  string `json:"node"`
	State string `json:"state"`
	// Unfit is the problem that would keep a BACKUP from serving the VIP.
	Unfit    Code `json:"unfit,omitempty"`
	Priority int  `json:"priority"`
	// Fitness compares a BACKUP with the owner.
	Fitness fitness.Answer `json:"fitness,omitzero"`
	// Standby says that it is in FAULT only because of a primary script.
	Standby bool `json:"standby,omitempty"`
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
	if i := slices.IndexFunc(reports, func(r Report) bool {
		return r.Member.Name == self && r.location().Clone != nil
	}); i >= 0 {
		s.mergeClone(reports[i])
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
	s.mergeLocations(reports)
	s.mergeShut(reports)
	s.mergeQuorum(reports)
	for _, r := range reports {
		s.mergeNode(r, own, reports)
	}
	s.mergeUnreached(reports)
	s.mergeConditions(reports) // before what follows from them
	s.checkPrimaries(reports)
	s.mergeVIPs(reports)
	s.adviseOnRoles(reports)
	s.markUnfit(reports)
	s.mergeFailingOwners(reports)
	s.mergeNeighbors(reports)
	s.mergeRoutes(reports)
	s.mergeOrders(reports)
	s.mergeDrains(reports)
	s.mergeHomeless(reports)
	s.mergeServices(reports)
	s.mergeClocks(reports)
	if s.Generation == 0 && !s.removed && s.Standalone == "" {
		s.note(Healthy, problem.Unconfigured, s.Cluster, "no configuration has been pushed yet", "clusterctl push keepalived.conf")
	}
	if s.Standalone == "" {
		s.mergeTolerance(reports)
	}
	s.rankProblems()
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
				s.Etcd, s.etcdError, s.etcdTodo = strings.Join(e.Endpoints, ", "), e.Error, e.Todo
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
