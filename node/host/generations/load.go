package generations

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"quorate/cluster"
	"quorate/config"
	"quorate/node"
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
			cfg.HoldNewcomer(config.MissingLines(g.Main, src, self.Name, advertSources(cfg)), self.Name, g.Number)
		}
		return cfg, nil
	}
}

// LoadActive returns a Load for a member of a cluster: the generation this director ran last. With
// an ErrNone there is none yet; with an error beside a configuration the active one cannot be read,
// or no longer parses (an older clusterd was installed), and the newest that does is returned: an
// old configuration serves, none does not. A LocalConfig takes precedence.
func LoadActive(gens *Dir, opt config.Options) func() (*config.Config, int64, error) {
	parse := gens.Parser(opt)
	shared := func() (*config.Config, int64, error) {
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
	return func() (cfg *config.Config, n int64, err error) {
		local, localErr := gens.LocalConfig()
		if local != nil {
			if cfg, localErr = parse(local.Content); localErr == nil {
				n, _ = gens.ActiveNumber() // 0 if there is none
				return cfg, n, nil
			}
		}
		if cfg, n, err = shared(); localErr != nil {
			err = errors.Join(fmt.Errorf("ignoring the local configuration: %w", localErr), err)
		}
		return cfg, n, err
	}
}

// advertSources returns the address from which this host sends the adverts of each unicast instance,
// where that is known.
func advertSources(cfg *config.Config) map[string]netip.Addr {
	sources := map[string]netip.Addr{}
	for _, i := range cfg.Instances {
		if len(i.UnicastPeers) == 0 {
			continue
		}
		if line, _ := node.SourceLine(i); line.Set {
			sources[i.Name] = line.V
		} else if dev, err := net.InterfaceByName(i.Interface.V); err == nil && i.UnicastPeers[0].Addr.Is4() {
			addrs, _ := dev.Addrs()
			for _, a := range slices.Backward(addrs) { // the primary address comes first
				if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() {
					sources[i.Name] = p.Addr()
				}
			}
		}
	}
	return sources
}
