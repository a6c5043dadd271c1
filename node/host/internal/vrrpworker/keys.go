package vrrpworker

import (
	"errors"
	"fmt"

	"quorate/cluster"
	"quorate/config"
	"quorate/node/host/conffile"
	"quorate/node/host/internal/loop"
)

// withKeys reads the auth_hmac key files. On error, the instances that need those keys cannot work.
func withKeys(cfg *config.Config, c loop.Config) (*config.Config, error) {
	if c.Generations == nil {
		cfg = cfg.WithoutCluster()
	}
	files := cfg.KeyFiles()
	if len(files) == 0 {
		return cfg, nil
	}
	var errs []error
	secrets := map[string]string{}
	for _, f := range files {
		err := c.Policy().Reads(f.V)
		if err == nil {
			secrets[f.V], err = conffile.Key(f.V)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: auth_hmac key: %w", f.Pos, err))
		}
	}
	cfg = cfg.WithKeys(secrets)
	if len(errs) > 0 {
		return cfg, &loop.FatalError{Err: errors.Join(errs...)}
	}
	return cfg, nil
}

// parseWithKeys makes a generation parser read the key files too.
func parseWithKeys(c loop.Config) func(cluster.Generation) (*config.Config, error) {
	return func(g cluster.Generation) (*config.Config, error) {
		cfg, err := c.Parse(g)
		if err != nil {
			return cfg, err
		}
		return withKeys(cfg, c)
	}
}

// loadWithKeys makes load read the key files too. A configuration with missing keys is accepted at
// startup, but not at a reload.
func loadWithKeys(c loop.Config) func() (*config.Config, int64, error) {
	return func() (*config.Config, int64, error) {
		cfg, n, err := c.Load()
		if cfg == nil {
			return cfg, n, err
		}
		cfg, lacks := withKeys(cfg, c)
		return cfg, n, errors.Join(err, lacks)
	}
}
