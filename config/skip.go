package config

import (
	"slices"

	"quorate/config/internal/importer"
)

// ParseAsKeepalived is Parse, except that it skips the invalid lines that keepalived skips, by the rules of
// Merge. Each of them gets a warning, which is also in Config.Skipped. So does any other line that quorate cannot
// use; see Config.Dropped. A file still has errors if keepalived does not start with it, or if its authentication
// cannot be used. A valid file is read only once.
func ParseAsKeepalived(main string, src Source, opt Options) (*Config, Diagnostics) {
	cfg, found := Parse(main, src, opt)
	cfg.asKeepalived = true
	if !importer.HasFaults(found) {
		return cfg, found
	}
	use := newImporter().Usable(main, src, opt.ConfigID, found)
	if cfg.droppedLines = use.Dropped; use.Lines == nil {
		if found.HasErrors() && use.Errors.HasErrors() {
			found = use.Errors // without the errors that keepalived tolerates
		}
		return cfg, found
	}
	opt.NoServices, opt.Outline = opt.NoServices || opt.Outline, false
	used, ds, _ := read(main, src, opt, mode{lines: use.Lines})
	if ds.HasErrors() {
		return cfg, found
	}
	used.skippedLines, used.droppedLines, used.asKeepalived = use.Skipped, use.Dropped, true
	ds = slices.Concat(ds, use.Skipped)
	ds.Sort()
	return used, ds
}

// Skipped returns a warning for each line that ParseAsKeepalived left out or used only in part.
func (c *Config) Skipped() Diagnostics { return c.skippedLines }

// Dropped returns an error for each line that ParseAsKeepalived could not use, although keepalived may obey it.
// Such a configuration must not replace a running keepalived.
func (c *Config) Dropped() Diagnostics { return c.droppedLines }

// AsKeepalived reports whether ParseAsKeepalived has read the configuration. Its daemon stands in for a keepalived
// of any version, and accepts the adverts that any of them accepts.
func (c *Config) AsKeepalived() bool { return c != nil && c.asKeepalived }
