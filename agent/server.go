package agent

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"quorate/agent/events"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/advertkeys"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/connsync"
	"quorate/agent/internal/follower"
	"quorate/agent/internal/leader"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/membership"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/agent/internal/storeadmin"
	"quorate/agent/internal/workers"
	"quorate/agent/leases"
	"quorate/agent/messenger"
	"quorate/agent/metrics"
	"quorate/agent/push"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/procs"
	"quorate/node/host/supervisor"
)

// Worker is the cluster worker's end of the pair to another worker; *host.Conn is one.
type Worker interface {
	Send(supervisor.Message) error
	Recv(context.Context) (supervisor.Message, error)
}

// Config says what a cluster worker needs.
type Config struct {
	StateDir string // of init or join
	RunDir   string // the socket ctl.sock is made here
	Version  string
	VRRP     Worker // nil: that part does not run on this host
	Checker  Worker
	Storage  storage.Maker // nil: raft
	Logger   *slog.Logger
	// Socket is the control socket; nil: it is made in RunDir.
	Socket *os.File
	// Confined: this process is not root, and the other workers are.
	Confined bool
	// AsRoot is why this process is root, and what to do about it, in two lines.
	AsRoot string

	// Watchdog is the parent process, which starts dead workers again; nil: there is none.
	Watchdog interface{ Silent() bool }
	// Procs is told when the worker is busy; nil: GOMAXPROCS stays as it is.
	Procs *procs.Governor

	// For tests; nil means the real thing.
	Now          func() time.Time
	Interfaces   func(namespace string) (map[string][]netip.Prefix, error) // host.NetworksIn
	OpenPatience time.Duration
}

// Server is one member's cluster worker: it owns the store, follows the active generation and
// serves the API.
type Server struct {
	cfg        Config
	self       *local.Self
	store      *localstore.Manager
	workers    *workers.Set
	peers      *peers.Set
	follower   *follower.Follower
	gate       *auth.Gate
	auth       *auth.Authenticator
	connsync   *connsync.Service
	overrides  *overrides.Service
	members    *membership.Service
	storeAdmin *storeadmin.Service
	keys       advertkeys.Keeper
	leader     *leader.Duties

	fleet      *fleet.Members
	leases     *leases.Keeper
	forMembers http.Handler // the API, for those who have a member's key

	dashboard *dashboard

	pushes    *push.Director
	renderer  push.Renderer
	events    *events.Feed
	metrics   metrics.Exporter
	messenger *messenger.Messenger
	informing sync.Mutex // it is told of one configuration at a time

}

// newServer reads the identity and prepares a server; nothing runs yet.
func newServer(cfg Config) (*Server, error) {
	self, err := local.Open(cfg.StateDir, cfg.Logger, cfg.Now)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, self: self, workers: workers.New(self, cfg.VRRP, cfg.Checker, cfg.Confined)}
	if s.cfg.Interfaces == nil {
		s.cfg.Interfaces = s.workers.Networks
	}
	if s.store, err = localstore.New(self, cfg.Storage, cfg.OpenPatience); err != nil {
		return nil, err
	}
	s.peers = peers.New(self, s.store, s.workers,
		peers.Hooks{Status: s.nodeStatus, Answer: s.answerMember, Receive: s.fromPeer})
	s.fleet = s.peers.Fleet
	s.follower = follower.New(self, s.store, s.workers, cfg.Procs, s.tellMessenger)
	s.gate = &auth.Gate{Self: self, Store: s.store}
	s.auth = &auth.Authenticator{Self: self, Store: s.store, Gate: s.gate}
	s.connsync = connsync.New(self, s.store, s.workers, s.fleet, s.gate)
	s.overrides = &overrides.Service{Self: self, Store: s.store, Auth: s.auth, Workers: s.workers,
		Fleet: s.fleet, ConnSync: s.connsync}
	s.storeAdmin = &storeadmin.Service{Self: self, Store: s.store, Auth: s.auth, Peers: s.peers,
		Fleet: s.fleet, Version: cfg.Version}
	s.members = &membership.Service{Self: self, Store: s.store, Gate: s.gate, Auth: s.auth, Peers: s.peers,
		Fleet: s.fleet, Overrides: s.overrides, Procs: cfg.Procs, NoQuorum: s.storeAdmin.FollowMissedMigration}
	s.keys = advertkeys.Keeper{Self: self}
	s.leader = &leader.Duties{Self: self, Fleet: s.fleet, Keys: s.keys}
	s.openLeases()
	s.events = events.New(s.fleet, s.self.Journal, s.auth.Author)
	s.metrics = metrics.Exporter{Node: s.nodeStatus, Flows: s.connsync.Sharing.Status, Services: s.ownServices,
		Events: s.self.Journal.Counts, Publish: s.peers.Publish}
	s.openMessenger()
	s.pushes = &push.Director{Fleet: s.fleet, Renderer: &s.renderer, Log: s.self.Log, Check: s.check,
		Follow: s.follower.Step,
		Store:  func() (cluster.Store, error) { return s.store.Get() }}
	s.pushes.Open(cfg.StateDir)
	s.forMembers = s.handler(s.auth.RoleByKey)
	return s, nil
}

// answer sends what f returns as JSON, or has it write itself.
func answer(w http.ResponseWriter, r *http.Request, f func(*http.Request) (any, error)) {
	r.Body = http.MaxBytesReader(w, r.Body, api.MaxBody)
	v, err := f(r)
	if err != nil {
		writeError(w, api.AsError(err))
		return
	}
	if st, ok := v.(func(http.ResponseWriter)); ok {
		st(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // the client is gone, there is no one to tell
}

func writeError(w http.ResponseWriter, e *api.Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Code.HTTPStatus())
	_ = json.NewEncoder(w).Encode(e)
}

// nodeStatus is this director's own view; it never waits.
func (s *Server) nodeStatus() api.NodeStatus {
	id := s.self.ID()
	now := s.self.Now()
	st := api.NodeStatus{Name: id.Name, Address: id.Address, Cluster: id.Cluster, Version: s.cfg.Version,
		Rules: strconv.Itoa(rules.Version), PID: os.Getpid(),
		Started: s.self.Started, Time: now}
	s.workers.Describe(&st)
	st.Orders, st.Generation = s.overrides.VIPs(), s.follower.Status()
	s.store.Describe(&st)
	st.Conditions = slices.Concat(s.self.Conditions(), s.gate.Callers.Conditions(now), st.Conditions)
	st.Missing, st.CertExpires = api.MissingOf(st.Conditions), identity.CertificateExpiry()
	return st
}

// handleDirectors answers the files by which Prometheus knows the directors.
func (s *Server) handleDirectors(r *http.Request) (any, error) {
	targets, known, err := identity.Directors(s.self.ID().Cluster.Name, s.self.Members())
	if err != nil {
		return nil, err
	}
	file, kind := targets, "application/json"
	switch r.PathValue("file") {
	case identity.TargetsFile:
	case identity.KnownFile:
		file, kind = known, "application/x-pem-file"
	default:
		return nil, api.Errorf(api.CodeNotFound, "%s does not exist; the available files are %s and %s",
			r.URL.Path, identity.TargetsFile,
			identity.KnownFile)
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", kind)
		_, _ = w.Write(file) // the client is gone, there is no one to tell
	}, nil
}
