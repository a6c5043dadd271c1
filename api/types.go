package api

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/announce"
)

// NodeStatus is one director's own view: what GET /api/v1/node answers. It needs no quorum.
type NodeStatus struct {
	Name    string      `json:"name"`
	Address string      `json:"address"`
	Cluster ClusterInfo `json:"cluster"`
	Version string      `json:"version"`
	// the newest that it can judge committed entries by, see KeyRules
	Rules      string                `json:"rules,omitempty"`
	PID        int                   `json:"pid"`
	Started    time.Time             `json:"started"`
	Time       time.Time             `json:"time"` // this director's wall clock when it answered
	Generation GenerationStatus      `json:"generation"`
	Workers    []WorkerStatus        `json:"workers"`
	Instances  []node.InstanceStatus `json:"instances"`
	Services   []node.ServiceStatus  `json:"services"` // of many the worst
	Counts     node.ServiceCounts    `json:"service_counts"`
	Heard      []node.HeardRouter    `json:"heard,omitempty"` // whose VRRP adverts arrive on its interfaces
	Trackers   []node.TrackerStatus  `json:"trackers,omitempty"`
	// Probes are a sample of this director's test connections through the VIPs.
	Probes []fitness.Probe `json:"probes,omitempty"`
	// Drains has an entry for each instance with drain_connections. It is empty while the checker worker starts.
	Drains []stranded.Drain `json:"drains,omitempty"`
	// Orders are what operators want of any director's virtual addresses, as far as it knows.
	Orders []node.VIPOrder `json:"orders,omitempty"`
	// BGP has the sessions and routes, if the configuration has a bgp block.
	BGP *announce.Status `json:"bgp,omitempty"`
	// VIPPackets is the rate of incoming packets for each VIP of BGP, in the latest traffic sample.
	VIPPackets map[string]float64 `json:"vip_packets_per_second,omitempty"`
	// Local lists the changes that apply to this director only, if there are any.
	Local *Local `json:"local,omitempty"`
	// Standalone is the configuration file of a director that belongs to no cluster.
	Standalone string `json:"standalone,omitempty"`
	// Repairs counts what somebody else has changed on the host and clusterd has put back, since
	// its cluster worker was started: by address, route, rule, interface, firewall, sysctl,
	// service.
	Repairs map[string]int `json:"repairs,omitempty"`
	// Released counts the connections of all clients.released events since the cluster worker was started: by
	// released, unanswered, over_limit.
	Released map[string]int `json:"released,omitempty"`
	// Conditions are what this director knows to be wrong and not over.
	Conditions []node.Condition `json:"conditions,omitempty"`
	// Missing lists what this host lacks. It is derived from Conditions, see [MissingOf].
	Missing []string `json:"missing,omitempty"`
	// CertExpires is the end of the validity of the certificate that this director presents to its
	// peers. Members are trusted by their keys, so that certificate is valid until the year 9999.
	CertExpires time.Time `json:"cert_expires"`
	// CertError is why renewing the certificate fails. It is empty, because no renewal is needed.
	CertError string `json:"cert_error,omitempty"`

	// Journal changes whenever the journal gains an entry that can explain a move.
	Journal uint64 `json:"journal,omitempty"`

	Removed *Removal `json:"removed,omitempty"` // it is no member any more
	// Location is set if a member is not where the member list has it, or has a clone.
	Location *Location `json:"location,omitempty"`
	// how the cluster went on without those who were lost
	Recovered  *Recovery      `json:"recovered,omitempty"`
	Store      cluster.Status `json:"store"`
	StoreError string         `json:"store_error,omitempty"` // why the store is not open
	// Migrations is how often the cluster has moved to another store, as far as this director
	// knows.
	Migrations int `json:"migrations,omitempty"`
	// StaleKeys names the members for which this director accepts a key that Store does not list. After
	// its store has opened, a director accepts its saved member list until the leader confirms the store's.
	StaleKeys []string `json:"stale_keys,omitempty"`
}

// MissingOf lists what a host lacks according to its conditions: IPVS, as "IPVS: reason", and each
// operation on the host that currently fails.
func MissingOf(conditions []node.Condition) (missing []string) {
	for _, c := range conditions {
		switch c.Kind {
		case node.EventIPVSMissing:
			missing = append(missing, "IPVS: "+c.Text)
		case node.EventHostError:
			missing = append(missing, c.Text)
		}
	}
	return missing
}

// GenerationStatus says how far a generation got on one director. Zero means none.
type GenerationStatus struct {
	Committed int64  `json:"committed"`        // active in this member's copy of the store
	Saved     int64  `json:"saved"`            // on this director's disk and active there
	Failed    int64  `json:"failed,omitempty"` // the generation that could not be saved
	Error     string `json:"error,omitempty"`  // and why
	// of Committed, which may go yet; some directors may run the one before
	Trial     *cluster.Trial `json:"trial,omitempty"`
	TrialEnds time.Time      `json:"trial_ends,omitzero"`
	// who pushed Saved, and when
	Author string    `json:"author,omitempty"`
	Time   time.Time `json:"time,omitzero"`
}

// WorkerStatus is what the cluster worker knows of one of the others.
type WorkerStatus struct {
	Worker  string    `json:"worker"` // vrrp or checker
	PID     int       `json:"pid,omitempty"`
	Alive   bool      `json:"alive"` // heard within the last seconds
	Seen    time.Time `json:"seen"`  // zero: never
	Applied int64     `json:"applied"`
	// Reported is the generation of the last whole status.
	Reported int64  `json:"reported,omitempty"`
	Failed   int64  `json:"failed,omitempty"` // the generation that it could not run
	Error    string `json:"error,omitempty"`  // and why
	// Late is how late the worker served its deadlines (an advert, a timer) in the last minute, the
	// worst.
	Late time.Duration `json:"late,omitempty"`
	// Spare is what was left at the worst in the last minute when the vrrp worker renewed the time
	// for which its host answers for virtual addresses.
	Spare time.Duration `json:"spare,omitempty"`
	// Keys counts the changes of the keys for adverts that the vrrp worker knows.
	Keys int64 `json:"keys,omitempty"`
	// ARPs is how many gratuitous ARPs and unsolicited neighbour advertisements it has sent.
	ARPs     uint64 `json:"arps,omitempty"`
	Restarts int    `json:"restarts,omitempty"` // in the last ten minutes
	// Gone says that the last process that reported has ended, and is set only if the worker is not Alive.
	Gone bool `json:"gone,omitempty"`
}

// Runs says whether the worker runs generation n or a later one.
func (w WorkerStatus) Runs(n int64) bool { return w.Applied >= n }

// CheckRequest is the body of POST /api/v1/check.
type CheckRequest struct {
	Main  string            `json:"main"`
	Files map[string]string `json:"files"`
	// Packed has them instead, see [Bundle]; Known is what it was.
	Packed []byte             `json:"packed,omitempty"`
	Known  cluster.Generation `json:"-"`
	// Stage is the number the generation gets if all agree; 0 when nobody means to push it. A
	// director without objections then accepts its adverts, for others will run it some moments
	// earlier.
	Stage int64 `json:"stage,omitempty"`
	// Author and Message are those of the push, for a director that never hears what became of it.
	Author  string `json:"author,omitempty"`
	Message string `json:"message,omitempty"`
	// ForceVRID makes a warning of a virtual_router_id that a stranger uses.
	ForceVRID bool `json:"force_vrid,omitempty"`
	// Try names "primary" scripts that the director runs once, unless it finds errors.
	Try []string `json:"try,omitempty"`
}

// CheckResult is one director's opinion of a configuration, including what only it can know: its
// interfaces and scripts.
type CheckResult struct {
	Node        string              `json:"node"`
	Diagnostics []config.Diagnostic `json:"diagnostics"`
	// Addresses are its own on the interfaces of the instances.
	Addresses map[string][]netip.Addr `json:"addresses,omitempty"`
	// Scripts has the SHA-256 of the script files that its policy allows, by path and then by an ID of the
	// command that runs the file. Earlier releases send none.
	Scripts map[string]map[string]string `json:"scripts,omitempty"`
	// Tried has the results for CheckRequest.Try. It lacks scripts that gave none in time.
	Tried []node.TrackerStatus `json:"tried,omitempty"`
}

// PushRequest is the body of POST /api/v1/push.
type PushRequest struct {
	ID string `json:"id"` // chosen by the pusher; the same in a retry
	// what the client says of itself; the author is who the server knows it to be
	Author  string            `json:"author"`
	Message string            `json:"message,omitempty"`
	Main    string            `json:"main"`
	Files   map[string]string `json:"files"`
	// Packed has them instead, see [Bundle]; Known is what it was.
	Packed []byte             `json:"packed,omitempty"`
	Known  cluster.Generation `json:"-"`
	// Masked declares that the files have masks. A director restores them in any case, but one that cannot do so does
	// not know this field, and so refuses the request.
	Masked bool `json:"restore_masks,omitempty"`
	// Again is the generation whose files are pushed, instead of Main and Files: who goes back need
	// not know the passwords in them.
	Again int64 `json:"again,omitempty"`
	// Adopt pushes the director's local configuration instead of Main and Files.
	Adopt bool `json:"adopt,omitempty"`
	// the active generation must be this one: the pusher knows what it replaces
	IfRev *int64 `json:"if_rev,omitempty"`
	// Base is the generation that was active when the pusher began to read the files, and Path
	// where the main file lies. Without an IfRev they tell a push that would undo what others have
	// pushed meanwhile.
	Base   *int64 `json:"base,omitempty"`
	Path   string `json:"path,omitempty"`
	Strict bool   `json:"strict,omitempty"` // warnings are errors
	DryRun bool   `json:"dry_run,omitempty"`
	// ForceVRID takes a virtual_router_id although a stranger uses it: adverts are easily forged.
	ForceVRID bool `json:"force_vrid,omitempty"`
	// Force takes one that removes most of the services or real servers.
	Force bool          `json:"force,omitempty"`
	Wait  time.Duration `json:"wait_ns,omitempty"` // for directors to run it; 30 s when 0
	// Watch is how long the directors are watched when they run it. If something gets worse, all
	// return to the generation before. nil: as long as what was changed needs to show; 0: it stays.
	Watch  *time.Duration `json:"watch_ns,omitempty"`
	Canary string         `json:"canary,omitempty"` // the director that runs it alone at first
	// Confirm is how long the generation waits for a ConfirmRequest, without which all return; 0:
	// it does not.
	Confirm time.Duration `json:"confirm_ns,omitempty"`
}

// ConfirmRequest is the body of POST /api/v1/confirm, and the answer.
type ConfirmRequest struct {
	Generation int64 `json:"generation,omitempty"` // 0: whichever waits
}

// PushEvent is one line of the answer to a push: its progress, in order. The last has Step "done"
// or "failed".
type PushEvent struct {
	// render, wait, ask, trial, commit, apply, watch, worse, later, found, return, done, failed
	Step       string   `json:"step"`
	Node       string   `json:"node,omitempty"`
	OK         bool     `json:"ok"`
	Detail     string   `json:"detail,omitempty"` // of done: what is still to be done
	Generation int64    `json:"generation,omitempty"`
	Base       int64    `json:"base,omitempty"`   // the generation active before
	Result     string   `json:"result,omitempty"` // of done: active, unchanged or checked
	Nodes      []string `json:"nodes,omitempty"`  // of render: for whom; of watch: who runs it, if not all
	Error      *Error   `json:"failure,omitempty"`

	Diagnostics []config.Diagnostic `json:"diagnostics,omitempty"` // warnings
}

// GenerationInfo is a generation without its files.
type GenerationInfo struct {
	Number  int64     `json:"number"`
	ID      string    `json:"id"`
	Author  string    `json:"author"`
	Time    time.Time `json:"time"`
	Message string    `json:"message,omitempty"`
	Main    string    `json:"main"`
	Hash    string    `json:"hash"`
	Active  bool      `json:"active"`
	Note    string    `json:"note,omitempty"` // what is not sure about it
	// TakenBack: something got worse by it, or nobody confirmed it.
	TakenBack bool `json:"taken_back,omitempty"`
	// Previous: a rollback goes there.
	Previous bool `json:"previous,omitempty"`
}

// CreatedToken is the answer to POST /api/v1/tokens.
type CreatedToken struct {
	Token   string    `json:"token"`
	Hash    string    `json:"hash"`
	Expires time.Time `json:"expires"`
}

// Generation is a generation with its files, and what is not sure about it.
type Generation struct {
	cluster.Generation
	Note string `json:"note,omitempty"`
}

// RollbackMessage is the default message of a manual rollback to g. Like status, it names the generation that
// first had these files.
func (g Generation) RollbackMessage() string {
	if g.Again > 0 {
		return fmt.Sprintf("rollback to generation %d (the same files as generation %d)", g.Again, g.Number)
	}
	return fmt.Sprintf("rollback to generation %d", g.Number)
}

// TokenRequest is the body of POST /api/v1/tokens.
type TokenRequest struct {
	TTL  time.Duration `json:"ttl_ns"`
	Uses int           `json:"uses,omitempty"` // how many hosts it admits; 0: one
	// Replaces is a member whose place the host takes that joins.
	Replaces string `json:"replaces,omitempty"`
	By       string `json:"by"` // what the client says of itself
	// Secret is derived from a join secret, in hexadecimal. If it is set, no token is generated.
	Secret string `json:"secret,omitempty"`
}

// Removal says that this director was taken out of its cluster.
type Removal struct {
	Time time.Time `json:"time"` // when it learned of it
}

// ClusterInfo is what the store keeps about the cluster as a whole.
type ClusterInfo struct {
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Created time.Time `json:"created"`
}

// TokenRecord is what the store keeps of a token.
type TokenRecord struct {
	Hash     string    `json:"hash,omitempty"` // filled in by lists; the key in the store
	Created  time.Time `json:"created"`
	Expires  time.Time `json:"expires"`
	By       string    `json:"by"`
	Left     int       `json:"left"` // how many more hosts it admits
	Admitted []Host    `json:"admitted,omitempty"`
	// Replaces is the member that is removed when a host joins. Its removal revokes the token.
	Replaces string `json:"replaces,omitempty"`
	// ProofKey authenticates the cluster to a host that has a join secret. Lists omit it.
	ProofKey []byte `json:"proof_key,omitempty"`
}

// Host is a director that a token has admitted.
type Host struct {
	Name    string `json:"name"`
	Address string `json:"address"`
}

// A worker that crashes is started again so fast that it is hardly ever silent: its starts tell.
const (
	StartsSpan = 10 * time.Minute
	MaxStarts  = 100
	manyStarts = 3 // an upgrade is one
)

// Crashes says that the worker was started again and again.
func (w WorkerStatus) Crashes() bool { return w.Restarts >= manyStarts }

// Electing says whether what a director says of its instances counts: its vrrp worker is alive.
func (s *NodeStatus) Electing() bool {
	return slices.ContainsFunc(s.Workers, func(w WorkerStatus) bool { return w.Worker == "vrrp" && w.Alive })
}

// Routing returns BGP, or nil if it is outdated because the checker worker is not alive. s may be nil.
func (s *NodeStatus) Routing() *announce.Status {
	if s == nil || !slices.ContainsFunc(s.Workers, func(w WorkerStatus) bool { return w.Worker == "checker" && w.Alive }) {
		return nil
	}
	return s.BGP
}

// SessionDown reports whether c only repeats that a session in BGP is down.
func (s *NodeStatus) SessionDown(c node.Condition) bool {
	return c.Kind == node.EventBGPDown && s.BGP != nil && slices.ContainsFunc(s.BGP.Sessions,
		func(x announce.Session) bool { return !x.Up && x.Neighbor.String() == c.Subject })
}
