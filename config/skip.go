package config

import (
	"slices"

	"quorate/config/internal/importer"
)

// ParseAsKeepalived is Parse, except that it skips the invalid lines that keepalived skips, by the rules of
// Merge. Each of them gets a warning, which is also in Config.Skipped. A file with which keepalived does not
// start still has errors. A file without such lines is read only once.
func ParseAsKeepalived(main string, src Source, opt Options) (*Config, Diagnostics) {
	cfg, found := Parse(main, src, opt)
	cfg.asKeepalived = true
	if !importer.Skips(found) {
		return cfg, found
	}
	lines, skipped := newImporter().Usable(main, src, opt.ConfigID, found)
	if lines == nil {
		if found.HasErrors() && skipped.HasErrors() {
			found = skipped // without the errors that keepalived tolerates
		}
		return cfg, found
	}
	opt.NoServices, opt.Outline = opt.NoServices || opt.Outline, false
	used, ds, _ := read(main, src, opt, mode{lines: lines})
	if ds.HasErrors() {
		return cfg, found
	}
	used.skippedLines, used.asKeepalived = skipped, true
	ds = slices.Concat(ds, skipped)
	ds.Sort()
	return used, ds
}

// Skipped returns a warning for each line that ParseAsKeepalived left out or used only in part.
func (c *Config) Skipped() Diagnostics { return c.skippedLines }

// AsKeepalived reports whether ParseAsKeepalived has read the configuration. Its daemon stands in for a keepalived
// of any version, and accepts the adverts that any of them accepts.
func (c *Config) AsKeepalived() bool { return c != nil && c.asKeepalived }
