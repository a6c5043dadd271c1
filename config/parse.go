package config

// Parse reads the file main and everything it includes for the director opt.ConfigID. The
// tree holds what could be understood even when there are errors; a caller must not run
// it then (Diagnostics.HasErrors). Parse never panics and always ends (limits.go).
//
// # Defaults
//
// After Parse every field of an Instance, a Script, a VirtualServer, a RealServer and a
// Check can be used without asking whether it was written: V holds the default or what was
// inherited, and Set says that it stood in the block itself. Global holds only what was
// written.
//
// # Obligations of callers
//
//   - Do not run a Config whose Diagnostics have errors: it is the part that was understood.
//   - A Source must refuse what keepalived refuses to include: directories, files with an
//     execute permission, anything that is not a regular file. ReadFile returns the error.
//   - A Source must give the same answers while one Parse or Render goes on, and must not
//     change bytes it has given away.
//   - What the file cannot tell is not judged by a reading: whether interfaces, users and
//     scripts exist, and whether the health checks can use a regex. Programs and Patterns list
//     them, Subnets judges virtual addresses by the networks it is told; judge.All asks all.
//   - A Config holds passwords, and so do the commands in it. Findings, Print, Statements and package
//     diff are without them; whoever shows a Config calls Mask first.
//
// # Differences from keepalived
//
// Stricter: undefined ${NAME}, control characters, unknown keywords and wrong values are errors,
// and a file that has one is not used; Merge alone reads such a file as keepalived does
// (process.go) and says what it leaves out (leftout.go). More helpful: a script may be defined
// after its use (with a Warning, since keepalived may read the same file), lines may be longer than
// 1023 bytes (with a Warning), each finding comes once. ${_RANDOM} depends on the config-id and its
// number among those of the file only, so that a check, a push and a restart read the same. Where
// keepalived 2.2.7 and 2.4 differ, 2.4 is followed and an Info says so.
//
// Every input is bounded (limits.go), so reading a hostile file costs little.
func Parse(main string, src Source, opt Options) (*Config, Diagnostics) {
	opt.NoServices = opt.NoServices || opt.Outline
	if opt.Memo != nil && !opt.NoServices {
		cfg, ds, _ := opt.Memo.parse(main, src, opt)
		return cfg, ds
	}
	cfg, ds, _ := read(main, src, opt, mode{})
	return cfg, ds
}

// Lint is Parse with NoServices for somebody who wants the findings only.
func Lint(main string, src Source, opt Options) Diagnostics {
	_, ds, _ := LintTree(main, src, opt)
	return ds
}

// LintTree is Parse with NoServices that also returns the config-ids that conditions of the file
// name, in the order of their first use: the directors it was written for.
func LintTree(main string, src Source, opt Options) (cfg *Config, ds Diagnostics, ids []string) {
	opt.NoServices = true
	cfg, ds, words := read(main, src, opt, mode{})
	for _, w := range words {
		ids = append(ids, w.text)
	}
	return cfg, ds, ids
}

// mode is how a reading is done; what it finds is always the same.
type mode struct {
	slow    bool // no short way for plain lines
	lacking bool // what is not carried out is no finding
	memo    *remembered
}

func read(main string, src Source, opt Options, how mode) (*Config, Diagnostics, []word) {
	s := &sink{memo: how.memo}
	r := &reader{src: src, id: opt.ConfigID, sink: s, slow: how.slow, outline: opt.Outline}
	c := &ctx{sink: s, id: opt.ConfigID, schema: theSchema(), cfg: &Config{}, strict: &r.strict,
		passed: &r.passed, uses: &r.uses,
		light: opt.NoServices, lacks: how.lacking}
	c.into = &c.cfg.Settings
	c.modes, _ = src.(Modes)
	r.out = newBuilder(s, theSchema(), c.top)
	r.out.surplus, r.out.again = r.surplus, c.again
	r.main(main)
	if !r.stopped { // otherwise the file is cut off anywhere: more findings would mislead
		r.out.finish()
		s.now, s.line = nil, ""
		c.finish()
		if !c.used && !r.passed && len(c.cfg.VirtualServers) == 0 && len(r.vars) == 0 && s.errors == 0 {
			s.warnf(At(main, 0, 0), codeEmpty, "", "check that this is the right file, and that it was saved completely",
				"the file configures nothing: it is empty, or has only comments and lines for other directors")
		}
	}
	if s.memo != nil {
		s.memo.around = c.around()
	}
	if c.light && (c.vs != nil || r.passed) {
		c.cfg.VirtualServers = []*VirtualServer{{}}
	}
	return c.cfg, blameWideBraces(blameOddSpaces(s.close(), src), src), r.ids
}
