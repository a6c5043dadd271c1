package host

import (
	"context"
	"log/slog"
	"os"
	"time"

	"quorate/config"
	"quorate/internal/base/procs"
	"quorate/ipvs"
	"quorate/node/host/generations"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/reach"
	"quorate/node/host/internal/standin"
	"quorate/node/host/internal/verdicts"
	"quorate/node/host/internal/vrrpworker"
	"quorate/node/host/keepalived"
	"quorate/node/host/supervisor"
)

// VRRPConfig configures RunVRRP.
type VRRPConfig struct {
	Node string // this director's name, the config-id
	// Load returns the configuration and its generation (0 when standalone), at startup and after
	// each Reload. If it returns both a configuration and an error, such as a
	// *generations.FallbackError, the error is reported and the configuration runs.
	Load        func() (*config.Config, int64, error)
	Conn        *supervisor.Conn // to the cluster worker; may be nil when standalone
	Generations *generations.Dir // the stored generations; nil when standalone
	// RunDir holds the checkpoint from which the next worker adopts the VIPs after a crash. Empty
	// disables the checkpoint.
	RunDir string
	Logger *slog.Logger
	Reload <-chan struct{}
	Dump   <-chan keepalived.Dump // requests one of keepalived's dump files in TMPDIR
	Show   bool                   // log the running configuration at startup (-d)
	// Forced means that the command line selected the network namespace, so net_namespace is ignored.
	Forced bool
	// Alone marks a standalone director. If there is a Conn, it serves only for status and queries.
	Alone bool
	// Suspended is asked every second for a reason why this director may own no VIPs. It may be nil.
	Suspended func() string
	// Keep leaves the kernel state in place at shutdown, for the next worker.
	Keep bool
	// OpenIPVS opens the kernel's table for lvs_sync_daemon; nil: kernel.Open.
	OpenIPVS func(*slog.Logger) (ipvs.Backend, error)
	// GCPercent is passed to debug.SetGCPercent shortly after a configuration is applied; 0: unchanged.
	GCPercent int
	// Procs is told when the worker is busy; nil leaves GOMAXPROCS unchanged.
	Procs *procs.Governor
}

// RunVRRP runs the vrrp worker until ctx ends, and then releases its VIPs. It returns an error only
// if it cannot start.
func RunVRRP(ctx context.Context, cfg VRRPConfig) error {
	c := loop.Config{Name: "vrrp", Node: cfg.Node, Log: cfg.Logger, Load: cfg.Load, Reload: cfg.Reload,
		Parse: cfg.Generations.Parser(config.Options{ConfigID: cfg.Node, NoServices: true}),
		Conn:  cfg.Conn, Generations: cfg.Generations, RunDir: cfg.RunDir, OpenIPVS: cfg.OpenIPVS,
		Forced: cfg.Forced, Keep: cfg.Keep, GCPercent: cfg.GCPercent, Procs: cfg.Procs, Standalone: cfg.Alone}
	flush := prepare(&c)
	defer flush()
	return vrrpworker.Run(ctx, vrrpworker.Config{Config: c, Dump: cfg.Dump, Show: cfg.Show, Suspended: cfg.Suspended})
}

// RunStandIn replaces a crash-looping vrrp worker until ctx ends. It keeps the VIPs in runDir's
// checkpoint until another director advertises them.
func RunStandIn(ctx context.Context, runDir string, log *slog.Logger) error {
	NameProcess("clusterd: stand-in")
	return standin.Run(ctx, runDir, log)
}

// RunRelease removes the VIPs of a dead vrrp worker that cannot be restarted, except those that
// another daemon on this host advertises.
func RunRelease(runDir string, log *slog.Logger) error { return standin.Release(runDir, log) }

// ForgetReached discards the published track_service results. Call it when no checker worker runs,
// or the vrrp worker would use stale results forever.
func ForgetReached(runDir string) error { return os.RemoveAll(reach.Board(runDir).Dir) }

// ForgetVerdicts discards the published results of the scripts that the bgp block tracks. Call it before the
// workers start, except in an upgrade, so that no route is announced on the word of an earlier run.
func ForgetVerdicts(runDir string) error { return os.RemoveAll(verdicts.Board(runDir).Dir) }

// LeasedUntil returns the instant at which the VIP leases of a run directory's vrrp worker end, or 0.
func LeasedUntil(runDir string) time.Duration { return checkpoint.LeasedUntil(runDir) }
