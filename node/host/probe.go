package host

import (
	"context"
	"log/slog"
	"os"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// OneShot runs single attempts of a configuration's checks as the workers do: with their script user and source
// addresses, and within the policy.
type OneShot struct {
	scripts *notify.Scripts
	sources *probe.Sources
}

// NewOneShot returns a OneShot, which the caller must close. Scripts write to output, which may be nil.
func NewOneShot(c *config.Config, p *notify.Policy, output *os.File) *OneShot {
	scripts := notify.NewScripts(slog.New(slog.DiscardHandler), func(node.ScriptResult) {})
	scripts.SetIdentity(spawn.IdentityOf(c.Global))
	scripts.Spawn.Policy, scripts.Spawn.Output = p, output
	return &OneShot{scripts, probe.NewSources(c)}
}

// Check runs a check of a real server.
func (p *OneShot) Check(ctx context.Context, k *config.Check) checker.Result {
	return p.scripts.Probe(ctx, p.sources.Apply(k))
}

// Script runs a vrrp_script.
func (p *OneShot) Script(ctx context.Context, s *config.Script) node.ScriptResult {
	return p.scripts.Once(ctx, node.RunScript{Script: s.Name, Command: s.Command, Check: s.Check, Timeout: s.Timeout.V})
}

// Close ends the scripts that still run.
func (p *OneShot) Close() { p.scripts.Close() }
