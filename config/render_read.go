package config

import "quorate/config/internal/syntax"

// Read is Parse that also returns the config IDs in the file's conditions, in order of first use.
func (r *Renderer) Read(main string, src Source, node string) (cfg *Config, ds Diagnostics, ids []string) {
	cfg, ds, words := r.read(main, src, node)
	return cfg, ds, syntax.Texts(words)
}
