package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/legacy"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/membership"
	"quorate/agent/internal/workers"
	"quorate/cluster"
	"quorate/internal/procs"
	"quorate/internal/pulse"
	"quorate/node"
	"quorate/node/host"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// Run is the cluster worker: it opens the store and serves until ctx ends. It fails at once when
// the state directory is of no use. A store that cannot be opened is no reason to fail, nor is an
// address that the host does not have, or a port that somebody else has: all are tried again.
func Run(ctx context.Context, cfg Config) error {
	if err := statedir.CheckFormat(cfg.StateDir); err != nil {
		return err
	}
	damage := mendStateDir(cfg.StateDir)
	upgrade, err := legacy.Open(cfg.StateDir)
	if err != nil {
		return err
	}
	s, err := newServer(cfg)
	if err != nil {
		return err
	}
	s.follower.Load()
	id := s.self.ID()
	tcp, err := fleet.Listen(ctx, id.Address)
	if err != nil && !membership.IsTemporary(err) {
		return fmt.Errorf("listen for members on %s (from %s): %w", id.Address,
			filepath.Join(cfg.StateDir, "node.json"), err)
	}
	sock, err := listenControl(cfg)
	if err != nil {
		if tcp != nil {
			_ = tcp.Close()
		}
		return err
	}
	if cfg.Socket == nil {
		defer func() { _ = os.Remove(filepath.Join(cfg.RunDir, "ctl.sock")) }()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.pushes.Life = ctx
	var wg, readers sync.WaitGroup
	start := func(f func()) { wg.Go(f) }
	readers.Go(func() { s.workers.Run(ctx, s.fromWorker) })
	s.peers.SyncMembers()
	start(func() { s.keepStoreOpen(ctx) })
	start(func() { s.members.Run(ctx) })
	start(func() { s.connsync.Sharing.Run(ctx) })
	start(func() { s.messenger.Run(ctx) })
	start(s.tellMessenger)
	start(func() { s.watchDisk(ctx) })
	start(func() { s.connsync.Watch(ctx) })
	if err := s.self.Journal.Open(cfg.StateDir); err != nil {
		s.self.Log.Warn("the journal of the previous process is incomplete", "error", err)
	}
	s.reportDamage(damage)
	if upgrade != nil {
		start(func() { s.storeAdmin.CompleteUpgrade(ctx, upgrade) })
	}
	if e, ok := supervisor.PredecessorDied("cluster"); ok {
		e.Time, e.Node = s.self.Now(), id.Name
		s.self.Journal.Add(e)
	}
	// until the workers' last words are in it
	writing, written := context.WithCancel(context.WithoutCancel(ctx))
	defer written()
	start(func() { s.self.Journal.Run(writing, s.journalIs) })
	if cfg.Watchdog != nil {
		start(func() { s.watchWatchdog(ctx) })
	}

	end := s.serve(ctx, tcp, sock, start)
	if err := supervisor.NotifyReady(); err != nil {
		s.self.Log.Warn("cannot notify the supervisor that this worker is ready", "error", err)
	}
	s.self.Log.Info("cluster worker is running", "node", id.Name, "address", id.Address, "socket",
		filepath.Join(cfg.RunDir, "ctl.sock"))
	s.tellRights()

	<-ctx.Done()
	end()
	s.peers.Close()
	readers.Wait()
	written()
	wg.Wait()
	return nil
}

// serve answers members, strangers and browsers on the port of the cluster, and users of this host on
// the control socket.
func (s *Server) serve(ctx context.Context, tcp, sock net.Listener, start func(func())) (end func()) {
	members, strangers := inbound.NewQueue(sock.Addr()), inbound.NewQueue(sock.Addr())
	s.dashboard = s.newDashboard(sock.Addr())
	start(func() {
		s.members.Listen(ctx, tcp, func(l net.Listener) {
			start(func() { s.acceptMembers(ctx, l, members, strangers, start) })
		})
	})
	member, stranger := memberHTTP(s.forMembers), strangerHTTP(s.forMembers)
	ctl := memberHTTP(s.handler(s.auth.RoleBySocket))
	ctl.ConnState = (&inbound.Local{User: auth.NonRootUser}).Watch
	ctl.ReadHeaderTimeout = 10 * time.Second
	start(func() { _ = member.Serve(members) }) // these end with ErrServerClosed
	start(func() { _ = stranger.Serve(strangers) })
	start(func() { _ = ctl.Serve(sock) })
	endPages := s.dashboard.start(start)
	return func() {
		endPages()
		for _, c := range []io.Closer{members, strangers, member, stranger, ctl} {
			_ = c.Close()
		}
	}
}

// tellRights says when more is allowed on this host than need be.
func (s *Server) tellRights() {
	if why, todo, _ := strings.Cut(s.cfg.AsRoot, "\n"); why != "" {
		c := node.Condition{Kind: node.EventWorkerRoot, Todo: todo,
			Text: "the cluster worker runs as root, so compromising it gives root access: " + why}
		s.self.Log.Warn(c.Text, "next", c.Todo)
		s.self.AddRemark(c)
	}
	if _, err := os.Stat(s.self.Gens.Policy.String()); errors.Is(err, fs.ErrNotExist) {
		s.self.Log.Info("pushed configurations may run any program on this host as root", "next",
			"clusterctl policy --help")
	}
}

func listenControl(cfg Config) (net.Listener, error) {
	if cfg.Socket == nil {
		return host.ListenControl(cfg.RunDir)
	}
	return supervisor.Listen(cfg.Socket)
}

// startRest is when a member has joined the others, and most of what that took is not needed any
// more.
const startRest = 10 * time.Second

// RunWorker is Run in a process that the watchdog has started, with what it hands over.
func RunWorker(ctx context.Context, cfg Config) error {
	host.NameProcess("clusterd: cluster")
	time.AfterFunc(startRest, supervisor.GiveBack)
	if w := supervisor.InheritedWatchdog(); w != nil {
		cfg.Watchdog = w
	}
	sock, err := supervisor.InheritedSocket()
	if err != nil {
		return fmt.Errorf("control socket: %w", err)
	}
	if sock != nil { // an older clusterd opens none
		cfg.Socket, cfg.Confined = sock, os.Geteuid() != 0
	}
	cfg.Procs = procs.New()
	cfg.AsRoot = supervisor.RunsAsRoot()
	for _, w := range []struct {
		name string
		to   *Worker
	}{{"vrrp", &cfg.VRRP}, {"checker", &cfg.Checker}} {
		conn, err := supervisor.InheritedConn(w.name)
		if err != nil {
			return err
		}
		if conn != nil { // a nil *Conn in the interface would not be nil
			*w.to = conn
		}
	}
	return Run(ctx, cfg)
}

// keepStoreOpen runs everything that needs the open store.
func (s *Server) keepStoreOpen(ctx context.Context) {
	type task = func(context.Context, cluster.Store)
	mirror := func(key, worker string, save func(context.Context, cluster.Store) (bool, error)) task {
		return func(ctx context.Context, st cluster.Store) {
			s.workers.Follow(ctx, st, workers.Mirror{Key: key, Worker: worker, Save: save})
		}
	}
	s.store.Run(ctx, localstore.Hooks{
		Dial: func(ctx context.Context, id uint64, address string) (net.Conn, error) {
			return s.fleet.Dial(ctx, id, address, identity.ProtoRaft)
		},
		Authorize: s.gate.AuthorizeStore,
		Roster:    s.members.SetRoster,
		Follow:    s.follower.Run,
		Release:   s.follower.Release,
		Tasks: []task{
			mirror(cluster.KeyOrders, workers.Checker, s.overrides.SaveServers),
			mirror(cluster.KeyAdvertKeys, workers.VRRP, s.keys.Save),
			s.overrides.FollowVIPs,
			s.leases.Run,
			s.leader.RaiseSchema,
			s.leader.Survey,
			func(ctx context.Context, st cluster.Store) { s.pushes.KeepTrials(ctx, st, s.follower.SetTrialEnd) },
		}})
	// This director was removed, and the workers may have missed the empty generation.
	for pulse.Sleep(ctx, 2*time.Second) {
		s.workers.Retry()
	}
}
