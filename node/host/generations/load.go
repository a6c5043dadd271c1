package generations

import (
	"fmt"
	"slices"

	"quorate/cluster"
	"quorate/config"
)

// Parser returns the reader of generations as one member sees them.
func (s *Dir) Parser(opt config.Options) func(cluster.Generation) (*config.Config, error) {
	var self cluster.Member
	opt.Outline = opt.NoServices // the directors have judged the services before the push
	if s != nil {
		self, opt.Memo = s.Self, &s.memo
	}
	return func(g cluster.Generation) (*config.Config, error) {
		if s != nil {
			s.parsing.Lock()
			defer s.parsing.Unlock()
		}
		src := config.Files(g.Files)
		cfg, found := config.Parse(g.Main, src, opt)
		if found.HasErrors() {
			return nil, fmt.Errorf("generation %d has configuration errors on %s: %s", g.Number, opt.ConfigID,
				found.Errors())
		}
		if !g.MadeFor(self) {
			cfg.HoldNewcomer(config.OwnLines(g.Main, src), self.Name, g.Number)
		}
		return cfg, nil
	}
}

// LoadActive returns a Load for a member of a cluster: the generation this director ran last. With
// an ErrNone there is none yet; with an error beside a configuration the active one cannot be read,
// or no longer parses (an older clusterd was installed), and the newest that does is returned: an
// old configuration serves, none does not.
func LoadActive(gens *Dir, opt config.Options) func() (*config.Config, int64, error) {
	parse := gens.Parser(opt)
	return func() (*config.Config, int64, error) {
		g, active := gens.Active()
		if g.Number == 0 {
			return nil, 0, active
		}
		cfg, err := parse(g)
		if err == nil {
			return cfg, g.Number, active
		}
		numbers, _ := gens.List()
		for _, n := range slices.Backward(numbers) {
			if older, lerr := gens.Load(n); n < g.Number && lerr == nil {
				if cfg, perr := parse(older); perr == nil {
					return cfg, n, fmt.Errorf("falling back to generation %d: %w", n, err)
				}
			}
		}
		return nil, g.Number, err
	}
}
