package notify

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/internal/spawn"
)

// scriptTimeout is how long startup_script and shutdown_script may run when the configuration does
// not say (keepalived).
const scriptTimeout = 10 * time.Second

// RunStartupScript runs startup_script, if there is one, and waits for it. A configuration that
// cannot be read has none: whoever is to run it will say why.
func RunStartupScript(ctx context.Context, load func() (*config.Config, int64, error), p *scriptpolicy.Policy,
	log *slog.Logger) {
	runOnce(ctx, "startup_script", load, p, log, func(g *config.Global) (*config.Command, time.Duration) {
		return g.StartupScript, g.StartupTimeout.V
	})
}

// RunShutdownScript runs shutdown_script, if there is one, and waits for it.
func RunShutdownScript(ctx context.Context, load func() (*config.Config, int64, error), p *scriptpolicy.Policy,
	log *slog.Logger) {
	runOnce(ctx, "shutdown_script", load, p, log, func(g *config.Global) (*config.Command, time.Duration) {
		return g.ShutdownScript, g.ShutdownTimeout.V
	})
}

func runOnce(ctx context.Context, what string, load func() (*config.Config, int64, error), policy *scriptpolicy.Policy,
	log *slog.Logger, which func(*config.Global) (*config.Command, time.Duration)) {
	cfg, _, err := load()
	if cfg == nil {
		log.Debug(what+" is skipped: the configuration cannot be loaded", "error", err)
		return
	}
	c, limit := which(&cfg.Global)
	if c == nil {
		return
	}
	limit = cmp.Or(limit, scriptTimeout)
	s := spawn.New()
	s.Policy = policy
	defer s.Close()
	p, err := spawn.Start(s, *c, nil, spawn.IdentityOf(cfg.Global))
	if err != nil {
		log.Warn(what+" cannot be started", "script", c.Name(), "error", err)
		return
	}
	if !p.Wait(limit, ctx.Done()) {
		log.Warn(what+" was terminated before it finished", "script", c.Name(), "limit", limit)
		return
	}
	if code, detail := p.Outcome(); code != 0 {
		log.Warn(what+" failed", "script", c.Name(), "detail", detail)
		return
	}
	log.Info(what+" finished", "script", c.Name())
}
