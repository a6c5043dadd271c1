package host

import (
	"context"
	"log/slog"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/host/generations"
	"quorate/node/host/internal/checkworker"
	"quorate/node/host/internal/loop"
	"quorate/node/host/supervisor"
)

// CheckerConfig configures RunChecker. Fields without a comment are as in VRRPConfig.
type CheckerConfig struct {
	Node        string
	Load        func() (*config.Config, int64, error)
	Conn        *supervisor.Conn
	Generations *generations.Dir
	Logger      *slog.Logger
	Reload      <-chan struct{}
	Suspended   func() string
	Forced      bool
	Keep        bool // leave the services in the kernel at the end, for the next worker

	// RunDir holds the checkpoint of programmed services, so that the next worker can remove those
	// that have left the configuration. Empty disables the checkpoint.
	RunDir string

	GCPercent int

	// BFD makes this worker run the BFD sessions, because there is no vrrp worker.
	BFD bool

	// Alone marks a standalone director. Without a Conn, this worker serves the control socket itself.
	Alone bool

	// OpenIPVS opens the kernel's table; nil: kernel.Open.
	OpenIPVS func(*slog.Logger) (ipvs.Backend, error)
	// IPVSNamespace is the network namespace of that table; empty: this one.
	IPVSNamespace string
	// Speaker leads to the bgp worker. Without it, no BGP session is established.
	Speaker *supervisor.Conn
}

// RunChecker runs the checker worker until ctx ends, and then removes its services. It returns an
// error only if it cannot start.
func RunChecker(ctx context.Context, cfg CheckerConfig) error {
	c := loop.Config{Name: "checker", Node: cfg.Node, Log: cfg.Logger, Load: cfg.Load, Reload: cfg.Reload,
		Parse: cfg.Generations.Parser(config.Options{ConfigID: cfg.Node, ShareChecks: true}),
		Conn:  cfg.Conn, Generations: cfg.Generations, RunDir: cfg.RunDir, OpenIPVS: cfg.OpenIPVS,
		Forced: cfg.Forced, Keep: cfg.Keep, GCPercent: cfg.GCPercent, Standalone: cfg.Alone}
	flush := prepare(&c)
	defer flush()
	return checkworker.Run(ctx, checkworker.Config{Config: c, BFD: cfg.BFD, Alone: cfg.Alone,
		IPVSNamespace: cfg.IPVSNamespace, Speaker: cfg.Speaker, Suspended: cfg.Suspended})
}
