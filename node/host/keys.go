package host

import (
	"errors"
	"fmt"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/scriptpolicy"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
)

// keyError says that the file of a key of auth_hmac is of no use.
type keyError struct{ error }

func (e *keyError) Unwrap() error { return e.error }

// withKeys reads the keys of auth_hmac that the configuration has in files. With an error the
// instances that need them cannot work.
func withKeys(cfg *config.Config, gens *generations.Dir) (*config.Config, error) {
	if gens == nil {
		cfg = cfg.WithoutCluster()
	}
	files := cfg.KeyFiles()
	if len(files) == 0 {
		return cfg, nil
	}
	var errs []error
	secrets := map[string]string{}
	for _, f := range files {
		err := policyOf(gens).Reads(f.V)
		if err == nil {
			secrets[f.V], err = conffile.Key(f.V)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: auth_hmac key: %w", f.Pos, err))
		}
	}
	cfg = cfg.WithKeys(secrets)
	if len(errs) > 0 {
		return cfg, &keyError{errors.Join(errs...)}
	}
	return cfg, nil
}

// parseWithKeys has a reader of generations read the keys, too.
func parseWithKeys(parse func(cluster.Generation) (*config.Config, error),
	gens *generations.Dir) func(cluster.Generation) (*config.Config, error) {
	return func(g cluster.Generation) (*config.Config, error) {
		cfg, err := parse(g)
		if err != nil {
			return cfg, err
		}
		return withKeys(cfg, gens)
	}
}

// loadWithKeys does so for a Load. At the start a configuration without its keys is better than
// none; a running worker refuses it.
func loadWithKeys(load func() (*config.Config, int64, error),
	gens *generations.Dir) func() (*config.Config, int64, error) {
	return func() (*config.Config, int64, error) {
		cfg, n, err := load()
		if cfg == nil {
			return cfg, n, err
		}
		cfg, lacks := withKeys(cfg, gens)
		return cfg, n, errors.Join(err, lacks)
	}
}

// wallClock is what the machine knows of it.
type wallClock struct{ less time.Duration } // the driver's clock

func (*wallClock) read() (now, unix time.Duration) {
	return clock.Instant(), time.Duration(time.Now().UnixNano())
}

// moved says that it was set, or has drifted by more than a millisecond.
func (w *wallClock) moved() bool {
	now, unix := w.read()
	return (unix - now - w.less).Abs() > time.Millisecond
}

// news is what to tell the machine.
func (w *wallClock) news() node.WallClock {
	now, unix := w.read()
	w.less = unix - now
	return node.WallClock{Unix: unix}
}

// policyOf is that of pushed configurations; a worker without a cluster has none.
func policyOf(gens *generations.Dir) *scriptpolicy.Policy {
	if gens == nil {
		return nil
	}
	return gens.Policy
}
