package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/legacy"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/membership"
	"quorate/agent/internal/monitor"
	"quorate/agent/internal/workers"
	"quorate/cluster"
	"quorate/internal/base/ownaddr"
	"quorate/internal/base/procs"
	"quorate/internal/base/pulse"
	"quorate/node/host"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// Run is the cluster worker: it opens the store and serves until ctx ends. It fails at once if the
// state directory is unusable. It keeps retrying if the store cannot be opened, the host lacks the
// cluster address or the port is in use.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Standalone != nil {
		return runStandalone(ctx, cfg)
	}
	if err := statedir.CheckFormat(cfg.StateDir); err != nil {
		return err
	}
	damage := monitor.RepairStateDir(cfg.StateDir)
	upgrade, err := legacy.Open(cfg.StateDir)
	if err != nil {
		return err
	}
	s, err := newServer(cfg)
	if err != nil {
		return err
	}
	ownaddr.SetVIPs(s.self.IsVIP)
	s.follower.Load()
	s.overrides.Load()
	id := s.self.ID()
	tcp, err := fleet.Listen(ctx, id.Address)
	if err != nil && !membership.IsTemporary(err) {
		return fmt.Errorf("cannot listen on the cluster address %s (set in %s): %w", id.Address,
			filepath.Join(cfg.StateDir, "node.json"), err)
	}
	s.locator.SetMissing(membership.IsMissing(id, err))
	s.locator.Load()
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
	stopped := ctx
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	s.configs.Pushes.Life = ctx
	var wg sync.WaitGroup
	finish := s.observe(ctx, &wg)
	s.peers.SyncMembers()
	wg.Go(func() { s.locator.Run(ctx) })
	wg.Go(func() { s.keepStoreOpen(ctx) })
	wg.Go(func() { s.members.Run(ctx) })
	wg.Go(func() { s.overrides.Watch(ctx) })
	wg.Go(func() { s.healer.Run(ctx) })
	wg.Go(func() { s.connsync.Sharing.Run(ctx) })
	wg.Go(func() { s.notifier.Messenger.Run(ctx) })
	wg.Go(s.notifier.Reload)
	wg.Go(func() { s.monitor.WatchDisk(ctx) })
	wg.Go(func() { s.certs.Run(ctx) })
	wg.Go(func() { s.connsync.Watch(ctx) })
	s.monitor.ReportRepairs(damage)
	if upgrade != nil {
		wg.Go(func() { s.storeAdmin.CompleteUpgrade(ctx, upgrade) })
	}

	stop := s.api.Serve(ctx, &wg, sock, func(accept func(net.Listener)) { s.members.Listen(ctx, tcp, accept) })
	if err := supervisor.NotifyReady(); err != nil {
		s.self.Log.Warn("cannot notify the supervisor that this worker is ready", "error", err)
	}
	s.self.Log.Info("cluster worker is running", "node", id.Name, "address", id.Address, "socket",
		filepath.Join(cfg.RunDir, "ctl.sock"))
	s.monitor.ReportPrivileges(cfg.AsRoot)

	<-stopped.Done()
	if cfg.Upgrading != nil && cfg.Upgrading() {
		s.leases.PrepareUpgrade()
	}
	cancel()
	stop()
	finish()
	return nil
}

// observe starts the loops that watch this host, which need no cluster. After ctx has ended, finish waits
// for them and for the rest of wg.
func (s *Server) observe(ctx context.Context, wg *sync.WaitGroup) (finish func()) {
	// Open counts every entry as saved, so it must precede anything that adds one.
	if err := s.self.Journal.Open(s.cfg.StateDir); err != nil {
		s.self.Log.Warn("cannot load all saved events", "error", err)
	}
	if e, ok := supervisor.PredecessorDied("cluster"); ok {
		e.Time, e.Node = s.self.Now(), s.self.Name()
		s.self.Journal.Add(e)
	}
	var readers sync.WaitGroup
	readers.Go(func() { s.workers.Run(ctx, s.fromWorker) })
	// The journal is saved until the workers' last messages are in it.
	writing, written := context.WithCancel(context.WithoutCancel(ctx))
	wg.Go(func() { s.self.Journal.Run(writing, s.monitor.ReportJournal) })
	wg.Go(func() { s.traffic.Run(ctx) })
	if s.cfg.Watchdog != nil {
		wg.Go(func() { s.monitor.WatchSupervisor(ctx, s.cfg.Watchdog.Silent) })
	}
	if s.cfg.Watchdog != nil && s.cfg.Standalone == nil {
		wg.Go(func() { s.monitor.WatchStops(ctx) })
		wg.Go(func() { s.monitor.WatchQuorum(ctx) })
	}
	if s.cfg.MetricsAddress != "" {
		wg.Go(func() { s.api.ServeMetrics(ctx, s.cfg.MetricsAddress, s.metrics.Serve) })
	}
	return func() {
		s.peers.Close()
		readers.Wait()
		written()
		wg.Wait()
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
		cfg.Watchdog, cfg.Upgrading = w, w.Upgrading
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
	s.locator.AwaitSurvey()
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
			func(context.Context, cluster.Store) { s.certs.Refresh() }, // the store may have new credentials
			func(ctx context.Context, st cluster.Store) {
				s.configs.Pushes.KeepTrials(ctx, st, s.follower.SetTrialEnd)
			},
		}})
	// This director was removed, and the workers may have missed the empty generation.
	for pulse.Sleep(ctx, 2*time.Second) {
		s.workers.Retry()
	}
}
