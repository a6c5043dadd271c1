package agent

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"time"

	"quorate/agent/events"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/advertkeys"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/certwatch"
	"quorate/agent/internal/configs"
	"quorate/agent/internal/connsync"
	"quorate/agent/internal/follower"
	"quorate/agent/internal/healer"
	"quorate/agent/internal/httpapi"
	"quorate/agent/internal/inspect"
	"quorate/agent/internal/leader"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/locator"
	"quorate/agent/internal/membership"
	"quorate/agent/internal/monitor"
	"quorate/agent/internal/notifier"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/agent/internal/storeadmin"
	"quorate/agent/internal/traffic"
	"quorate/agent/internal/variables"
	"quorate/agent/internal/workers"
	"quorate/agent/leases"
	"quorate/agent/messenger"
	"quorate/agent/metrics"
	"quorate/agent/push"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/internal/base/procs"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Worker is the cluster worker's connection to another worker, such as a *host.Conn.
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
	// Standalone is set on a director without a cluster. StateDir then holds only the journal.
	Standalone *Standalone
	// MetricsAddress, if set, is where /metrics is also served over HTTP without authentication.
	MetricsAddress string
	// Confined: this process is not root, and the other workers are.
	Confined bool
	// AsRoot is why this process is root, and what to do about it, in two lines.
	AsRoot string

	// Watchdog is the parent process, which starts dead workers again; nil: there is none.
	Watchdog interface{ Silent() bool }
	// Upgrading reports whether an upgrade is the reason why the worker is stopped. nil means never.
	Upgrading func() bool
	// Procs is told when the worker is busy; nil: GOMAXPROCS stays as it is.
	Procs *procs.Governor

	// For tests; nil means the real thing.
	Now          func() time.Time
	Interfaces   func(namespace string) (map[string][]netip.Prefix, error) // host.NetworksIn
	OpenPatience time.Duration
	built        func(*Server) // called before anything runs
}

// Server is one member's cluster worker. It wires the components together and has no state of its
// own.
type Server struct {
	cfg Config

	self     *local.Self
	store    *localstore.Manager
	workers  *workers.Set
	peers    *peers.Set
	fleet    *fleet.Members
	follower *follower.Follower
	gate     *auth.Gate
	auth     *auth.Authenticator
	api      *httpapi.Server

	connsync   *connsync.Service
	overrides  *overrides.Service
	healer     *healer.Service
	locator    *locator.Service
	members    *membership.Service
	storeAdmin *storeadmin.Service
	configs    *configs.Service
	inspect    *inspect.Service
	notifier   *notifier.Service
	traffic    *traffic.Service
	variables  *variables.Service

	keys    advertkeys.Keeper
	leader  *leader.Duties
	monitor *monitor.Monitor
	certs   *certwatch.Watcher
	leases  *leases.Keeper
	events  *events.Feed
	metrics metrics.Exporter
}

// newServer reads the identity and builds the components; nothing runs yet.
func newServer(cfg Config) (*Server, error) {
	load := identity.LoadIdentity
	if cfg.Standalone != nil {
		load = cfg.Standalone.identity
	}
	id, err := load(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	self := local.New(id, cfg.Logger, cfg.Now)
	store, err := localstore.New(self, cfg.Storage, cfg.OpenPatience)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, self: self, store: store}
	s.workers = workers.New(self, cfg.VRRP, cfg.Checker, cfg.Confined)
	s.gate = &auth.Gate{Self: self, Store: store}
	s.auth = &auth.Authenticator{Self: self, Store: store, Gate: s.gate}
	s.api = &httpapi.Server{Self: self, Store: store, Gate: s.gate, Auth: s.auth, Procs: cfg.Procs}
	s.peers = peers.New(self, store, s.workers,
		peers.Hooks{Status: s.nodeStatus, Answer: s.api.ServeStreamRequest, Receive: s.fromPeer})
	s.fleet = s.peers.Fleet
	s.gate.IsLossyTo = s.fleet.IsLossyTo
	s.connsync = connsync.New(self, store, s.workers, s.fleet, s.gate)
	s.api.Peers, s.api.FindGroup = s.peers, s.connsync.FindGroup

	s.overrides = &overrides.Service{Self: self, Store: store, Auth: s.auth, Workers: s.workers,
		Fleet: s.fleet, ConnSync: s.connsync, Peers: s.peers}
	s.healer = healer.New(healer.Config{Self: self, Workers: s.workers, Peers: s.peers, Overrides: s.overrides})
	s.storeAdmin = &storeadmin.Service{Self: self, Store: store, Auth: s.auth, Peers: s.peers,
		Fleet: s.fleet, Version: cfg.Version}
	s.locator = locator.New(self, store, s.peers, s.overrides)
	s.fleet.Locate, s.fleet.MayConnect, s.api.Locator = s.locator.Address, s.locator.MayConnect, s.locator
	s.members = &membership.Service{Self: self, Store: store, Gate: s.gate, Auth: s.auth, Peers: s.peers,
		Fleet: s.fleet, Overrides: s.overrides, Procs: cfg.Procs, NoQuorum: s.storeAdmin.FollowMissedMigration,
		Locator: s.locator}
	s.inspect = &inspect.Service{Self: self, Workers: s.workers, Fleet: s.fleet, Flows: s.connsync.Sharing.Status}
	s.traffic = &traffic.Service{Self: self, Workers: s.workers, Fleet: s.fleet}
	s.keys = advertkeys.Keeper{Self: self}
	s.leader = &leader.Duties{Self: self, Fleet: s.fleet, Keys: s.keys}
	s.monitor = &monitor.Monitor{Self: self, Store: store}
	s.leases = leases.New(leases.Config{Self: self.Name(), Lost: s.peers.QuorumLostEverywhere,
		Rules: func(ctx context.Context, m cluster.Member) int {
			st, err := s.fleet.Client(m).Node(ctx)
			if err != nil {
				return 0
			}
			return rules.VersionOfMember(st)
		},
		Tell: func(h holder.Holding) {
			s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindLeases, Holding: &h})
		}})
	s.events = events.New(s.fleet, self.Journal, s.auth.Author)
	s.fleet.Journals = s.events.Of
	s.metrics = metrics.Exporter{Status: s.fleet.Status, Node: s.nodeStatus, Flows: s.connsync.Status,
		Services: s.inspect.LocalServices, Events: self.Journal.Counts, Publish: s.peers.Publish}

	renderer := &push.Renderer{}
	s.notifier = &notifier.Service{Self: self, Auth: s.auth, Renderer: renderer,
		Messenger: messenger.New(messenger.Config{Dir: self.Dir, Fleet: s.fleet, Feed: s.events,
			Policy: self.Gens.Policy, Log: self.Log.With("part", "messages"), Services: s.inspect.LocalServices,
			Publish: func(b []byte) error { return s.peers.Publish(notifier.Topic, b) },
			Finding: func(c node.Condition) { self.SetCondition(c, "notification delivery") },
			Store:   func() cluster.Store { return store.Current() }})}
	s.certs = certwatch.New(self, store, s.notifier.Recipients)
	s.follower = follower.New(self, store, s.workers, cfg.Procs, s.notifier.Reload)
	s.overrides.Generation, s.overrides.Reconfigured = s.follower.Status, s.notifier.Reload
	s.configs = &configs.Service{Self: self, Store: store, Auth: s.auth, Workers: s.workers, Peers: s.peers,
		Follower: s.follower, Overrides: s.overrides, Interfaces: cfg.Interfaces}
	s.inspect.Scripts = s.configs.DifferingScripts
	if cfg.Interfaces == nil {
		s.configs.Interfaces = s.workers.Networks
	}
	s.configs.Pushes = &push.Director{Fleet: s.fleet, Renderer: renderer, Log: self.Log, Check: s.configs.Check,
		Follow: s.follower.Step, Store: func() (cluster.Store, error) { return store.Get() }}
	s.configs.Pushes.Open(self.Dir)
	s.variables = &variables.Service{Store: store, Pushes: s.configs.Pushes}
	s.api.SetRoutes(s.restrict(s.refuseOnClone(s.routes())))
	if cfg.built != nil {
		cfg.built(s)
	}
	return s, nil
}

// nodeStatus returns this director's own view without blocking.
func (s *Server) nodeStatus() api.NodeStatus {
	id := s.self.ID()
	st := api.NodeStatus{Name: id.Name, Address: id.Address, Cluster: id.Cluster, Version: s.cfg.Version,
		Rules: strconv.Itoa(rules.Version), PID: os.Getpid(), Started: s.self.Started, Time: s.self.Now(),
		CertExpires: identity.CertificateExpiry(), Journal: s.self.Journal.Mark()}
	// Changes flow from the store to the disk to the workers. Reading in the opposite order ensures
	// that no part is ahead of its source, such as a worker running a generation that is not yet
	// saved.
	s.workers.Describe(&st)
	s.traffic.Describe(&st)
	st.Generation = s.follower.Status()
	s.store.Describe(&st)
	if a := s.cfg.Standalone; a != nil { // it is its own majority, so monitoring sees no lost quorum
		st.Standalone, st.StoreError, st.Store.HasQuorum, st.Store.Leader = a.File, "", true, id.ID
	}
	s.overrides.Describe(&st)
	s.locator.Describe(&st)
	st.StaleKeys = s.self.Trust.StaleKeys(st.Store.Members)
	st.Conditions = slices.Concat(s.self.Conditions(), s.gate.Callers.Conditions(st.Time), st.Conditions,
		s.monitor.Remarks(), s.healer.Conditions())
	st.Missing = api.MissingOf(st.Conditions)
	return st
}
